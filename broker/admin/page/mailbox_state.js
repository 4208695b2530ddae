// SPDX-License-Identifier: Apache-2.0
// The state of a mailbox, on one screen: its verdict, counts, charts, consumers, readers, settings and copies.
import { Action } from './action.js';
import { Charts, ratesChart } from './chart.js';
import { since } from './feed.js';
import { valueText } from './fields.js';
import { brief, count, plural, Name, reason, size, status, Text, tone } from './format.js';
import { html } from './html.js';
import { filledAside, SetAside } from './mailbox_actions.js';
import { link } from './place.js';
import { Warnings } from './price.js';
import { post } from './request.js';
import { Section } from './section.js';
import { settingNote } from './setting_fields.js';
import { Pairs, Table } from './table.js';

export const rightsOn = (subscription, may) => may.subscriptions?.[subscription] ?? may;

const sum = (items, field) => items.reduce((total, item) => total + (item[field] ?? 0), 0);
const answers = partition => partition.state === 'ok' && !partition.no_reply;
const earliest = times => times.filter(Boolean).sort()[0];

// ---- why messages are not delivered ----

const warns = finding => ['exhausted', 'emptied', 'key-stalled', 'aside', 'hung-consumer', 'failing-consumer', 'long-job'].includes(finding.code);

const ToAside = ({ aside }) => aside && html`<div class="remedy"><a href=${link({ mailbox: aside })}>Show and redrive the failed messages</a></div>`;

const repeats = (finding, verdict) => finding.text === verdict.summary && (!finding.subscription || finding.subscription === verdict.subscription);

const Subscription = ({ name }) => name && html`<span class="quiet">Subscription ${name}: </span>`;

// The node decides the state and the advice. The findings add details. several: the mailbox has more than one subscription.
const Explanation = ({ explanation: { verdict, findings }, mailbox, several, may }) => html`<div class=${`finding card ${
    findings.some(warns) ? 'warn' : tone(verdict)}`}>
    <p><b>${status(verdict)}${several && verdict.subscription && ` (subscription ${verdict.subscription})`}:</b> <${Text} text=${verdict.summary} /></p>
    ${verdict.advice && html`<p class="advice"><${Text} text=${verdict.advice} /></p>`}
    ${verdict.place && html`<div class="remedy">
        ${may.consume && html`<a href=${link({ mailbox, subscription: verdict.subscription, message: verdict.place })}>Show the message</a>`}
        ${may.set_aside && html`<${SetAside} key=${verdict.place} mailbox=${mailbox} subscription=${verdict.subscription} place=${verdict.place} />`}</div>`}
    <ul>${findings.filter(f => !repeats(f, verdict)).map(f => html`<li><${Subscription} name=${several && f.subscription} /><${Text} text=${f.text} />${
        f.advice && f.advice !== verdict.advice && html`<p class="advice"><${Text} text=${f.advice} /></p>`}</li>`)}</ul>
    <${ToAside} aside=${filledAside(mailbox, findings)} />
</div>`;

function chartsFor(mailbox, onlyReaders) {
    const backlog = onlyReaders ? [] : [['Waiting', '--blue', 'ready'], ['Unacked', '--amber', 'unacked']];
    const lag = retains(mailbox) ? [['Lag of readers', '--green', 'reader_lag']] : [];
    return [ratesChart, ['Messages', brief, [...backlog, ...lag]]];
}

// ---- subscriptions: the sums over the partitions ----

const counters = [['ready', 'Waiting'], ['runnable', 'Runnable'], ['leased', 'Unacked'], ['delayed', 'Delayed'], ['dying', 'Moving to dead letters'],
    ['acked', 'Acknowledged'], ['dead', 'Dead letters'], ['expired', 'Expired'], ['dropped', 'Dropped'], ['purged', 'Purged']];
const always = new Set(['ready', 'leased', 'acked']);

function mergeConsumers(all) {
    const merged = new Map();
    for (const c of all) {
        const m = merged.get(c.id);
        merged.set(c.id, m ? { ...m, credit: Math.max(m.credit, c.credit), leased: m.leased + c.leased, hung: m.hung || c.hung,
            failures: Math.max(m.failures, c.failures), delivered: m.delivered + c.delivered, holds_since: earliest([m.holds_since, c.holds_since]) } : c);
    }
    return [...merged.values()];
}

export function subscriptionsOf(mailbox) {
    const all = mailbox.partitions.flatMap(p => p.subscriptions);
    return [...new Set(all.map(s => s.name))].map(name => {
        const parts = all.filter(s => s.name === name);
        const sums = counters.map(([field]) => [field, sum(parts, field)]);
        return { name, ...Object.fromEntries(sums), paused: parts.some(s => s.paused),
            replaying: sum(parts, 'replaying'), replaySize: sum(parts, 'replay_size'),
            oldest: earliest(parts.map(s => s.oldest)), consumers: mergeConsumers(parts.flatMap(s => s.consumers)) };
    });
}

