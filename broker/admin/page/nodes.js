// SPDX-License-Identifier: Apache-2.0
// The nodes and sites: as cards for the overview, and as a page of their own.
import { brief, count, duration, moment, plural, size } from './format.js';
import { siteLevel } from './health.js';
import { html } from './html.js';
import { Section } from './section.js';
import { Table } from './table.js';
import { Events, eventsFeed } from './timeline.js';

// ---- nodes ----

const nodeStates = { alive: 'Up', suspect: 'Not answering', dead: 'Down', draining: 'Being emptied',
    drained: 'Emptied', left: 'Removed' };
const nodeLevels = { alive: 'ok', suspect: 'warn', dead: 'bad', draining: 'warn', drained: 'warn', left: 'quiet' };

const Process = ({ process: p, version }) => html`
    <li class=${p.state === 'ready' ? 'ok' : 'warn'}>${p.role}
        <span class=${p.state === 'ready' ? 'hidden' : 'state warn'}> ${p.state}</span>
        <span class="quiet"> ${p.restarts > 0 && plural(p.restarts, 'restart')} ${p.version !== version && p.version}</span></li>`;

const versionOf = node => node.processes[0]?.version;
const levelOf = node => nodeLevels[node.state] ?? 'warn';
const reportsUsage = node => node.state !== 'dead' && node.disk_free_bytes + node.disk_used_bytes > 0;
const memoryText = n => `${size(n.memory_bytes)} of ${size(n.memory_limit_bytes)}`;
const backlogText = n => `${size(n.backlog_memory_bytes)} of ${size(n.backlog_memory_limit_bytes)}`;
const whereAndVersion = n => [n.address, n.site && `site ${n.site}`, n.zone && `zone ${n.zone}`, versionOf(n) && `version ${versionOf(n)}`]
    .filter(Boolean).join(', ');

function worstFirst(nodes) {
    const rank = node => ['bad', 'warn', 'ok', 'quiet'].indexOf(levelOf(node));
    return nodes.toSorted((a, b) => rank(a) - rank(b));
}

const State = ({ node }) => html`<span class=${`state ${levelOf(node)}`}>${nodeStates[node.state] ?? node.state}</span>`;

const Processes = ({ node }) => html`<ul class="processes" aria-label=${`Processes of ${node.name}`}>${node.processes.map(p => html`
    <${Process} key=${p.role} process=${p} version=${versionOf(node)} />`)}</ul>`;

const Node = ({ node: n, controller }) => html`<li class=${`card node ${levelOf(n)}`}>
    <h3>${n.name}</h3>
    <${State} node=${n} />
    <p class="quiet">${whereAndVersion(n)}<br />
        ${n.stands_by ? 'Stands by with' : `Leads ${count(n.leaders)} of`} ${plural(n.replicas, 'copy', 'copies')}${controller && ', and the cluster'}</p>
    ${reportsUsage(n) && html`<dl class="usage">
        <div><dt>Load</dt><dd>${brief(n.load)}</dd></div>
        <div><dt>Disk</dt><dd title=${`${size(n.disk_used_bytes)} used`}>${size(n.disk_free_bytes)} free</dd></div>
        <div><dt>Memory</dt><dd>${memoryText(n)}</dd></div>
        ${n.backlog_memory_limit_bytes > 0 && html`<div><dt>Backlog memory</dt><dd>${backlogText(n)}</dd></div>`}</dl>`}
    <${Processes} node=${n} />
</li>`;

export const NodeCards = ({ cluster }) => html`<ul class="nodes">${worstFirst(cluster.nodes).map(n => html`
    <${Node} key=${n.name} node=${n} controller=${cluster.controller === n.name} />`)}</ul>`;

// ---- sites ----

const Sites = ({ sites: s }) => html`<div class=${`card node ${siteLevel(s)}`}>
    <h3>${s.state === 'superseded' ? s.own : s.standby ? `${s.active} → ${s.standby}` : s.active}</h3>
    <span class=${`state ${siteLevel(s)}`}>${s.state === 'none' ? 'No standby' : s.state[0].toUpperCase() + s.state.slice(1)}</span>
    <p class="quiet">This node is at ${s.own}, generation ${s.generation}</p>
    ${s.standby && s.state !== 'superseded' && html`<dl class="usage">
        <div><dt>Recovery point</dt><dd title=${s.safe_point && moment(s.safe_point)}>${s.safe_point ? `${duration(s.safe_age_s)} ago` : 'none'}</dd></div>
        <div><dt>Behind</dt><dd>${size(s.behind_bytes)}</dd></div>
        <div><dt>Incomplete</dt><dd>${plural(s.incomplete, 'partition')}</dd></div></dl>`}
</div>`;

export const SiteSection = ({ feed }) => feed.value?.sites && html`
    <${Section} title="Sites" feed=${feed} body=${() => html`<${Sites} sites=${feed.value.sites} />`} />`;

// ---- the page ----

const Meter = ({ used, all, text }) => html`${text}<progress aria-hidden="true" value=${used} max=${all} />`;

// The meter shows the backlog's part, which runs out first.
const Memory = ({ node: n }) => (n.backlog_memory_limit_bytes > 0 ? html`
    <${Meter} used=${n.backlog_memory_bytes} all=${n.backlog_memory_limit_bytes} text=${`backlog ${backlogText(n)}`} />
    <p class="quiet">${memoryText(n)} in all</p>` : memoryText(n));

const usage = cell => n => (reportsUsage(n) ? cell(n) : '–');

const columns = controller => [
    ['Node', n => html`<b>${n.name}</b> ${n.name === controller && html`<span class="state">leads the cluster</span>`}
        <p class="quiet">${whereAndVersion(n)}</p>`, 'name'],
    ['State', n => html`<${State} node=${n} />`],
    ['Leaders', n => (n.stands_by ? 'stands by' : count(n.leaders)), 'number'],
    ['Copies', n => count(n.replicas), 'number'],
    ['Load', usage(n => brief(n.load)), 'number'],
    ['Memory', usage(n => html`<${Memory} node=${n} />`), 'wraps'],
    ['Disk', usage(n => html`<${Meter} used=${n.disk_used_bytes} all=${n.disk_used_bytes + n.disk_free_bytes}
        text=${`${size(n.disk_used_bytes)} used, ${size(n.disk_free_bytes)} free`} />`), 'wraps'],
    ['Processes', n => html`<${Processes} node=${n} />`, 'wraps'],
];

const NodesPage = ({ feeds: { cluster, events, user }, place }) => html`
    <${Section} title="Nodes" feed=${cluster} body=${() => html`
        <${Table} caption="Nodes" columns=${columns(cluster.value.controller)} rows=${worstFirst(cluster.value.nodes)} id=${n => n.name} />`} />
    <${SiteSection} feed=${cluster} />
    ${user.value.sees_all && html`<${Events} feed=${events} vhost=${place.vhost} />`}`;

export const nodesPage = { feeds: () => ({ events: eventsFeed }), Shown: NodesPage };
