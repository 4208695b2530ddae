// SPDX-License-Identifier: Apache-2.0
// The page of one mailbox: why messages are not delivered, its charts, consumers, messages, bindings, settings and copies.
import { Action } from './action.js';
import { BindingTable, exchangesPath, NewBinding } from './bindings.js';
import { Charts, ratesChart } from './chart.js';
import { since } from './feed.js';
import { Field, valueText } from './fields.js';
import { brief, count, plural, printable, reason, size, Text, tone } from './format.js';
import { html } from './html.js';
import { Actions, SetAside } from './mailbox_actions.js';
import { Messages, pagePath } from './messages.js';
import { link, query } from './place.js';
import { api, post } from './request.js';
import { Section, Subject } from './section.js';
import { Pairs, Table } from './table.js';

const earliest = times => times.filter(Boolean).sort()[0];

// ---- why messages are not delivered ----

// The node decides the state and the advice. The findings add details.
const Explanation = ({ explanation: { verdict, findings }, mailbox, may }) => html`<div class=${`finding card ${tone(verdict)}`}>
    <p><b>${reason(verdict.state)}:</b> <${Text} text=${verdict.summary} /></p>
    ${verdict.advice && html`<p class="advice"><${Text} text=${verdict.advice} /></p>`}
    ${verdict.place && html`<div class="remedy">
        ${may.consume && html`<a href=${link({ mailbox, subscription: verdict.subscription, message: verdict.place })}>Show the message</a>`}
        ${may.set_aside && html`<${SetAside} key=${verdict.place} mailbox=${mailbox} subscription=${verdict.subscription} place=${verdict.place} />`}</div>`}
    <ul>${findings.filter(f => f.text !== verdict.summary).map(f => html`<li><${Text} text=${f.text} />${
        f.advice && f.advice !== verdict.advice && html`<p class="advice"><${Text} text=${f.advice} /></p>`}</li>`)}</ul>
</div>`;

const charts = [ratesChart, ['Messages', brief, [['Waiting', '--blue', 'ready'], ['Unacked', '--amber', 'unacked']]]];

// ---- subscriptions: the sums over the partitions ----

const counters = [['ready', 'Waiting'], ['leased', 'Unacked'], ['delayed', 'Delayed'], ['dying', 'Moving to dead letters'],
    ['acked', 'Acknowledged'], ['dead', 'Dead letters'], ['expired', 'Expired'], ['dropped', 'Dropped'], ['purged', 'Purged']];
const always = new Set(['ready', 'leased', 'acked']);

function mergeConsumers(all) {
    const merged = new Map();
    for (const c of all) {
        const m = merged.get(c.id);
        merged.set(c.id, m ? { ...m, credit: Math.max(m.credit, c.credit), leased: m.leased + c.leased, hung: m.hung || c.hung,
            delivered: m.delivered + c.delivered, holds_since: earliest([m.holds_since, c.holds_since]) } : c);
    }
    return [...merged.values()];
}

function subscriptionsOf(mailbox) {
    const all = mailbox.partitions.flatMap(p => p.subscriptions);
    return [...new Set(all.map(s => s.name))].map(name => {
        const parts = all.filter(s => s.name === name);
        const sums = counters.map(([field]) => [field, parts.reduce((sum, s) => sum + s[field], 0)]);
        return { name, ...Object.fromEntries(sums), paused: parts.some(s => s.paused),
            oldest: earliest(parts.map(s => s.oldest)), consumers: mergeConsumers(parts.flatMap(s => s.consumers)) };
    });
}

const consumerColumns = [
    ['Consumer', c => (c.client || c.id.slice(0, 8)) + (c.hung ? ' (hung)' : ''), 'name'],
    ['Host', c => c.host],
    ['User', c => c.user, 'name'],
    ['Credit', c => count(c.credit), 'number'],
    ['Unacked', c => count(c.leased), 'number'],
    ['Holds the oldest for', c => since(c.holds_since), 'number'],
    ['Delivered', c => count(c.delivered), 'number'],
];

