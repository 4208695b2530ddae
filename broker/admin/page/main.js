// SPDX-License-Identifier: Apache-2.0
// Asks the node in rounds, one request after the other, and draws the page after each reply and once a second.
import { Connections } from './connections.js';
import { Exchanges } from './exchanges.js';
import { connected, Feed, repliedAt } from './feed.js';
import { clock, duration } from './format.js';
import { health } from './health.js';
import { html, render } from './html.js';
import { Mailbox, shownSubscription } from './mailbox.js';
import { mailboxesPath, Overview } from './overview.js';
import { link, place } from './place.js';

const ROUND_MS = 2000;

// By the `page` in the address: the title, the component, and its own feeds.
const pages = new Map([
    [undefined, ['Overview', Overview, ['events', 'history']]],
    ['exchanges', ['Exchanges', Exchanges, ['exchanges']]],
    ['connections', ['Connections', Connections, ['connections']]],
]);
const pageAt = ({ mailbox, page }) => (mailbox ? [mailbox, Mailbox, ['mailbox', 'messages', 'rates', 'explain']]
    : pages.get(page) ?? pages.get(undefined));

const feeds = {
    node: new Feed('api/v1/node'),
    cluster: new Feed('api/v1/cluster'),
    mailboxes: new Feed(mailboxesPath(place())),
    events: new Feed('api/v1/events?limit=100', 5000),
    history: new Feed('api/v1/history', 5000),
    exchanges: new Feed('api/v1/exchanges', 4000),
    connections: new Feed('api/v1/connections', 4000),
};
let at = place(); // what is shown; the address changes a moment before
let abort = new AbortController();
let wake = () => {};

// ---- what is asked ----

// A list that was searched or sorted anew is the old one until the new one is there.
function follow() {
    const path = mailboxesPath(at);
    if (!at.mailbox && feeds.mailboxes.path !== path)
        feeds.mailboxes = Object.assign(new Feed(path), { value: feeds.mailboxes.value, at: feeds.mailboxes.at });
    const own = at.mailbox && `api/v1/mailboxes/${encodeURIComponent(at.mailbox)}`;
    if (own && feeds.mailbox?.path !== own)
        Object.assign(feeds, { mailbox: new Feed(own), explain: new Feed(`${own}/explain`, 4000),
            rates: new Feed(mailboxesPath({ search: at.mailbox, sort: 'name', limit: 1000 }), 4000) });
    const which = at.scheduled ? 'scheduled=1'
        : new URLSearchParams({ subscription: shownSubscription(at, feeds.mailbox?.value) });
    const messages = `${own}/messages?count=5&${which}`;
    if (own && feeds.messages?.path !== messages)
        feeds.messages = new Feed(messages, 4000);
}

async function round() {
    const { signal } = abort;
    const release = feeds.node.value?.version;
    const shown = ['cluster', 'mailboxes', ...pageAt(at)[2]];
    if (!await feeds.node.fetch(signal)) {
        for (const feed of Object.values(feeds).filter(Boolean))
            feed.error = feeds.node.error;
        return;
    }
    if (release && feeds.node.value.version !== release)
        location.reload(); // the node was upgraded, and this page with it
    for (const name of shown.filter(name => feeds[name].due)) {
        if (signal.aborted)
            return;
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
    const { node, cluster, mailboxes } = feeds;
    const name = node.value ? `node ${node.value.node}` : 'the node';
    if (!node.asked || (!node.error && !cluster.value && !cluster.error))
        return { level: 'unknown', text: 'Connecting.' };
    if (node.error?.code === 'offline' || !connected())
        return { level: 'bad', text: `No connection to ${name}.`, more: lastWords() };
    if (cluster.old) {
        const late = (node.value?.processes ?? []).filter(p => p.state !== 'ready').map(p => `${p.role} is ${p.state}`);
        return { level: 'bad', text: 'The state of the cluster is unknown.',
            more: [name, ...late, cluster.error?.text].filter(Boolean).join(': ') };
    }
    return health(cluster.value, mailboxes);
}

const Page = () => {
    const { level, text, more, notes = [] } = summary();
    const [title, Shown] = pageAt(at);
    const cluster = feeds.cluster.value?.cluster;
    document.title = `${level === 'ok' ? '' : '! '}${text} ${cluster ?? 'mailroom'}`;
    return html`
        <a class="skip" href="#main" onClick=${e => { e.preventDefault(); document.querySelector('main').focus(); }}>Skip to content</a>
        <header class=${`health ${level}`}>
            <p class="cluster">${cluster ? `Cluster ${cluster}` : 'mailroom'}</p>
            <p class="sentence" role="status"><i class="light" aria-hidden="true"></i><span>${text}</span></p>
            ${more && html`<p class="details">${more}</p>`}
            ${notes.map(note => html`<p class="details warning">${note}</p>`)}
        </header>
        <nav>${[...pages].map(([page, [label, component]]) => html`
            <a href=${link({ page })} aria-current=${component === Shown ? 'page' : undefined}>${label}</a>`)}</nav>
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
    if (event.key === '/' && search && !event.target.matches('input, select') && !event.ctrlKey && !event.metaKey) {
        event.preventDefault();
        search.focus();
    }
});
setInterval(draw, 1000);
follow();
run();
