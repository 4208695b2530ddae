// SPDX-License-Identifier: Apache-2.0
// For administrators: the list of virtual hosts, the page of one, and the download of definitions.
import { Action, Folded } from './action.js';
import { Choice, Field } from './fields.js';
import { brief, Name } from './format.js';
import { html } from './html.js';
import { Limits } from './limits.js';
import { leave, link } from './place.js';
import { Priced } from './price.js';
import { api, exact, expectMissing, saveFile, send, textAt } from './request.js';
import { Search, Section, Subject } from './section.js';
import { firstPage, Listed } from './table.js';

const limitLabels = { 'max-connections': 'Connections', 'max-queues': 'Queues', 'max-bindings': 'Bindings',
    'max-messages': 'Stored messages', 'max-bytes': 'Stored bytes' };

const HostFields = ({ host = {} }) => html`
    <${Field} label="Description" name="description" value=${host.description} />
    <${Field} label="Tags, with commas" name="tags" value=${host.tags?.join(',')} />
    <${Choice} label="Default queue type" name="default_queue_type" options=${['classic', 'quorum']} value=${host.default_queue_type} />`;

async function create({ name, ...host }) {
    await expectMissing(api`vhosts/${name}`);
    await send('PUT', api`vhosts/${name}`, host);
    return 'Created.';
}

// Only what was edited is sent, because a host without a default queue type shows "classic".
async function save(path, host, fields) {
    await send('PUT', path, Object.fromEntries(Object.entries(fields).filter(([key, text]) => text !== String(host[key]))));
    return 'Saved.';
}

const Download = ({ path, children }) => html`<${Action} title="Definitions" label="Download definitions"
    run=${async () => saveFile('definitions.json', [await textAt(path)])}>
    <p>A file in RabbitMQ's format, without messages: use <code>mailroom backup</code> for those. ${children}</p><//>`;

const columns = [
    ['Virtual host', v => html`<a href=${link({ host: v.name, escaped: v.mailroom_escaped })}><${Name} text=${v.name} /></a>`, 'name'],
    ['Description', v => v.description, 'name'],
    ['Default queue type', v => v.default_queue_type],
    ['Waiting', v => brief(v.messages_ready), 'number'],
    ['Unacked', v => brief(v.messages_unacknowledged), 'number'],
];

export const hostsPage = {
    feeds: place => ({ hosts: [firstPage('api/vhosts', place), 4000, true] }),
    Shown: ({ feeds: { hosts: feed }, place }) => html`
        <${Section} title="Virtual hosts" feed=${feed} aside=${html`<${Search} place=${place} what="virtual hosts" />`} body=${() => html`
            <${Folded} label="New virtual host"><${Action} label="Create" run=${create}>
                <${Field} label="Name" name="name" required /><${HostFields} /><//><//>
            <${Listed} caption="Virtual hosts" feed=${feed} place=${place} columns=${columns} />`} />
        <div class="actions"><${Download} path="api/definitions">It has the users' logins, so keep it private.<//></div>`,
};

const pathOf = (route, { host, escaped }) => exact(api`${route}/${host}`, escaped);

export const hostPage = {
    feeds: place => ({ host: [`${pathOf('vhosts', place)}?columns=description,tags,default_queue_type`, 4000],
        hostLimits: [pathOf('vhost-limits', place), 4000] }),
    Shown: ({ feeds: { host: feed, hostLimits }, place }) => html`<${Subject} kind="virtual host" name=${place.host} feed=${feed}>
        <${Section} title="Virtual host" feed=${feed} body=${() => html`<div class="actions">
            <${Action} title="Settings" label="Save" replaces=${feed} run=${fields => save(pathOf('vhosts', place), feed.value, fields)}>
                <${HostFields} host=${feed.value} /><//>
            <${Limits} feed=${hostLimits} labels=${limitLabels} />
            <${Download} path=${pathOf('definitions', place)} />
            ${place.host !== '/' && html`<${Priced} danger title="Delete the virtual host" label="Delete" destroys change=${() => ['DELETE', pathOf('vhosts', place)]}
                done=${() => leave({ page: 'hosts', vhost: undefined })}>
                <p>Its queues, messages, exchanges, policies and permissions go with it.</p><//>`}
        </div>`} />
    <//>`,
};