const consumerColumns = [
    ['Consumer', c => html`<${Name} text=${c.client || c.id.slice(0, 8)} />${c.hung && ' (hung)'}${c.failures > 0 && ' (failing)'}${
        c.subscription && html` <span class="quiet">of ${c.subscription}</span>`}`, 'name'],
    ['Host', c => c.host, 'name'],
    ['User', c => c.user, 'name'],
    ['Credit', c => count(c.credit), 'number'],
    ['Unacked', c => count(c.leased), 'number'],
    ['Oldest', c => since(c.holds_since), 'number'],
    ['Delivered', c => count(c.delivered), 'number'],
];

// Unless keys hold messages back, all waiting ones are runnable.
const countersIn = subscriptions => counters.filter(([field]) => always.has(field)
    || sum(subscriptions, field) !== (field === 'runnable' ? sum(subscriptions, 'ready') : 0));

const keyColumns = [
    ['Key', k => (k.key ? html`<${Name} text=${k.key} />`
        : html`<span class="quiet">${k.key === '' ? 'none' : `of message ${k.partition}/${k.offset}`}</span>`), 'name'],
    ['Subscription', k => k.subscription, 'name'],
    ['Waiting', k => count(k.waiting), 'number'],
    ['Under way', k => html`${count(k.under_way)} ${k.stalled && html`<span class="state warn">Retrying</span>`}`, 'number'],
];

const subscriptionColumns = (subscriptions, path, may) => [
    ['Subscription', s => html`${s.name} ${s.paused && html`<span class="state">Paused</span>`}${
        s.replaying > 0 && html`<div class="quiet">Replay: ${brief(s.replaying)} of ${brief(s.replaySize)} left</div>`}`, 'name'],
    ...countersIn(subscriptions).map(([field, label]) => [label, s => brief(s[field]), 'number']),
    ['Oldest', s => since(s.oldest), 'number'],
    ['', s => rightsOn(s.name, may).manage && html`<${Action} label=${s.paused ? 'Resume' : 'Pause'}
        run=${() => post(`${path}/${s.paused ? 'resume' : 'pause'}`, { subscription: s.name })} />`, 'number'],
];

// ---- readers ----

const readersOf = mailbox => (mailbox?.partitions ?? []).flatMap(p => (p.reader_list ?? [])
    .map(reader => ({ ...reader, offset: mailbox.partitions.length > 1 ? `${p.partition}/${reader.offset}` : count(reader.offset) })));

const readerColumns = [
    ['Reader', r => r.client || r.id.slice(0, 8), 'name'],
    ['Host', r => r.host, 'name'],
    ['User', r => r.user, 'name'],
    ['Offset', r => r.offset, 'number'],
    ['Lag', r => count(r.lag), 'number'],
    ['Skipped', r => html`<span class=${r.skipped ? 'state warn' : ''} title="Removed by retention before they were read">${count(r.skipped)}</span>`, 'number'],
    ['Delivered', r => count(r.delivered), 'number'],
];

// ---- counts ----

const NO_LEADER = 'Unknown, because no leader answers.';

const number = n => html`<span title=${count(n)}>${brief(n)}</span>`;

const streamCounts = ([p]) => [['Retained', number(p.retained + p.messages)], ['On disk', size(p.disk_bytes)], ['Readers', number(p.readers)],
    ['First offset', count(p.first_offset)], ['Next offset', count(p.next_offset)], ['Skipped', number(p.skipped)]];

const queueCounts = (partitions, subscriptions) => [
    ...countersIn(subscriptions).map(([field, label]) => [label, number(sum(subscriptions, field))]),
    ['Consumers', number(subscriptions.flatMap(s => s.consumers).length)],
    ['Size', size(sum(partitions, 'bytes'))],
];

function Counts({ mailbox: { partitions, stream }, subscriptions }) {
    const silent = partitions.filter(p => !answers(p)).length, scheduled = sum(partitions, 'scheduled');
    if (silent === partitions.length)
        return html`<p class="empty">${NO_LEADER}</p>`;
    const pairs = stream ? streamCounts(partitions) : queueCounts(partitions, subscriptions);
    return html`<div class="card counters"><${Pairs} pairs=${scheduled ? [...pairs, ['Scheduled', number(scheduled)]] : pairs} />
        ${silent > 0 && html`<p class="failed">The counts of ${plural(silent, 'partition')} are missing.</p>`}</div>`;
}

// ---- partitions ----

function copyText(copy) {
    if (copy.state !== 'follower' && copy.state !== 'learner')
        return copy.state;
    const lag = copy.lag == null ? 'unknown' : copy.lag === 0 ? '' : `${plural(copy.lag, 'entry', 'entries')} behind`;
    return copy.state === 'learner' ? `being built, ${lag || 'up to date'}` : lag;
}

const Copy = ({ copy }) => html`
    <li class=${copy.state === 'unreachable' || copy.state === 'damaged' ? 'bad' : copy.lag ? 'warn' : 'ok'}><b>${copy.node}</b> ${copyText(copy)}</li>`;

