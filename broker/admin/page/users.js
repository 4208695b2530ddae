// SPDX-License-Identifier: Apache-2.0
// For administrators: the list of users, and the page of one with its permissions and limits.
import { Action, Folded, withNotes } from './action.js';
import { Check, Choice, Field } from './fields.js';
import { Name, printable } from './format.js';
import { Component, html } from './html.js';
import { Limits } from './limits.js';
import { leave, link } from './place.js';
import { api, logIn, post, send } from './request.js';
import { Search, Section, Subject } from './section.js';
import { firstPage, Listed, Table } from './table.js';

const tagLabels = { management: 'management: may use this dashboard', monitoring: 'monitoring: also sees nodes and connections',
    administrator: 'administrator: manages users, vhosts and policies' };

const UserFields = ({ user }) => html`
    <${Field} label="Password" name="password" type="password" autocomplete="new-password" required=${!user} placeholder=${user && 'unchanged'} />
    ${Object.entries(tagLabels).map(([tag, label]) => html`<${Check} key=${tag} label=${label} name=${tag} value=${user?.tags.includes(tag)} />`)}
    ${user?.tags.filter(tag => !Object.hasOwn(tagLabels, tag)).map(tag => html`<${Check} key=${tag} label=${printable(tag)} name=${`tag,${tag}`} value />`)}`;

// No tag has a comma, so the prefix keeps a tag such as "password" apart from that field.
const bodyOf = ({ password, ...checked }) => ({ password: password || undefined, tags: Object.keys(checked).map(key => key.split(',').at(-1)) });

async function create({ name, ...fields }) {
    const reply = await post('api/v1/users', { name, new: true, ...bodyOf(fields) });
    return reply.warnings ? withNotes('Created.', reply) : leave({ user: name });
}

async function save(name, fields, own) {
    const reply = await post('api/v1/users', { name, ...bodyOf(fields) });
    if (own && fields.password)
        await logIn(name, fields.password);
    return withNotes('Saved.', reply);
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

const permissionColumns = edit => [
    ['Virtual host', p => p.vhost, 'name'],
    ...permits.map(label => [label, p => html`<code><${Name} text=${p[label.toLowerCase()] || '(nothing)'} /></code>`, 'name']),
    ['Change', p => html`<button onClick=${() => edit(p.vhost)}>Edit</button>`],
    ['Action', p => html`<${Action} label="Remove" question=${`Remove the permissions of ${printable(p.user)} in ${printable(p.vhost)}?`}
        run=${() => send('DELETE', api`permissions/${p.vhost}/${p.user}`)} />`],
];

const ruleColumns = [['Names', r => r.pattern, 'name'], ['Rights', r => ['publish', 'consume', 'manage'].filter(right => r[right]).join(', ')]];

const Rules = ({ feed }) => feed.value && (!feed.value.imported || feed.value.rules.length > 0) && html`<${Section} title="Rules" feed=${feed} body=${() => html`
    <${Table} caption="Rules" columns=${ruleColumns} rows=${feed.value.rules} empty="The user has no rule." />
    <p class="empty">Change them with <code>mailroom user update</code>.${
        !feed.value.imported && ' This user needs no tag for the dashboard, and as an administrator no permission.'}</p>`} />`;

// The form starts with a host in which the user has permissions, and with those. In another host, it starts with none.
class Permissions extends Component {
    state = { edits: 0 };

    edit = vhost => this.setState({ vhost, edits: this.state.edits + 1 });

    render({ feeds: { permissions: feed, vhosts }, place }, { edits }) {
        const of = vhost => feed.value?.find(p => p.vhost === vhost);
        const vhost = this.state.vhost ?? (of(place.vhost) ?? feed.value?.[0])?.vhost ?? '', present = of(vhost);
        return html`<${Section} title="Permissions" feed=${feed} body=${() => html`
            ${vhosts.value && html`<${Folded} key=${edits} opened=${edits > 0} label="Set permissions">
                <${Action} label="Set" replaces=${feed} onInput=${e => this.setState({ vhost: e.target.form.elements.vhost.value })}
                    run=${({ vhost: chosen, ...given }) => send('PUT', api`permissions/${chosen}/${place.user}`, given).then(() => 'Set.')}>
                <${Choice} label="In virtual host" name="vhost" required options=${['', ...vhosts.value.vhosts]} value=${vhost} />
                ${permits.map(label => html`<${Field} key=${`${label} ${vhost}`} label=${label} name=${label.toLowerCase()}
                    value=${present?.[label.toLowerCase()]} placeholder="nothing" />`)}
                <p class="quiet">Regular expressions on the names of queues and exchanges: <code>.*</code> allows all.
                    ${vhost && !present && ' The user has no permission in this vhost now.'}</p>
            <//><//>`}
            <${Table} caption="Permissions" columns=${permissionColumns(this.edit)} rows=${feed.value} id=${p => p.vhost}
                empty="The user has no permission." />`} />`;
    }
}

export const userPage = {
    feeds: ({ user }) => ({ account: [api`users/${user}`, 4000], permissions: [api`users/${user}/permissions`, 4000],
        userLimits: [api`user-limits/${user}`, 4000] }),
    Shown({ feeds, place }) {
        const { account: feed, userLimits, user } = feeds, own = user.value?.name === place.user;
        return html`<${Subject} kind="user" name=${place.user} feed=${feed}>
            <${Permissions} feeds=${feeds} place=${place} />
            <${Rules} feed=${feed} />
            <${Section} title="User" feed=${feed} body=${() => html`<div class="actions">
                <${Action} title="Password and tags" label="Save" replaces=${feed} question=${own && 'Change your own login? You may lose access.'}
                    run=${fields => save(place.user, fields, own)}>
                    <${UserFields} user=${feed.value} /><//>
                <${Limits} feed=${userLimits} labels=${{ 'max-connections': 'Connections', 'max-channels': 'Channels' }} />
                <${Action} danger title="Delete the user" label="Delete" question=${`Delete ${own ? 'your own' : 'the'} user ${printable(place.user)}?`}
                    run=${() => send('DELETE', feed.path).then(() => leave({ page: 'users' }))}><p>Its connections are closed.</p><//>
            </div>`} />
        <//>`;
    },
};
