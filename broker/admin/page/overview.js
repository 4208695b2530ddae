// SPDX-License-Identifier: Apache-2.0
// The first page: charts, nodes with their processes, mailboxes, and events.
import { Chart } from './chart.js';
import { brief, count, duration, Host, latency, Name, plural, rate, reason, size } from './format.js';
import { nodeNow } from './feed.js';
import { html } from './html.js';
import { go, link } from './place.js';
import { Search, Section } from './section.js';
import { failureTimes, Timeline } from './timeline.js';

const LIMIT = matchMedia('(max-width: 640px)').matches ? 15 : 50;

// ---- charts ----

// title, format, lines: label, colour, series, series of the medians
const charts = [
    ['Messages per second', rate, [['Published', '--blue', 'published_per_s'], ['Delivered', '--green', 'delivered_per_s'],
        ['Acknowledged', '--amber', 'acked_per_s']]],
    ['Messages waiting', brief, [['Waiting', '--blue', 'ready']]],
    ['Latency of this node, 99\u00a0%', latency, [['Receipts', '--blue', 'receipt_p99_s', 'receipt_p50_s'],
        ['Deliveries', '--green', 'delivery_p99_s', 'delivery_p50_s']]],
];

function timesOf({ from, step_s, series }) {
    const start = typeof from === 'string' ? Date.parse(from) / 1000 : from;
    return series.published_per_s.map((_, i) => start + i * step_s);
}

function Charts({ feed, events }) {
    const history = feed.value;
    history.times ??= timesOf(history);
    const marks = failureTimes(events.value?.events ?? []);
    const known = charts.filter(([, , lines]) => lines.some(([, , name]) => history.series[name]?.some(v => v !== null)));
    if (!known.length)
        return html`<p class="empty">The charts begin in a few seconds.</p>`;
    return html`<div class="charts">${known.map(([title, format, lines]) => html`
        <${Chart} key=${title} title=${title} format=${format} times=${history.times} marks=${marks}
            lines=${lines.map(([label, colour, name, median]) => ({ label, colour, values: history.series[name],
                medians: history.series[median] }))} />`)}
    </div>`;
}

// ---- nodes ----

const nodeStates = { alive: 'Up', suspect: 'Not answering', dead: 'Down', draining: 'Being emptied',
    drained: 'Emptied', left: 'Removed' };
const nodeLevels = { alive: 'ok', suspect: 'warn', dead: 'bad', draining: 'warn', drained: 'warn', left: 'quiet' };

const Process = ({ process: p, version }) => html`
    <li class=${p.state === 'ready' ? 'ok' : 'warn'}>${p.role}
        <span class=${p.state === 'ready' ? 'hidden' : 'state warn'}> ${p.state}</span>
        <span class="quiet"> ${p.restarts > 0 && plural(p.restarts, 'restart')} ${p.version !== version && p.version}</span></li>`;

function Node({ node: n, controller }) {
    const version = n.processes[0]?.version;
    return html`<li class=${`card node ${nodeLevels[n.state] ?? 'warn'}`}>
        <h3>${n.name}</h3>
        <span class=${`state ${nodeLevels[n.state] ?? 'warn'}`}>${nodeStates[n.state] ?? n.state}</span>
        <p class="quiet">${n.address}${n.zone && `, zone ${n.zone}`}${version && `, version ${version}`}<br />
            Leads ${count(n.leaders)} of ${plural(n.replicas, 'copy', 'copies')}${controller && ', and the cluster'}</p>
        ${n.disk_free_bytes + n.disk_used_bytes > 0 && n.state !== 'dead' && html`<dl class="usage">
            <div><dt>Load</dt><dd>${brief(n.load)}</dd></div>
            <div><dt>Disk</dt><dd title=${`${size(n.disk_used_bytes)} used`}>${size(n.disk_free_bytes)} free</dd></div>
            <div><dt>Memory</dt><dd>${size(n.memory_bytes)} of ${size(n.memory_limit_bytes)}</dd></div></dl>`}
        <ul class="processes" aria-label=${`Processes of ${n.name}`}>${n.processes.map(p => html`
            <${Process} key=${p.role} process=${p} version=${version} />`)}</ul>
    </li>`;
}

const Nodes = ({ cluster }) => html`<ul class="nodes">${cluster.nodes.map(n => html`
    <${Node} key=${n.name} node=${n} controller=${cluster.controller === n.name} />`)}</ul>`;

// ---- mailboxes ----

