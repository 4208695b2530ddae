// SPDX-License-Identifier: Apache-2.0
// Which page an address shows. A page has its component `Shown`, and feeds(place, feeds), which gives for each of
// its feeds [path, ms between requests, whether the old value stays when the path changes], or nothing.
import { connectionsPage } from './connections.js';
import { exchangePage, exchangesPage } from './exchanges.js';
import { mailboxPage } from './mailbox.js';
import { overviewPage } from './overview.js';
import { policiesPage, policyPage } from './policies.js';
import { userPage, usersPage } from './users.js';
import { hostPage, hostsPage } from './vhosts.js';

// `needs` is a field of api/v1/user. These are in the menu, by the `page` in the address.
export const lists = [
    { label: 'Overview', ...overviewPage },
    { page: 'exchanges', label: 'Exchanges', ...exchangesPage },
    { page: 'connections', label: 'Connections', needs: 'observe', ...connectionsPage },
    { page: 'policies', label: 'Policies', needs: 'sees_all', ...policiesPage },
    { page: 'users', label: 'Users', needs: 'admin', ...usersPage },
    { page: 'hosts', label: 'Virtual hosts', needs: 'admin', ...hostsPage },
];

// The address has the name under the key `subject`.
const subjects = [
    { subject: 'mailbox', ...mailboxPage },
    { subject: 'exchange', ...exchangePage },
    { subject: 'policy', needs: 'admin', ...policyPage },
    { subject: 'user', needs: 'admin', ...userPage },
    { subject: 'host', needs: 'admin', ...hostPage },
];

export const pageAt = place => subjects.find(p => place[p.subject]) ?? lists.find(p => p.page === place.page) ?? lists[0];