// path: of the mailbox, if the user may manage it
const Subscription = ({ subscription: s, path }) => html`
    <article class="card">
        <header>
            <h3>${s.name} ${s.paused && html`<span class="state">Paused</span>`}</h3>
            ${path && html`<${Action} label=${s.paused ? 'Resume' : 'Pause'}
                run=${() => post(`${path}/${s.paused ? 'resume' : 'pause'}`, { subscription: s.name })} />`}
        </header>
        <dl class="counters">
            ${counters.filter(([field]) => always.has(field) || s[field]).map(([field, label]) => html`
                <div key=${field}><dt>${label}</dt><dd title=${count(s[field])}>${brief(s[field])}</dd></div>`)}
            ${s.oldest && html`<div key="oldest"><dt>Oldest</dt><dd>${since(s.oldest)}</dd></div>`}
        </dl>
        <${Table} caption="Consumers" columns=${consumerColumns} rows=${s.consumers} empty="No consumer is connected." />
    </article>`;

// ---- partitions ----

function copyText(copy) {
    if (copy.state !== 'follower' && copy.state !== 'learner')
        return copy.state;
    const lag = copy.lag == null ? 'unknown' : copy.lag === 0 ? 'up to date' : `${plural(copy.lag, 'entry', 'entries')} behind`;
    return copy.state === 'learner' ? `being built, ${lag}` : lag;
}

const Copy = ({ copy }) => html`
    <li class=${copy.state === 'unreachable' || copy.state === 'damaged' ? 'bad' : copy.lag ? 'warn' : 'ok'}><b>${copy.node}</b> ${copyText(copy)}</li>`;

const partitionColumns = [
    ['Partition', p => p.partition],
    ['State', p => html`<span class=${`state ${p.state === 'ok' && !p.reason ? 'ok' : 'warn'}`}>
        ${p.state !== 'ok' ? reason(p.state) : p.reason ? reason(p.reason) : 'OK'}</span>`],
    ['Copies', p => html`<ul class="copies">${p.copies.map(c => html`<${Copy} key=${c.node} copy=${c} />`)}
        ${p.standby && html`<${Copy} copy=${{ ...p.standby, node: `${p.standby.node} (standby)` }} />`}</ul>`, 'wraps'],
    ['Scheduled', p => brief(p.scheduled), 'number'],
    ['Messages', p => brief(p.messages), 'number'],
    ['Size', p => size(p.bytes), 'number'],
];

const historyColumns = [
    ['Partition', p => p.partition],
    ['Retained', p => brief(p.retained), 'number'],
    ['On disk', p => size(p.disk_bytes), 'number'],
    ['First offset', p => p.first_offset, 'number'],
    ['Next offset', p => p.next_offset, 'number'],
    ['Readers', p => brief(p.readers), 'number'],
];
const retains = mailbox => Boolean(mailbox?.stream || mailbox?.retain_ms || mailbox?.retain_bytes);

// The subscription whose messages are shown; undefined: the scheduled ones. mailbox: null until it has arrived.
function shownSubscription(place, mailbox) {
    if (place.scheduled)
        return undefined;
    const names = mailbox ? subscriptionsOf(mailbox).map(s => s.name) : [];
    return place.subscription ?? (names.length === 0 || mailbox.stream || names.includes('default') ? 'default' : names[0]);
}

// ---- settings ----

function settingText(field, value) {
    if (typeof value === 'object' && !Array.isArray(value))
        return Object.entries(value).map(([name, item]) => `${name}=${valueText(item)}`).join(', ') || 'none';
    if (!field.endsWith('_ms'))
        return field.endsWith('_bytes') ? size(value) : String(value === true ? 'yes' : value);
    const [unit, ms] = [['d', 86400000], ['h', 3600000], ['min', 60000], ['s', 1000], ['ms', 1]].find(([, n]) => value % n === 0);
    return `${value / ms} ${unit}`;
}

const noSettings = new Set(['name', 'vhost', 'queue', 'declared_name', 'partitions', 'policy', 'operator_policy', 'origins']);
const originText = origin => (origin ? ` (${origin.from.replace('_', ' ')} ${printable(origin.name)})` : '');

// Every setting that is on.
const settingsOf = mailbox => Object.entries(mailbox)
    .filter(([field, value]) => !noSettings.has(field) && value && value.length !== 0)
    .map(([field, value]) => [field.replace(/_ms$/, '').replaceAll('_', '-'),
        settingText(field, value) + originText(mailbox.origins?.[field])]);

// ---- the page ----

