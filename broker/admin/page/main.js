// SPDX-License-Identifier: Apache-2.0
// Asks the node in rounds, and draws the page after each reply and once a second.
import { Action } from './action.js';
import { connected, Feed, repliedAt } from './feed.js';
import { clock, duration, Name, nameText, Text, withLocalTimes } from './format.js';
import { health } from './health.js';
import { html, render } from './html.js';
import { mailboxesPath } from './mailbox_list.js';
import { lists, pageAt } from './pages.js';
import { go, link, place } from './place.js';
import { address, isAlive, logOut } from './request.js';

const ROUND_MS = 2000, TICK_MS = 1000;

const feeds = {
    user: new Feed('api/v1/user', 1000),
    node: new Feed('api/v1/node', 1000),
    cluster: new Feed('api/v1/cluster', 1000),
    vhosts: new Feed('api/v1/vhosts', 15000),
    creates: new Feed('api/v1/rights', 15000),
    settingsTable: new Feed('api/v1/settings', 600000),
};
const frame = ['mailboxes', 'node', 'cluster', 'vhosts', 'creates', 'settingsTable']; // the feeds of all pages

// What the user may not see is not asked for: each refusal would be an event. Only a user with a name has logged in.
const needs = { node: 'observe', cluster: 'observe', history: 'observe', events: 'sees_all', creates: 'name', rights: 'name',
    settingsTable: 'name' };
const has = right => !right || feeds.user.value?.[right];
const permitted = name => has(needs[name]);

let at = place(); // what is shown; the address changes a moment before
let abort = new AbortController();
let wake = () => {};
let awaitsLogin = false; // the node replies, but not to a request with the login
let leaving = false, left = false; // a request after the logout would make the browser ask for a login

// ---- what is asked ----

// stays: the old value is shown until the new one is there.
function point(name, path, every, stays) {
    const old = feeds[name];
    if (old?.path !== path)
        feeds[name] = Object.assign(new Feed(path, every), stays && old && { value: old.value, at: old.at });
}

// Returns the names of the page's own feeds.
function follow() {
    const page = pageAt(at), own = Object.entries(page.feeds(at, feeds));
    point('mailboxes', mailboxesPath(page.listsMailboxes ? at : { vhost: at.vhost, limit: 1 }), 0, true);
    for (const [name, wanted] of own)
        if (wanted)
            point(name, ...wanted);
        else
            delete feeds[name];
    return own.map(([name]) => name);
}

async function ask(names, signal) {
    for (const name of names) {
        if (signal.aborted || feeds.user.error)
            return;
        if (!permitted(name) || !feeds[name]?.due)
            continue;
        await feeds[name].fetch(signal);
        follow();
        draw();
    }
}

// These feeds say what is wrong, so they do not wait for the others, which then run into their deadlines.
const VERDICTS = ['cluster', 'node', 'explain'];

// The reply also shows that the node is there. Without one, no value is current.
async function askUser() {
    const { user } = feeds, release = user.value?.version;
    await user.fetch(abort.signal);
    if (release && user.value && user.value.version !== release)
        location.reload(); // the node was upgraded, and this page with it
    awaitsLogin = user.error?.code === 'offline' && await isAlive();
    for (const feed of user.error ? Object.values(feeds) : [])
        feed.error = user.error;
}

let askingUser = null;
const checkUser = () => (askingUser ??= askUser().finally(() => { askingUser = null; }));

// A round can wait long for its feeds, and the headline must not wait with it.
function tick() {
    if (!leaving && feeds.user.due && Date.now() - feeds.user.asked > ROUND_MS + TICK_MS)
        checkUser();
    draw();
}

async function round() {
    const { signal } = abort, { user } = feeds;
    if (user.due)
        await checkUser();
    if (user.error)
        return;
    if (user.value && !has(pageAt(at).needs))
        go({});
    const own = follow();
    const fresh = own.filter(name => pageAt(at) !== lists[0] && !feeds[name]?.asked);
    const wanted = new Set([...fresh, ...frame, ...own]);
    const verdicts = VERDICTS.filter(name => wanted.delete(name)), first = ask(verdicts, signal);
    const others = ask(wanted, signal).then(() => 'done');
    await first;
    while (!await Promise.race([others, new Promise(resolve => setTimeout(resolve, ROUND_MS))]))
        await ask(verdicts, signal);
}

async function run() {
    for (;;) {
        if (!leaving)
            await round();
        draw();
        if (!abort.signal.aborted)
            await new Promise(resolve => { wake = resolve; setTimeout(resolve, ROUND_MS); });
        abort = new AbortController();
    }
}

const identity = to => JSON.stringify([to.page, pageAt(to).subject, to[pageAt(to).subject], to.in, to.operator, to.escaped]);

function askAgain(names) {
    for (const name of names)
        if (feeds[name])
            feeds[name].asked = 0;
}

function moved() {
    const main = document.querySelector('main'), elsewhere = identity(place()) !== identity(at);
    if (elsewhere && main?.contains(document.activeElement))
        main.focus(); // the focused element goes with its page
    if (elsewhere)
        scrollTo(0, 0);
    at = place();
    const own = follow();
    if (elsewhere)
        askAgain([...own, 'vhosts', 'creates']);
    abort.abort();
    wake();
    draw();
}

