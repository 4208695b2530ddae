// SPDX-License-Identifier: Apache-2.0
// The messages of a mailbox, page by page, and one of them whole. Looking at them changes nothing.
import { since } from './feed.js';
import { clock, count, moment, printable, size, Text } from './format.js';
import { Component, html } from './html.js';
import { SetAside } from './mailbox_actions.js';
import { go, link } from './place.js';
import { saveFile, send } from './request.js';
import { Section } from './section.js';
import { Pairs, Table } from './table.js';

const PAGE = 10, TEXT_MAX = 200;
const TEXT_BYTES = 65536, HEX_BYTES = 1024; // shown at first

// subscription: undefined for the scheduled ones
export function messagesPath(mailbox, subscription, more) {
    const which = subscription ? { subscription } : { scheduled: 1 };
    return `api/v1/mailboxes/${encodeURIComponent(mailbox)}/messages?${new URLSearchParams({ ...which, ...more })}`;
}

export const pagePath = ({ mailbox, from }, subscription) => messagesPath(mailbox, subscription, { count: PAGE, ...from && { from } });

const number = m => `${m.partition}/${m.offset ?? '–'}`;
const state = m => `${m.state}${m.attempt > 1 ? `, attempt ${m.attempt}` : ''}`;

const cause = d => `in ${d.declared ?? d.mailbox}: ${d.reason}${d.count > 1 ? `, ${d.count} times` : ''}`;
export const death = d => `${cause(d)}${d.time ? `, ${moment(d.time)}` : ''}`;

const attributes = m => [
    ...['key', 'key_base64', 'id', 'priority', 'due', 'ttl_ms'].filter(name => m[name]).map(name => [name, name === 'due' ? moment(m.due) : String(m[name])]),
    ...m.deaths.map(d => ['died', death(d)]),
];

// ---- one message ----

const bytesOf = m => (m.body === undefined ? Uint8Array.from(atob(m.body_base64), c => c.charCodeAt(0)) : new TextEncoder().encode(m.body));

// null: the bytes are not text. cut: they may end inside a character.
function textOf(bytes, cut) {
    try {
        return bytes.includes(0) ? null : new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes, { stream: cut });
    } catch {
        return null;
    }
}

function hexOf(bytes) {
    const hex = (n, digits) => n.toString(16).padStart(digits, '0');
    return Array.from({ length: Math.ceil(bytes.length / 16) }, (_, line) => {
        const part = [...bytes.subarray(line * 16, line * 16 + 16)];
        const letters = String.fromCharCode(...part.map(b => (b >= 32 && b < 127 ? b : 46)));
        return `${hex(line * 16, 8)}  ${part.map(b => hex(b, 2)).join(' ').padEnd(47)}  ${letters}`;
    }).join('\n');
}

// The headers that hold a whole AMQP head are for programs. That of 0-9-1 comes decoded, with its nested values.
function headersOf({ all_headers, amqp_0_9_1 }) {
    const plain = all_headers.filter(h => h.name !== 'amqp' && h.name !== 'amqp-0-9-1')
        .map(h => [h.name, h.value ?? `${h.value_base64} (base64)`]);
    const named = new Set(plain.map(([name]) => name));
    return [...plain, ...Object.entries(amqp_0_9_1?.headers ?? {}).filter(([name, value]) => typeof value === 'object' || !named.has(name))
        .map(([name, value]) => [name, typeof value === 'string' ? value : JSON.stringify(value)])];
}

const propertiesOf = m => [['state', state(m)], ['stored', moment(m.time)], ...attributes(m),
    ...Object.entries(m.amqp_0_9_1 ?? {}).filter(([name]) => name !== 'headers')
        .map(([name, value]) => [name.replace('_', ' '), String(value) || '(empty)'])];

// props: path(arguments), name (of the file), back (a link). It is fetched once, the body in pieces as needed.
class Whole extends Component {
    pieces = [];
    loaded = 0;

    async load(bytes) {
        let { message } = this.state;
        while (!message || this.loaded < Math.min(bytes, message.body_size)) {
            const { messages } = await send('GET', this.props.path({ body_from: this.loaded }));
            if (message && messages[0].time !== message.time)
                throw new Error('the message is not there any more');
            message ??= messages[0];
            this.pieces.push(bytesOf(messages[0]));
            this.loaded += this.pieces.at(-1).length;
        }
        return message;
    }

    async attempt(work) {
        this.setState({ busy: true, error: '' });
        await work().catch(error => this.setState({ error: `The message cannot be read: ${error.message}.` }));
        this.setState({ busy: false });
    }

