// SPDX-License-Identifier: Apache-2.0
// The connections of clients to all nodes.
import { Action } from './action.js';
import { since } from './feed.js';
import { count, Host, Name, printable, rate, size } from './format.js';
import { html } from './html.js';
import { go, link, query } from './place.js';
import { post } from './request.js';
import { Search, Section } from './section.js';
import { Found, sorted } from './table.js';

// ---- rates ----

const SPAN_MS = 6000; // a rate covers at most this time, or the time between two replies
const OUTDATED_MS = 30000;

let samples = new Map(); // the recent counts of each connection, oldest first

function addSample(earlier, traffic) {
    const now = { ...traffic, at: Date.parse(traffic.at) };
    const usable = earlier.filter(s => s.at < now.at && now.at - s.at < OUTDATED_MS);
    return [...usable.filter(s => now.at - s.at <= SPAN_MS || s === usable.at(-1)), now];
}

function perSecond(counts, field) {
    const first = counts[0], last = counts.at(-1);
    return first === last ? null : 1000 * (last[field] - first[field]) / (last.at - first.at);
}

// Nodes only count, so the rates come from comparing their replies.
function withRates(connections) {
    const before = samples;
    samples = new Map();
    return connections.map(c => {
        const key = `${c.id} ${c.address}`; // a restarted process uses its ids again
        const counts = addSample(before.get(key) ?? [], c.traffic);
        samples.set(key, counts);
        return { ...c, age: -Date.parse(c.since), target: c.traffic.mailbox ?? c.traffic.queue ?? c.traffic.exchange ?? '',
            published: perSecond(counts, 'published'), bytes: perSecond(counts, 'published_bytes'), delivered: perSecond(counts, 'delivered') };
    });
}

// ---- the table ----

function targetOf({ traffic = {}, target }) {
    if (traffic.mailbox)
        return html`<a href=${link({ mailbox: target })}><${Name} text=${target} /></a>`;
    return 'exchange' in traffic ? html`<span class="quiet">exchange </span><${Name} text=${target || 'amq.default'} />` : target;
}

const columns = [
    ['Name', c => html`<${Name} text=${c.name || '–'} /><${Host} vhost=${c.vhost} /> ${c.internal && html`<span class="state">the node's own</span>`}
        ${c.blocked && html`<span class="state warn">Blocked: ${c.blocked}</span>`}
        <p class="quiet">${c.address}, ${c.protocol}${c.tls && ', TLS'}</p>`, 'name', 'name'],
    ['User', c => c.user, 'name', 'user'],
    ['Node', c => c.node, '', 'node'],
    ['Last published to', targetOf, 'name', 'target'],
    ['In /s', c => rate(c.published), 'number', 'published'],
    ['Bytes in /s', c => (c.bytes === null ? '–' : size(c.bytes)), 'number', 'bytes'],
    ['Out /s', c => rate(c.delivered), 'number', 'delivered'],
    ['Consumers', c => count(c.internal ? null : c.consumers), 'number', 'consumers'], // those of amqp are in the rows of its clients
    ['Age', c => since(c.since), 'number', 'age'],
];

const closeQuestion = c => printable(`Close the connection of ${[c.name, c.address].filter(Boolean).join(' at ')}? Most clients connect again at once. `
    + `To keep this one out, stop its program, or take the rights of its user '${c.user}' away.`);

const close = ['Action', c => !c.internal && html`<${Action} danger label="Close" question=${closeQuestion(c)}
    run=${() => post('api/v1/connections/close', { id: c.id })} />`];

const isShown = ({ own, search = '' }) => c => (own || !c.internal) &&
    [c.name, c.user, c.address, c.protocol, c.node, c.vhost, c.blocked, c.id, c.target].join(' ').toUpperCase().includes(search.toUpperCase());

const Choices = ({ place }) => html`
    <label class="quiet"><input type="checkbox" checked=${Boolean(place.own)}
        onChange=${e => go({ ...place, own: e.target.checked ? 1 : undefined })} /> Show the nodes' own</label>
    <${Search} place=${place} what="connections" />`;

function List({ reply, admin, place }) {
    reply.rows ??= withRates(reply.connections);
    return html`${!reply.complete && html`<p class="empty">A node does not reply: its connections are missing.</p>`}
        <${Found} caption="Connections" rows=${sorted(reply.rows.filter(isShown(place)), columns, place)} id=${c => c.id} place=${place}
            search=${place.search} columns=${admin ? [...columns, close] : columns} empty="No client is connected." />`;
}

const Connections = ({ feeds: { connections: feed, user }, place }) => html`
    <${Section} title="Connections" feed=${feed} aside=${html`<${Choices} place=${place} />`}
        body=${() => html`<${List} reply=${feed.value} admin=${user.value?.admin} place=${{ sort: 'published', ...place }} />`} />`;

export const connectionsPage = { feeds: ({ vhost }) => ({ connections: [`api/v1/connections?${query({ vhost })}`, 2000] }), Shown: Connections };