const partitionColumns = [
    ['Partition', p => p.partition],
    ['Copies', p => html`<ul class="copies">
        ${(p.state !== 'ok' || p.reason) && html`<li class="state warn">${reason(p.state === 'ok' ? p.reason : p.state)}</li>`}
        ${p.copies.map(c => html`<${Copy} key=${c.node} copy=${c} />`)}
        ${p.standby && html`<${Copy} copy=${{ ...p.standby, node: `${p.standby.node} (standby)` }} />`}</ul>`, 'wraps'],
    ['Messages', p => (answers(p) ? brief(p.messages + p.retained) : '–'), 'number'],
];

const historyColumns = [
    ['Partition', p => p.partition],
    ['Retained', p => brief(p.retained), 'number'],
    ['On disk', p => size(p.disk_bytes), 'number'],
    ['First offset', p => p.first_offset, 'number'],
    ['Next offset', p => p.next_offset, 'number'],
    ['Readers', p => brief(p.readers), 'number'],
];
export const retains = mailbox => Boolean(mailbox?.stream || mailbox?.retain_ms || mailbox?.retain_bytes);

// The counts of a stream have its one partition's figures already.
export const History = ({ feed }) => retains(feed.value) && !feed.value.stream && html`<${Section} title="History" feed=${feed}
    body=${() => html`<${Table} caption="History" columns=${historyColumns} rows=${feed.value.partitions.filter(answers)} empty=${NO_LEADER} />`} />`;

// ---- settings ----

function Settings({ mailbox, settings: { in_force: inForce, origins, warnings } }) {
    const pairs = Object.entries(inForce).filter(([, text]) => text).map(([name, text]) => {
        const notes = [origins[name], settingNote(mailbox, name)].filter(Boolean).join('; ');
        return [name, html`<${Text} text=${text} />${notes && html` <span class="quiet">(<${Text} text=${notes} />)</span>`}`];
    });
    const declared = Object.entries(mailbox?.arguments ?? {}).map(([name, value]) => `${name}=${valueText(value)}`).join(', ');
    return html`<div class="card settings"><${Warnings} texts=${warnings} /><${Pairs} pairs=${declared ? [...pairs, ['arguments', declared]] : pairs} /></div>`;
}

// ---- the screen ----

// name: the stored one. may: the reply of api/v1/rights.
export function State({ feeds: { mailbox: feed, explain, chart, settings }, name, may }) {
    const mailbox = feed.value, subscriptions = mailbox ? subscriptionsOf(mailbox) : [];
    const consumers = subscriptions.flatMap(s => s.consumers.map(c => ({ ...c, subscription: subscriptions.length > 1 && s.name })));
    const onlyReaders = mailbox?.stream && !subscriptions.length;
    const list = (title, columns, rows, empty, id) => html`<${Section} key=${title} title=${title} feed=${feed}
        aside=${rows.length > 1 && html`<span class="state">${count(rows.length)}</span>`} body=${() => html`
        <${Table} caption=${title} columns=${columns} rows=${rows} id=${id} empty=${mailbox.partitions.some(answers) ? empty : NO_LEADER} />`} />`;
    return html`<div class="untitled verdict"><${Section} title="Delivery" feed=${explain}
        body=${() => html`<${Explanation} explanation=${explain.value} mailbox=${name} several=${subscriptions.length > 1}
            may=${rightsOn(explain.value.verdict.subscription, may)} />`} /></div>
    <div class="screen">
        <div class="untitled figures">
            <${Section} title=${mailbox?.stream ? 'Stream' : 'Counts'} feed=${feed} body=${() => html`<${Counts} mailbox=${mailbox} subscriptions=${subscriptions} />`} />
            <${Section} title="Last 15 minutes" feed=${chart}
                body=${() => html`<${Charts} key=${`${onlyReaders} ${retains(mailbox)}`} charts=${chartsFor(mailbox, onlyReaders)}
                    history=${chart.value} />`} />
        </div>
        <div class="stack">
            ${(mailbox?.stream || readersOf(mailbox).length > 0) && list('Readers', readerColumns, readersOf(mailbox), 'No reader is connected.')}
            ${!onlyReaders && list('Subscriptions', subscriptionColumns(subscriptions, feed.path, may), subscriptions, 'There is no subscription.', s => s.name)}
            ${mailbox?.longest_keys?.length > 0 && list('Longest lines', keyColumns, mailbox.longest_keys)}
            ${subscriptions.length > 0 && list('Consumers', consumerColumns, consumers, 'No consumer is connected.')}
        </div>
        <div class="stack">
            <${Section} title="Settings" feed=${settings} aside=${may.manage && html`<a href=${link({ mailbox: name, edit: 1 })}>Change settings</a>`}
                body=${() => html`<${Settings} mailbox=${mailbox} settings=${settings.value} />`} />
            ${list('Partitions', partitionColumns, mailbox?.partitions.toSorted((a, b) => answers(a) - answers(b)) ?? [])}
        </div>
    </div>`;
}
