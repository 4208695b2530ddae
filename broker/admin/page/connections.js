// SPDX-License-Identifier: Apache-2.0
// The connections of clients to all nodes.
import { Action } from './action.js';
import { since } from './feed.js';
import { count, Host, Name, printable } from './format.js';
import { html } from './html.js';
import { go } from './place.js';
import { post } from './request.js';
import { Search, Section } from './section.js';
import { Found } from './table.js';

const columns = [
    ['Name', c => html`<${Name} text=${c.name || '–'} /><${Host} vhost=${c.vhost} /> ${c.internal && html`<span class="state">the node's own</span>`}
        ${c.blocked && html`<span class="state warn">Blocked: ${c.blocked}</span>`}`, 'name'],
    ['User', c => c.user, 'name'],
    ['Address', c => c.address],
    ['Protocol', c => `${c.protocol}${c.tls ? ', TLS' : ''}`],
    ['Node', c => c.node],
    ['Consumers', c => count(c.internal ? null : c.consumers), 'number'], // those of amqp are in the rows of its clients
    ['Age', c => since(c.since), 'number'],
];

const close = ['Action', c => !c.internal && html`<${Action} label="Close"
    question=${`Close the connection of ${printable(c.name || c.address)}?`} run=${() => post('api/v1/connections/close', { id: c.id })} />`];

const isShown = ({ own, vhost, search = '' }) => c => (own || !c.internal) && (!vhost || (c.vhost || '/') === vhost) &&
    [c.name, c.user, c.address, c.protocol, c.node, c.vhost, c.blocked, c.id].join(' ').toLowerCase().includes(search.toLowerCase());

const Choices = ({ place }) => html`
    <label class="quiet"><input type="checkbox" checked=${Boolean(place.own)}
        onChange=${e => go({ ...place, own: e.target.checked ? 1 : undefined })} /> Show the nodes' own</label>
    <${Search} place=${place} what="connections" />`;

const Connections = ({ feeds: { connections: feed, user }, place }) => html`
    <${Section} title="Connections" feed=${feed} aside=${html`<${Choices} place=${place} />`} body=${() => html`
        ${!feed.value.complete && html`<p class="empty">A node does not reply: its connections are missing.</p>`}
        <${Found} caption="Connections" rows=${feed.value.connections.filter(isShown(place))} id=${c => c.id} search=${place.search}
            columns=${user.value?.admin ? [...columns, close] : columns} empty="No client is connected." />`} />`;

export const connectionsPage = { feeds: () => ({ connections: ['api/v1/connections', 4000] }), Shown: Connections };
