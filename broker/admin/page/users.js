// SPDX-License-Identifier: Apache-2.0
// For administrators: the list of users, and the page of one with its permissions and limits.
import { Action, Folded } from './action.js';
import { Check, Field, HostChoice } from './fields.js';
import { Name, printable } from './format.js';
import { html } from './html.js';
import { Limits } from './limits.js';
import { leave, link } from './place.js';
import { api, expectMissing, send } from './request.js';
import { Search, Section, Subject } from './section.js';
import { firstPage, Listed, Table } from './table.js';

const tagLabels = { management: 'management: may use this dashboard', monitoring: 'monitoring: also sees nodes and connections',
    administrator: 'administrator: manages users, vhosts and policies' };

const UserFields = ({ user }) => html`
    <${Field} label="Password" name="password" type="password" autocomplete="new-password" required=${!user} placeholder=${user && 'unchanged'} />
    ${Object.entries(tagLabels).map(([tag, label]) => html`<${Check} key=${tag} label=${label} name=${tag} value=${user?.tags.includes(tag)} />`)}`;

// Tags without a check box stay.
const bodyOf = (fields, tags = []) => ({ password: fields.password || undefined,
    tags: [...Object.keys(tagLabels).filter(tag => fields[tag]), ...tags.filter(tag => !Object.hasOwn(tagLabels, tag))] });

async function create(fields) {
    await expectMissing(api`users/${fields.name}`);
    await send('PUT', api`users/${fields.name}`, bodyOf(fields));
    leave({ user: fields.name });
}

const columns = [
    ['User', u => html`<a href=${link({ user: u.name })}><${Name} text=${u.name} /></a>`, 'name'],
    ['Tags', u => u.tags.join(', '), 'name'],
];

export const usersPage = {
    feeds: place => ({ users: [firstPage('api/users', place), 4000, true] }),
    Shown: ({ feeds: { users: feed }, place }) => html`
        <${Section} title="Users" feed=${feed} aside=${html`<${Search} place=${place} what="users" />`} body=${() => html`
            <${Folded} label="New user"><${Action} label="Create" run=${create}><${Field} label="Name" name="name" required /><${UserFields} /><//><//>
            <${Listed} caption="Users" feed=${feed} place=${place} columns=${columns} />`} />`,
};

// ---- one user ----

const permits = ['Configure', 'Write', 'Read'];

const permissionColumns = [
    ['Virtual host', p => p.vhost, 'name'],
    ...permits.map(label => [label, p => html`<code><${Name} text=${p[label.toLowerCase()] || '(nothing)'} /></code>`, 'name']),
    ['Action', p => html`<${Action} label="Remove" question=${`Remove the permissions of ${printable(p.user)} in ${printable(p.vhost)}?`}
        run=${() => send('DELETE', api`permissions/${p.vhost}/${p.user}`)} />`],
];

const ruleColumns = [['Names', r => r.pattern, 'name'], ['Rights', r => ['publish', 'consume', 'manage'].filter(right => r[right]).join(', ')]];

const Rules = ({ feed }) => feed.value && (!feed.value.imported || feed.value.rules.length > 0) && html`<${Section} title="Rules" feed=${feed} body=${() => html`
    <${Table} caption="Rules" columns=${ruleColumns} rows=${feed.value.rules} empty="The user has no rule." />
    <p class="empty">Change them with <code>mailroom user update</code>.${
        !feed.value.imported && ' This user needs no tag for the dashboard, and as an administrator no permission.'}</p>`} />`;

const Permissions = ({ feeds: { permissions: feed, vhosts }, place }) => html`<${Section} title="Permissions" feed=${feed} body=${() => html`
    ${vhosts.value && html`<${Folded} label="Set permissions"><${Action} label="Set"
        run=${({ vhost, ...given }) => send('PUT', api`permissions/${vhost}/${place.user}`, given).then(() => 'Set.')}>
        <${HostChoice} hosts=${vhosts.value.vhosts} place=${place} />
        ${permits.map(label => html`<${Field} key=${label} label=${label} name=${label.toLowerCase()} value=".*" placeholder="nothing" />`)}
        <p class="quiet">Regular expressions on the names of queues and exchanges. They replace the user's in that vhost.</p>
    <//><//>`}
    <${Table} caption="Permissions" columns=${permissionColumns} rows=${feed.value} id=${p => p.vhost} empty="The user has no permission." />`} />`;

export const userPage = {
    feeds: ({ user }) => ({ account: [api`users/${user}`, 4000], permissions: [api`users/${user}/permissions`, 4000],
        userLimits: [api`user-limits/${user}`, 4000] }),
    Shown({ feeds, place }) {
        const { account: feed, userLimits, user } = feeds, own = user.value?.name === place.user;
        return html`<${Subject} kind="user" name=${place.user} feed=${feed}>
            <${Permissions} feeds=${feeds} place=${place} />
            <${Rules} feed=${feed} />
            <${Section} title="User" feed=${feed} body=${() => html`<div class="actions">
                <${Action} title="Password and tags" label="Save" question=${own && 'Change your own login? You may lose access.'}
                    run=${fields => send('PUT', feed.path, bodyOf(fields, feed.value.tags)).then(() => 'Saved.')}>
                    <${UserFields} user=${feed.value} /><//>
                <${Limits} feed=${userLimits} labels=${{ 'max-connections': 'Connections', 'max-channels': 'Channels' }} />
                <${Action} danger title="Delete the user" label="Delete" question=${`Delete ${own ? 'your own' : 'the'} user ${printable(place.user)}?`}
                    run=${() => send('DELETE', feed.path).then(() => leave({ page: 'users' }))}><p>Its connections are closed.</p><//>
            </div>`} />
        <//>`;
    },
};