    // factor: so many times the first part
    show = factor => this.attempt(async () => {
        const message = await this.load(TEXT_BYTES * factor);
        const bytes = new Uint8Array(await new Blob(this.pieces).slice(0, TEXT_BYTES * factor).arrayBuffer());
        const text = textOf(bytes, bytes.length < message.body_size);
        const shown = text === null ? bytes.subarray(0, HEX_BYTES * factor) : bytes;
        this.setState({ message, factor, at: this.state.at ?? Date.now(), binary: text === null, shown: shown.length,
            body: text === null ? hexOf(shown) : text.split(/([\t\n])/).map((part, i) => (i % 2 ? part : printable(part))).join('') });
    });

    download = () => this.attempt(async () => {
        await this.load(Infinity);
        saveFile(this.props.name, this.pieces);
    });

    componentDidMount() {
        this.card.scrollIntoView({ block: 'nearest' }); // the link may be a screen away
        this.card.focus({ preventScroll: true });
        this.show(1);
    }

    render({ back, children }, { message: m, at, body, binary, shown, factor, busy, error }) {
        return html`<article class="card message" tabindex="-1" ref=${element => { this.card = element; }}>
            <header><h3>Message ${m && html`${number(m)} <span class="quiet">as it was at ${clock(at)}</span>`}</h3>
                <a href=${back}>Back to the list</a></header>
            ${error && html`<p class="failed" role="alert"><${Text} text=${error} /></p>`}
            ${m && html`
                <div class="beside">
                    <div><h4>Properties</h4><${Pairs} pairs=${propertiesOf(m)} /></div>
                    <div><h4>Headers</h4><${Pairs} pairs=${headersOf(m)} /></div>
                </div>
                <h4>Body <span class="quiet">${shown < m.body_size && `the first ${count(shown)} of `}${count(m.body_size)} bytes${
                    binary && ', not text'}</span></h4>
                <pre tabindex="0" class=${binary ? 'hex' : ''}>${body}</pre>
                <div class="more">${shown < m.body_size && html`<button disabled=${busy} onClick=${() => this.show(factor * 4)}>Show more</button>`}
                    <button disabled=${busy} onClick=${this.download}>Download</button>${children}</div>`}
        </article>`;
    }
}

// ---- the list ----

const cut = text => ([...text].length > TEXT_MAX ? `${[...text].slice(0, TEXT_MAX).join('')}…` : text);

// A dead letter has many headers, and takes one line until it is opened.
function details(m) {
    const pairs = html`<${Pairs} pairs=${[...attributes(m), ...Object.entries(m.headers)].map(pair => pair.map(cut))} />`;
    return m.deaths.length ? html`<details><summary><${Text} text=${`Died ${cause(m.deaths[0])}`} /></summary>${pairs}</details>` : pairs;
}

export const beginning = m => html`<div class=${m.deaths.length ? 'line' : ''}><${Text} text=${cut(m.body ?? 'Not text')} /></div>`;

const columns = place => [
    ['Message', m => html`<a href=${link({ ...place, message: m.place })} title="Show the whole message">${number(m)}</a>`],
    ['State', state],
    ['Age', m => since(m.time), 'number'],
    ['Size', m => size(m.body_size), 'number'],
    ['Key and headers', details, 'name'],
    ['Beginning', beginning, 'name'],
];

const List = ({ place, verb, page: { messages, next } }) => html`
    <${Table} caption="Messages" columns=${columns(place)} rows=${messages} id=${m => m.place}
        empty=${place.from ? `No further message ${verb}.` : `No message ${verb}.`} />
    ${(place.from || next) && html`<p class="more">
        ${place.from && html`<a href=${link({ ...place, from: undefined })}>First page</a>`}
        ${next && html`<a href=${link({ ...place, from: next })}>Next page</a>`}</p>`}`;

const Which = ({ place: { mailbox, id, key }, subscription, subscriptions, stream }) => html`
    <select aria-label="Which messages" value=${subscription ?? ''}
        onChange=${e => go({ mailbox, id, key, ...e.target.value ? { subscription: e.target.value } : { scheduled: 1 } })}>
        ${stream && !subscriptions.some(s => s.name === 'default') && html`<option value="default">Whole stream</option>`}
        ${subscriptions.map(s => html`<option value=${s.name}>Subscription ${s.name}</option>`)}
        <option value="">Scheduled</option>
    </select>`;

export const Messages = ({ feed, may, ...which }) => {
    const { place, subscription } = which;
    const path = more => messagesPath(place.mailbox, subscription, { at: place.message, ...more });
    return html`<${Section} title="Messages" feed=${feed} aside=${html`<${Which} ...${which} />`} body=${() => (place.message
        ? html`<${Whole} key=${path()} path=${path} name=${`${place.mailbox}-${place.message}.bin`} back=${link({ ...place, message: undefined })}>
            ${may.set_aside && subscription && !which.stream && html`<${SetAside} mailbox=${place.mailbox} subscription=${subscription} place=${place.message} />`}<//>`
        : html`<${List} place=${place} verb=${which.stream && subscription === 'default' ? 'is retained' : 'waits'} page=${feed.value} />`)} />`;
};
