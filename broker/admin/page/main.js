// SPDX-License-Identifier: Apache-2.0
// Asks the node in rounds, one request after the other, and draws the page after each reply and once a second.
import { Connections } from './connections.js';
import { Exchanges, exchangesPath } from './exchanges.js';
import { connected, Feed, repliedAt } from './feed.js';
import { clock, duration, Name, printable, Text } from './format.js';
import { health } from './health.js';
import { html, render } from './html.js';
import { Mailbox, shownSubscription } from './mailbox.js';
import { pagePath } from './messages.js';
import { mailboxesPath, Overview } from './overview.js';
import { go, link, place } from './place.js';

const ROUND_MS = 2000;

// By the `page` in the address: the title, the component, and its own feeds.
const pages = new Map([
    [undefined, ['Overview', Overview, ['history', 'events']]],
    ['exchanges', ['Exchanges', Exchanges, ['exchanges']]],
    ['connections', ['Connections', Connections, ['connections']]],
]);
const pageAt = ({ mailbox, page }) => (mailbox ? [mailbox, Mailbox, ['mailbox', 'chart', 'messages', 'bindings', 'explain']]
    : pages.get(page) ?? pages.get(undefined));

const feeds = {
    user: new Feed('api/v1/user', 1000),
    node: new Feed('api/v1/node', 1000),
    cluster: new Feed('api/v1/cluster', 1000),
    vhosts: new Feed('api/v1/vhosts', 15000),
    events: new Feed('api/v1/events?limit=100', 5000),
    history: new Feed('api/v1/history', 5000),
    connections: new Feed('api/v1/connections', 4000),
};

// What the user may not see is not asked for: each refusal would be an event.
const needs = { node: 'observe', cluster: 'observe', history: 'observe', connections: 'observe', events: 'sees_all' };
const permitted = name => !needs[name] || feeds.user.value?.[needs[name]];

let at = place(); // what is shown; the address changes a moment before
let abort = new AbortController();
let wake = () => {};

// ---- what is asked ----

// stays: the old value is shown until the new one is there.
function point(name, path, every, stays) {
    const old = feeds[name];
    if (old?.path !== path)
        feeds[name] = Object.assign(new Feed(path, every), stays && old && { value: old.value, at: old.at });
}

function follow() {
    const { mailbox, page, vhost, search } = at;
    point('mailboxes', mailboxesPath(mailbox || page ? { vhost, limit: 1 } : at), 0, true);
    point('exchanges', exchangesPath({ vhost, search }), 4000, true);
    if (!mailbox)
        return;
    const own = `api/v1/mailboxes/${encodeURIComponent(mailbox)}`, same = feeds.mailbox?.path === own;
    point('mailbox', own);
    point('explain', `${own}/explain`, 4000);
    point('chart', `${own}/history`, 5000);
    point('bindings', exchangesPath({ mailbox }), 15000);
    point('messages', pagePath(at, shownSubscription(at, feeds.mailbox.value)), 4000, same && at.from);
}

async function round() {
    const { signal } = abort, { user } = feeds;
    const release = user.value?.version;
    if (user.due)
        await user.fetch(signal);
    if (user.error) {
        for (const feed of Object.values(feeds))
            feed.error = user.error;
        return;
    }
    if (user.value && !permitted(at.page))
        go({});
    if (release && user.value.version !== release)
        location.reload(); // the node was upgraded, and this page with it
    const own = pageAt(at)[2], frame = ['mailboxes', 'node', 'cluster', 'vhosts'];
    const fresh = own.filter(name => (at.mailbox || at.page) && name !== 'explain' && !feeds[name].asked);
    for (const name of new Set([...fresh, ...frame, ...own])) {
        if (signal.aborted)
            return;
        if (!permitted(name) || !feeds[name].due)
            continue;
        await feeds[name].fetch(signal);
        follow();
        draw();
    }
}

async function run() {
    for (;;) {
        await round();
        draw();
        if (!abort.signal.aborted)
            await new Promise(resolve => { wake = resolve; setTimeout(resolve, ROUND_MS); });
        abort = new AbortController();
    }
}

function moved() {
    at = place();
    follow();
    abort.abort();
    wake();
    draw();
}

// ---- the frame of all pages ----

