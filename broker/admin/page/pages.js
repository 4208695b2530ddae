// SPDX-License-Identifier: Apache-2.0
// Which page an address shows. A page has its component `Shown`, and feeds(place, feeds), which gives for each of
// its feeds [path, ms between requests, whether the old value stays when the path changes], or nothing.
import { connectionsPage } from './connections.js';
import { exchangePage, exchangesPage } from './exchanges.js';
import { mailboxPage } from './mailbox.js';
import { mailboxesPage } from './mailbox_list.js';
import { nodesPage } from './nodes.js';
import { overviewPage } from './overview.js';
import { policiesPage, policyPage } from './policies.js';
import { userPage, usersPage } from './users.js';
import { hostPage, hostsPage } from './vhosts.js';

// `needs` is a field of api/v1/user. These are in the menu, by the `page` in the address.
export const lists = [
    { label: 'Overview', ...overviewPage },
    { page: 'mailboxes', label: 'Mailboxes', ...mailboxesPage },
    { page: 'exchanges', label: 'Exchanges', ...exchangesPage },
    { page: 'connections', label: 'Connections', needs: 'observe', ...connectionsPage },
    { page: 'nodes', label: 'Nodes', needs: 'observe', ...nodesPage },
    { page: 'policies', label: 'Policies', needs: 'sees_all', ...policiesPage },
    { page: 'users', label: 'Users', needs: 'admin', ...usersPage },
    { page: 'hosts', label: 'Virtual hosts', needs: 'admin', ...hostsPage },
];

// The address has the name under the key `subject`. The menu marks the list `under`.
const subjects = [
    { subject: 'mailbox', under: 'mailboxes', ...mailboxPage },
    { subject: 'exchange', under: 'exchanges', ...exchangePage },
    { subject: 'policy', under: 'policies', needs: 'admin', ...policyPage },
    { subject: 'user', under: 'users', needs: 'admin', ...userPage },
    { subject: 'host', under: 'hosts', needs: 'admin', ...hostPage },
];

export const pageAt = place => subjects.find(p => place[p.subject]) ?? lists.find(p => p.page === place.page) ?? lists[0];
