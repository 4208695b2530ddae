// SPDX-License-Identifier: Apache-2.0
// The connections of clients to all nodes.
import { Action } from './action.js';
import { since } from './feed.js';
import { count } from './format.js';
import { html } from './html.js';
import { Search, Section } from './section.js';
import { Found } from './table.js';

const columns = [
    ['Name', c => html`${c.name || '–'} ${c.blocked && html`<span class="state warn">Blocked: ${c.blocked}</span>`}`],
    ['User', c => c.user],
    ['Address', c => c.address],
    ['Protocol', c => `${c.protocol}${c.tls ? ', TLS' : ''}${c.vhost && c.vhost !== '/' ? `, vhost ${c.vhost}` : ''}`],
    ['Node', c => c.node],
    ['Consumers', c => count(c.consumers), 'number'],
    ['Age', c => since(c.since), 'number'],
];

const close = ['Action', c => html`<${Action} label="Close" path="api/v1/connections/close"
    question=${`Close the connection of ${c.name || c.address}?`} input=${() => ({ id: c.id })} />`];

export const Connections = ({ feeds: { connections: feed, node }, place }) => html`
    <${Section} title="Connections" feed=${feed} aside=${html`<${Search} place=${place} what="connections" />`} body=${() => html`
        ${!feed.value.complete && html`<p class="empty">A node does not reply: its connections are missing.</p>`}
        <${Found} caption="Connections" rows=${feed.value.connections} id=${c => c.id} search=${place.search}
            columns=${node.value?.logins ? [...columns, close] : columns} empty="No client is connected." />`} />`;