function lastWords() {
    const last = repliedAt();
    return last ? `Last reply ${duration((Date.now() - last) / 1000)} ago, at ${clock(last)}. All values below are old. Trying again.`
        : 'Trying again.';
}

function summary() {
    const { user, node, cluster, mailboxes } = feeds;
    const name = node.value ? `node ${node.value.node}` : 'the node';
    const first = permitted('cluster') ? cluster : mailboxes;
    if (!user.error && !first.value && !first.error)
        return { level: 'unknown', text: 'Connecting.' };
    if (user.error?.code === 'offline' || !connected())
        return { level: 'bad', text: `No connection to ${name}.`, more: lastWords() };
    if (user.error)
        return { level: 'bad', text: 'The node does not admit you.', more: user.error.text };
    if (!permitted('cluster'))
        return health(null, mailboxes, at.vhost);
    if (cluster.old) {
        const late = (node.value?.processes ?? []).filter(p => p.state !== 'ready').map(p => `${p.role} is ${p.state}`);
        return { level: 'bad', text: 'The state of the cluster is unknown.',
            more: [name, ...late, cluster.error?.text].filter(Boolean).join(': ') };
    }
    return health(cluster.value, mailboxes, at.vhost);
}

// Also offers those of the shown list: they may be new, or have no mailbox.
function VirtualHosts() {
    const list = at.page && pages.has(at.page) ? at.page : 'mailboxes';
    const others = feeds[list].value?.[list];
    const names = [...new Set([...feeds.vhosts.value?.vhosts ?? [], ...(others ?? []).map(x => x.vhost), at.vhost].filter(Boolean))];
    return (at.vhost || names.length > 1) && html`
        <select aria-label="Virtual host" value=${at.vhost ?? ''} onChange=${e => go({ ...!at.mailbox && at, vhost: e.target.value || undefined, limit: undefined })}>
            <option value="">All virtual hosts</option>
            ${names.map(name => html`<option key=${name} value=${name}>${printable(name)}</option>`)}
        </select>`;
}

const Page = () => {
    const { level, text, more, notes = [] } = summary();
    const [title, Shown] = pageAt(at);
    const cluster = feeds.cluster.value?.cluster, user = feeds.user.value?.name;
    document.title = `${level === 'ok' ? '' : '! '}${text} ${cluster ?? 'mailroom'}`;
    return html`
        <a class="skip" href="#main" onClick=${e => { e.preventDefault(); document.querySelector('main').focus(); }}>Skip to content</a>
        <header class=${`health ${level}`}>
            <p class="cluster">${cluster ? `Cluster ${cluster}` : 'mailroom'}${user && html`<span>User <${Name} text=${user} /></span>`}</p>
            <p class="sentence" role="status"><i class="light" aria-hidden="true"></i><span>${
                text.split(/(?<=\.) /).map(part => html`<span>${part}</span> `)}</span></p>
            ${more && html`<p class="details"><${Text} text=${more} /></p>`}
            ${notes.map(note => html`<p class="details warning"><${Text} text=${note} /></p>`)}
        </header>
        <nav>${[...pages].filter(([page]) => permitted(page)).map(([page, [label, component]]) => html`
            <a href=${link({ page })} aria-current=${component === Shown ? 'page' : undefined}>${label}</a>`)}
            <${VirtualHosts} /></nav>
        <main tabindex="-1"><${Shown} key=${title} feeds=${feeds} place=${at} /></main>`;
};

// What could not be drawn would look current for ever.
function fail({ error, reason }) {
    if (!error && !reason)
        return; // a notice of the browser, not an exception
    document.body.textContent = `The dashboard has failed and reloads in 10 seconds: ${error ?? reason}`;
    setTimeout(() => location.reload(), 10000);
}

const draw = () => render(html`<${Page} />`, document.getElementById('page'));

addEventListener('error', fail);
addEventListener('unhandledrejection', fail);
addEventListener('hashchange', moved);
addEventListener('changed', () => {
    for (const name of pageAt(at)[2])
        feeds[name].asked = 0;
    moved();
});
addEventListener('keydown', event => {
    const search = document.getElementById('search');
    if (event.key === '/' && search && !event.target.matches('input, select, textarea') && !event.ctrlKey && !event.metaKey) {
        event.preventDefault();
        search.focus();
    }
});
setInterval(draw, 1000);
follow();
run();