// Without logins, everybody may read messages, and nobody may change anything.
const rightsOf = ({ user, rights }) => (user.value?.name === null ? { consume: true } : rights?.value ?? {});
const rightsOn = (subscription, may) => may.subscriptions?.[subscription] ?? may;
const mayReadAny = may => [may, ...Object.values(may.subscriptions ?? {})].some(rights => rights.consume);

// A request's head has a limit, so the page offers for further subscriptions what it offers for their mailbox.
const RIGHTS_ASKED_MAX = 64;
const subscriptionNames = mailbox => subscriptionsOf(mailbox).slice(0, RIGHTS_ASKED_MAX).map(s => s.name).filter(name => name !== 'default').join();

function feedsOf(place, feeds) {
    const { mailbox } = place, own = api`v1/mailboxes/${mailbox}`, known = feeds.mailbox?.path === own ? feeds.mailbox.value : null;
    return {
        mailbox: [own],
        rights: known && [`api/v1/rights?${query({ mailbox, queue: known.queue, subscriptions: known.stream ? subscriptionNames(known) : '' })}`, 4000],
        chart: [`${own}/history`, 5000],
        messages: known && mayReadAny(rightsOf(feeds)) && [pagePath(place, shownSubscription(place, known)), 4000, place.from],
        bindings: [exchangesPath({ mailbox }), 15000],
        explain: [`${own}/explain`, 4000],
    };
}

function Mailbox({ feeds, place }) {
    const { mailbox: feed } = feeds, may = rightsOf(feeds), { queue = place.mailbox, vhost } = feed.value ?? {};
    const subscriptions = feed.value ? subscriptionsOf(feed.value) : [];
    return html`<${Subject} kind="mailbox" name=${queue} vhost=${vhost} feed=${feed} remark=${queue !== place.mailbox && `(mailbox ${printable(place.mailbox)})`}>
        <${Section} title="Delivery" feed=${feeds.explain}
            body=${() => html`<${Explanation} explanation=${feeds.explain.value} mailbox=${place.mailbox}
                may=${rightsOn(feeds.explain.value.verdict.subscription, may)} />`} />
        <${Section} title="Last 15 minutes" feed=${feeds.chart}
            body=${() => html`<${Charts} charts=${charts} history=${feeds.chart.value} />`} />
        ${retains(feed.value) && html`<${Section} title=${feed.value.stream ? 'Stream' : 'History'} feed=${feed}
            body=${() => html`<${Table} caption="History" columns=${historyColumns} rows=${feed.value.partitions.filter(p => !p.no_reply)} />`} />`}
        <${Section} title="Subscriptions" feed=${feed} body=${() => subscriptions.length === 0
            ? html`<p class="empty">There is no subscription, or no leader that could list them.</p>`
            : subscriptions.map(s => html`<${Subscription} key=${s.name} subscription=${s} path=${rightsOn(s.name, may).manage && feed.path} />`)} />
        ${feeds.messages && html`<${Messages} feed=${feeds.messages} place=${place} subscriptions=${subscriptions}
            may=${rightsOn(shownSubscription(place, feed.value), may)}
            stream=${feed.value?.stream} subscription=${shownSubscription(place, feed.value)} />`}
        <${Section} title="Bindings" feed=${feeds.bindings} body=${() => html`
            ${may.bind_to && html`<${NewBinding} vhost=${vhost} type="q" destination=${queue}><${Field} label="From exchange" name="source" required /><//>`}
            <${BindingTable} feed=${feeds.bindings} without=${['Goes to']} empty="No exchange is bound to this mailbox." />`} />
        <${Section} title="Settings" feed=${feed} body=${() => html`<div class="card settings"><${Pairs} pairs=${settingsOf(feed.value)} /></div>`} />
        ${(may.publish || may.consume || may.manage) && html`<${Section} title="Actions" feed=${feed} body=${() => feeds.user.value.name
            ? html`<${Actions} path=${feed.path} mailbox=${feed.value} may=${may} />`
            : html`<p class="empty">Changes on this page need a login, and so a cluster with TLS.</p>`} />`}
        <${Section} title="Partitions" feed=${feed}
            body=${() => html`<${Table} caption="Partitions" columns=${partitionColumns} rows=${feed.value.partitions} />`} />
    <//>`;
}

export const mailboxPage = { feeds: feedsOf, Shown: Mailbox };