// Only a leader knows how many messages wait.
function waitingOf({ subscriptions, without_leader, partitions }) {
    const known = brief(subscriptions.reduce((sum, s) => sum + s.ready, 0));
    return without_leader === 0 ? known : without_leader === partitions ? '–' : `≥ ${known}`;
}

function ageOf(mailbox) {
    const times = mailbox.subscriptions.filter(s => s.oldest).map(s => Date.parse(s.oldest));
    return times.length ? duration((nodeNow() - Math.min(...times)) / 1000) : '';
}

function Status({ mailbox: { trouble, subscriptions, scheduled } }) {
    if (!trouble)
        return html`<span class="state ok">OK${subscriptions.some(s => s.paused) && ', paused'}${
            scheduled > 0 && `, ${brief(scheduled)} scheduled`}</span>`;
    const stuck = subscriptions.find(s => s.reason === trouble && s.name !== 'default');
    return html`<span class="state warn">${reason(trouble)}${stuck && ` (${stuck.name})`}</span>`;
}

// name, what the API sorts by, its natural direction, the cell
const columns = [
    ['Mailbox', 'name', 'ascending', m => html`
        <a href=${link({ mailbox: m.name })} title=${m.name}><${Name} text=${m.queue} /></a><${Host} vhost=${m.vhost} />`],
    ['Status', 'attention', 'descending', m => html`<${Status} mailbox=${m} />`],
    ['Waiting', 'ready', 'descending', waitingOf],
    ['Oldest', 'oldest', 'descending', ageOf],
    ['In /s', 'published_per_s', 'descending', m => rate(m.published_per_s)],
    ['Out /s', 'delivered_per_s', 'descending', m => rate(m.delivered_per_s)],
];

const turned = { ascending: 'descending', descending: 'ascending' };

function Heading({ column: [label, sort, natural], place }) {
    const active = (place.sort ?? 'attention') === sort;
    const direction = place.order ? { asc: 'ascending', desc: 'descending' }[place.order] : natural;
    const other = turned[direction] === natural ? undefined : { ascending: 'asc', descending: 'desc' }[turned[direction]];
    return html`<th scope="col" aria-sort=${active ? direction : undefined}>
        <button onClick=${() => go({ ...place, sort, order: active ? other : undefined })}>${label}</button></th>`;
}

function Mailboxes({ feed, place }) {
    const { mailboxes, total: all } = feed.value;
    const limit = Number(place.limit ?? LIMIT);
    return html`
        <table class="mailboxes card">
            <caption class="hidden">Mailboxes</caption>
            <thead><tr>${columns.map(c => html`<${Heading} key=${c[1]} column=${c} place=${place} />`)}</tr></thead>
            <tbody>${mailboxes.map(m => html`
                <tr key=${m.name}>${columns.map(([label, sort, , cell]) => html`
                    <td key=${sort} class=${sort} data-label=${label}>${cell(m)}</td>`)}
                </tr>`)}
            </tbody>
        </table>
        ${!all && html`<p class="empty">${place.search ? `No mailbox has "${place.search}" in its name.`
            : 'There is no mailbox yet. Create one with: mailroom mailbox create NAME'}</p>`}
        ${all > mailboxes.length && html`<p class="more">
            <span class="quiet">${count(mailboxes.length)} of ${count(all)}</span>
            <button onClick=${() => go({ ...place, limit: limit * 4 })}>Show more</button></p>`}`;
}

export function mailboxesPath(place) {
    const query = new URLSearchParams({ sort: place.sort ?? 'attention', limit: place.limit ?? LIMIT });
    for (const name of ['order', 'search'])
        if (place[name])
            query.set(name, place[name]);
    return `api/v1/mailboxes?${query}`;
}

export const Overview = ({ feeds, place }) => html`
    <div class="overview">
        <div class="wide">
            <${Section} title="Last 15 minutes" feed=${feeds.history}
                body=${() => html`<${Charts} feed=${feeds.history} events=${feeds.events} />`} />
            <${Section} title="Mailboxes" feed=${feeds.mailboxes} aside=${html`<${Search} place=${place} what="mailboxes by name" />`}
                body=${() => html`<${Mailboxes} feed=${feeds.mailboxes} place=${place} />`} />
        </div>
        <div class="narrow">
            <${Section} title="Nodes" feed=${feeds.cluster}
                body=${() => html`<${Nodes} cluster=${feeds.cluster.value} />`} />
            <${Section} title="Events" feed=${feeds.events}
                body=${() => html`<${Timeline} events=${feeds.events.value.events} />`} />
        </div>
    </div>`;
