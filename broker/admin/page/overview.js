// SPDX-License-Identifier: Apache-2.0
// The first page: charts, nodes with their processes, mailboxes, and events.
import { Charts, ratesChart } from './chart.js';
import { brief, count, duration, Host, latency, Name, plural, printable, rate, reason, size, Text, tone } from './format.js';
import { nodeNow } from './feed.js';
import { siteLevel } from './health.js';
import { html } from './html.js';
import { NewQueue } from './mailbox_actions.js';
import { go, link, query } from './place.js';
import { Search, Section } from './section.js';
import { failureTimes, Timeline } from './timeline.js';

const LIMIT = matchMedia('(max-width: 640px)').matches ? 15 : 50;
const LIMIT_MAX = 800; // a longer table makes the page slow

// ---- charts ----

const charts = [
    ratesChart,
    ['Messages waiting', brief, [['Waiting', '--blue', 'ready']]],
    ['Latency of this node, 99\u00a0%', latency, [['Receipts', '--blue', 'receipt_p99_s', 'receipt_p50_s'],
        ['Deliveries', '--green', 'delivery_p99_s', 'delivery_p50_s']]],
];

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
        <p class="quiet">${n.address}${n.site && `, site ${n.site}`}${n.zone && `, zone ${n.zone}`}${version && `, version ${version}`}<br />
            ${n.stands_by ? 'Stands by with' : `Leads ${count(n.leaders)} of`} ${plural(n.replicas, 'copy', 'copies')}${controller && ', and the cluster'}</p>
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

// ---- sites ----

const Sites = ({ sites: s }) => html`<div class=${`card node ${siteLevel(s)}`}>
    <h3>${s.state === 'superseded' ? s.own : s.standby ? `${s.active} → ${s.standby}` : s.active}</h3>
    <span class=${`state ${siteLevel(s)}`}>${s.state === 'none' ? 'No standby' : s.state[0].toUpperCase() + s.state.slice(1)}</span>
    <p class="quiet">This node is at ${s.own}, generation ${s.generation}</p>
    ${s.standby && s.state !== 'superseded' && html`<dl class="usage">
        <div><dt>Safe point</dt><dd title=${s.safe_point}>${s.safe_point ? `${duration(s.safe_age_s)} ago` : 'none'}</dd></div>
        <div><dt>Behind</dt><dd>${size(s.behind_bytes)}</dd></div>
        <div><dt>Incomplete</dt><dd>${plural(s.incomplete, 'partition')}</dd></div></dl>`}
</div>`;

// ---- mailboxes ----

// Only a leader knows these numbers.
const sumOf = field => ({ subscriptions, without_leader, partitions }) => {
    const known = brief(subscriptions.reduce((sum, s) => sum + s[field], 0));
    return without_leader === 0 ? known : without_leader === partitions ? '–' : `≥ ${known}`;
};

function ageOf(mailbox) {
    const times = mailbox.subscriptions.filter(s => s.oldest).map(s => Date.parse(s.oldest));
    return times.length ? duration((nodeNow() - Math.min(...times)) / 1000) : '';
}

const Status = ({ mailbox: { verdict, scheduled } }) => html`
    <span class=${`state ${tone(verdict)}`} title=${printable([verdict.summary, verdict.advice].filter(Boolean).join('. '))}>${
        reason(verdict.state)}</span>
    ${verdict.level !== 'ok' && verdict.subscription && verdict.subscription !== 'default' && html`<small>${verdict.subscription}</small>`}
    ${scheduled > 0 && html`<small>${brief(scheduled)} scheduled</small>`}`;

// name, what the API sorts by, its natural direction, the cell
const columns = [
    ['Mailbox', 'name', 'ascending', m => html`
        <a href=${link({ mailbox: m.name })} title=${m.name}><${Name} text=${m.queue} /></a><${Host} vhost=${m.vhost} />`],
    ['Status', 'attention', 'descending', m => html`<${Status} mailbox=${m} />`],
    ['Waiting', 'ready', 'descending', sumOf('ready')],
    ['Unacked', 'unacked', 'descending', sumOf('leased')],
    ['Consumers', 'consumers', 'descending', sumOf('consumers')],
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

function Mailboxes({ feed, place, seesAll }) {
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
        ${!all && html`<p class="empty"><${Text} text=${place.search ? `No mailbox has "${place.search}" in its name.`
            : place.vhost || !seesAll ? 'There is no mailbox here that you may see.'
                : 'There is no mailbox yet. Create one with: mailroom mailbox create NAME'} /></p>`}
        ${all > mailboxes.length && html`<p class="more">
            <span class="quiet">${count(mailboxes.length)} of ${count(all)}</span>
            ${limit < LIMIT_MAX ? html`<button onClick=${() => go({ ...place, limit: Math.min(limit * 4, LIMIT_MAX) })}>Show more</button>`
                : html`<span class="quiet">Search or sort to see the others.</span>`}</p>`}`;
}

export const mailboxesPath = ({ sort = 'attention', limit = LIMIT, order, search, vhost }) =>
    `api/v1/mailboxes?${query({ sort, limit, order, search, vhost })}`;

// Events about nodes belong to every virtual host.
const eventsIn = (vhost, events) => events.filter(e => !vhost || !e.vhost || e.vhost === vhost);

function Overview({ feeds, place }) {
    const { observe, sees_all } = feeds.user.value ?? {};
    return html`<div class=${observe ? 'overview' : ''}>
        <div class="wide">
            ${observe && html`<${Section} title=${`Last 15 minutes${place.vhost || !sees_all ? ', whole cluster' : ''}`} feed=${feeds.history}
                body=${() => html`<${Charts} charts=${charts} history=${feeds.history.value}
                    marks=${failureTimes(feeds.events.value?.events ?? [])} />`} />`}
            <${Section} title="Mailboxes" feed=${feeds.mailboxes} aside=${html`<${Search} place=${place} what="mailboxes by name" />`}
                body=${() => html`<${NewQueue} hosts=${feeds.creates.value?.creates_in} place=${place} />
                    <${Mailboxes} feed=${feeds.mailboxes} place=${place} seesAll=${sees_all} />`} />
        </div>
        <div class="narrow">
            ${feeds.cluster.value?.sites && html`<${Section} title="Sites" feed=${feeds.cluster}
                body=${() => html`<${Sites} sites=${feeds.cluster.value.sites} />`} />`}
            ${observe && html`<${Section} title="Nodes" feed=${feeds.cluster}
                body=${() => html`<${Nodes} cluster=${feeds.cluster.value} />`} />`}
            ${sees_all && html`<${Section} title="Events" feed=${feeds.events}
                body=${() => html`<${Timeline} events=${eventsIn(place.vhost, feeds.events.value.events)} />`} />`}
        </div>
    </div>`;
}

export const overviewPage = { feeds: () => ({ history: ['api/v1/history', 5000], events: ['api/v1/events?limit=100', 5000] }), Shown: Overview };
