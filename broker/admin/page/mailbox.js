// SPDX-License-Identifier: Apache-2.0
// The page of one mailbox: why messages are not delivered, its charts, consumers, messages, bindings, settings and copies.
import { Action, post } from './action.js';
import { Charts, ratesChart } from './chart.js';
import { Bindings } from './exchanges.js';
import { since } from './feed.js';
import { brief, count, Host, Name, plural, printable, queueText, reason, size, Text, tone } from './format.js';
import { html } from './html.js';
import { Messages } from './messages.js';
import { Section } from './section.js';
import { Pairs, Table } from './table.js';

const earliest = times => times.filter(Boolean).sort()[0];

// ---- why messages are not delivered ----

// The node decides the state and the advice. The findings add details.
const Explanation = ({ explanation: { verdict, findings } }) => html`<div class=${`finding card ${tone(verdict)}`}>
    <p><b>${reason(verdict.state)}:</b> <${Text} text=${verdict.summary} /></p>
    ${verdict.advice && html`<p class="advice"><${Text} text=${verdict.advice} /></p>`}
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
        merged.set(c.id, m ? { ...m, credit: Math.max(m.credit, c.credit), leased: m.leased + c.leased,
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
    ['Consumer', c => c.client || c.id.slice(0, 8), 'name'],
    ['Host', c => c.host],
    ['User', c => c.user, 'name'],
    ['Credit', c => count(c.credit), 'number'],
    ['Unacked', c => count(c.leased), 'number'],
    ['Holds the oldest for', c => since(c.holds_since), 'number'],
    ['Delivered', c => count(c.delivered), 'number'],
];

// path: of the mailbox, if the user can change things
const Subscription = ({ subscription: s, path }) => html`
    <article class="card">
        <header>
            <h3>${s.name} ${s.paused && html`<span class="state">Paused</span>`}</h3>
            ${path && html`<${Action} label=${s.paused ? 'Resume' : 'Pause'} path=${`${path}/${s.paused ? 'resume' : 'pause'}`}
                input=${() => ({ subscription: s.name })} />`}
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
    ['Copies', p => html`<ul class="copies">${p.copies.map(c => html`<${Copy} key=${c.node} copy=${c} />`)}</ul>`, 'wraps'],
    ['Scheduled', p => brief(p.scheduled), 'number'],
    ['Messages', p => brief(p.messages), 'number'],
    ['Size', p => size(p.bytes), 'number'],
];

// The subscription whose messages are shown; undefined: the scheduled ones. mailbox: null until it has arrived.
export function shownSubscription(place, mailbox) {
    if (place.scheduled)
        return undefined;
    const names = mailbox ? subscriptionsOf(mailbox).map(s => s.name) : [];
    return place.subscription ?? (names.length === 0 || names.includes('default') ? 'default' : names[0]);
}

// ---- settings ----

function settingText(field, value) {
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

// ---- changes ----

const headersOf = text => text.split(/\r?\n/).filter(line => line.trim()).map(line => {
    const at = line.indexOf('=');
    if (at < 1)
        throw new Error(`Header "${line}": expected NAME=VALUE`);
    return { name: line.slice(0, at).trim(), value: line.slice(at + 1).trim() };
});

// The origins that the user agrees to trust, after reading them.
async function trustedOrigins(path) {
    const { origins } = await post(`${path}/origins`, {});
    const lines = origins.map(o => `${queueText(o.mailbox, o)}: ${plural(o.messages, 'message')}`);
    if (origins.length && !window.confirm(`Publishers may have forged these targets. Move anyway?\n${lines.join('\n')}`))
        throw new Error('Nothing was moved.');
    return origins.map(o => o.mailbox);
}

const Actions = ({ path, mailbox }) => html`<div class="actions">
    <${Action} label="Publish" path=${`${path}/publish`} done=${() => 'Published.'}
        input=${({ body, key, headers }) => ({ body, key, headers: headersOf(headers) })}>
        <label>Body<textarea name="body" rows="2" /></label>
        <label>Key<input name="key" /></label>
        <label>Headers<textarea name="headers" rows="2" placeholder="NAME=VALUE, one in each line" /></label>
    <//>
    <${Action} label="Redrive" path=${`${path}/redrive`} done=${({ moved }) => `Moved ${plural(moved, 'message')}.`}
        input=${async ({ to, most, unverified }) => ({ to: to.trim() || undefined, count: Number(most) || undefined,
            vhost: mailbox.vhost === '/' || to.trim().startsWith('vh.') ? undefined : mailbox.vhost,
            trust: unverified && !to.trim() ? await trustedOrigins(path) : undefined })}>
        <p>Move the waiting messages to another mailbox.</p>
        <label>Target<input name="to" placeholder="where each one died" /></label>
        <label>At most<input name="most" type="number" min="1" max="100000" placeholder="100000" /></label>
        <label>Unverified origins<select name="unverified">
            <option value="">stay here</option><option value="ask">list them, then move</option></select></label>
    <//>
    <${Action} label="Purge" path=${`${path}/purge`} done=${() => 'Purged.'}
        question=${`Delete all unsettled messages of ${queueText(mailbox.name, mailbox)}? This cannot be undone.`}>
        <p>Delete all unsettled messages, also scheduled ones and those being processed.</p>
    <//>
</div>`;

// ---- the page ----

export const Mailbox = ({ feeds, place }) => {
    const gone = { NOT_FOUND: 'There is no mailbox with this name (any more).', DENIED: 'You may not see this mailbox.' }[feeds.mailbox.error?.code];
    const subscriptions = feeds.mailbox.value ? subscriptionsOf(feeds.mailbox.value) : [];
    const path = feeds.user.value?.name && feeds.mailbox.path;
    const { queue = place.mailbox, vhost } = feeds.mailbox.value ?? {};
    return html`
        <h1 class="name"><${Name} text=${queue} /><${Host} vhost=${vhost} />${
            queue !== place.mailbox && html` <span class="quiet">(mailbox ${printable(place.mailbox)})</span>`}</h1>
        ${gone ? html`<p class="finding card warn">${gone}</p>` : html`
            <${Section} title="Delivery" feed=${feeds.explain} body=${() => html`<${Explanation} explanation=${feeds.explain.value} />`} />
            <${Section} title="Last 15 minutes" feed=${feeds.chart}
                body=${() => html`<${Charts} charts=${charts} history=${feeds.chart.value} />`} />
            <${Section} title="Subscriptions" feed=${feeds.mailbox} body=${() => subscriptions.length === 0
                ? html`<p class="empty">There is no subscription, or no leader that could list them.</p>`
                : subscriptions.map(s => html`<${Subscription} key=${s.name} subscription=${s} path=${path} />`)} />
            <${Messages} feed=${feeds.messages} place=${place} subscriptions=${subscriptions}
                subscription=${shownSubscription(place, feeds.mailbox.value)} />
            <${Bindings} feed=${feeds.bindings} />
            <${Section} title="Settings" feed=${feeds.mailbox}
                body=${() => html`<div class="card settings"><${Pairs} pairs=${settingsOf(feeds.mailbox.value)} /></div>`} />
            <${Section} title="Actions" feed=${feeds.mailbox} body=${() => path ? html`<${Actions} path=${path} mailbox=${feeds.mailbox.value} />`
                : html`<p class="empty">Publishing, purging, redriving and pausing here need a login, and so a cluster with TLS.</p>`} />
            <${Section} title="Partitions" feed=${feeds.mailbox}
                body=${() => html`<${Table} caption="Partitions" columns=${partitionColumns} rows=${feeds.mailbox.value.partitions} />`} />`}`;
};