// ---- the frame of all pages ----

async function leaveSession() {
    leaving = true;
    abort.abort();
    await logOut().catch(error => {
        leaving = false;
        throw error;
    });
    left = true;
    document.title = 'Logged out';
}

const Farewell = () => html`<h1>You have logged out</h1><p><a href=${address('./')}>Log in again</a></p>`;

function lastWords() {
    const last = repliedAt();
    return last ? `Last reply ${duration((Date.now() - last) / 1000)} ago, at ${clock(last)}. All values below are old. Trying again.`
        : 'Trying again.';
}

// The node is there, but does not say who the user is.
function refusal({ code, text }) {
    if (code === 'LOGIN')
        return { level: 'bad', text: 'The node has not accepted your login.', more: 'If it has changed, reload the page to log in again.' };
    if (code === 'DENIED')
        return { level: 'bad', text: 'The node does not admit you.', more: text };
    return { level: 'bad', text: 'The cluster is unavailable through this node.', more: text };
}

function summary() {
    const { user, node, cluster, mailboxes } = feeds;
    const name = node.value ? `node ${node.value.node}` : 'the node';
    const first = permitted('cluster') ? cluster : mailboxes;
    if (!user.error && !first.value && !first.error)
        return { level: 'unknown', text: 'Connecting.' };
    if (user.error && user.error.code !== 'offline')
        return refusal(user.error);
    if (user.error && awaitsLogin)
        return refusal({ code: 'LOGIN' });
    if (user.error || !connected())
        return { level: 'bad', text: `No connection to ${name}.`, more: lastWords() };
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
    const list = pageAt(at).page ?? 'mailboxes';
    const others = feeds[list]?.value?.[list];
    const names = [...new Set([...feeds.vhosts.value?.vhosts ?? [], ...(others ?? []).map(x => x.vhost), at.vhost].filter(Boolean))];
    return (at.vhost || names.length > 1) && html`
        <select aria-label="Virtual host" value=${at.vhost ?? ''} onChange=${e => go({ ...!pageAt(at).subject && at, vhost: e.target.value || undefined, limit: undefined })}>
            <option value="">All virtual hosts</option>
            ${names.map(name => html`<option key=${name} value=${name}>${nameText(name)}</option>`)}
        </select>`;
}

const Page = () => {
    const { level, text, more, notes = [] } = summary();
    const page = pageAt(at);
    const cluster = feeds.cluster.value?.cluster, user = feeds.user.value?.name;
    document.title = `${level === 'ok' ? '' : '! '}${text} ${cluster ?? 'mailroom'}`;
    return html`
        <a class="skip" href="#main" onClick=${e => { e.preventDefault(); document.querySelector('main').focus(); }}>Skip to content</a>
        <header class="bar">
            <div class="brand"><img src=${address('icon.svg')} alt="" /><b>mailroom</b>${cluster && html`<span title="Cluster">${cluster}</span>`}</div>
            <nav>${lists.filter(p => has(p.needs)).map(p => html`
                <a href=${link({ page: p.page })} aria-current=${p.page === (page.under ?? page.page) ? 'page' : undefined}>${p.label}</a>`)}</nav>
            ${user && html`<div class="login"><span title="User"><${Name} text=${user} /></span><${Action} label="Log out" run=${leaveSession} /></div>`}
        </header>
        <div class=${`health ${level} ${page === lists[0] ? 'large' : ''}`}>
            <p class="sentence" role="status"><i class="light" aria-hidden="true"></i><span>${
                text.split(/(?<=\.) /).map(part => html`<span>${part}</span> `)}</span></p>
            ${more && html`<p class="details"><${Text} text=${more} /></p>`}
            <${VirtualHosts} />
            ${notes.map(note => html`<p class="details warning"><${Text} text=${withLocalTimes(note)} /></p>`)}
        </div>
        <main tabindex="-1">${has(page.needs) && html`<${page.Shown} key=${identity(at)} feeds=${feeds} place=${at} />`}</main>`;
};

// What could not be drawn would look current for ever.
function fail({ error, reason }) {
    if (!error && !reason)
        return; // a notice of the browser, not an exception
    document.body.textContent = `The dashboard has failed and reloads in 10 seconds: ${error ?? reason}`;
    setTimeout(() => location.reload(), 10000);
}

const draw = () => render(html`<${left ? Farewell : Page} />`, document.getElementById('page'));

addEventListener('error', fail);
addEventListener('unhandledrejection', fail);
addEventListener('hashchange', moved);
addEventListener('changed', () => {
    askAgain([...follow(), ...frame]);
    moved();
});
// The user may have changed rights in another window.
addEventListener('focus', () => askAgain(Object.keys(feeds).filter(name => feeds[name].error)));
addEventListener('keydown', event => {
    const search = document.getElementById('search');
    if (event.key === '/' && search && !event.target.matches('input, select, textarea') && !event.ctrlKey && !event.metaKey) {
        event.preventDefault();
        search.focus();
    }
});
setInterval(tick, TICK_MS);
follow();
run();
