// SPDX-License-Identifier: Apache-2.0
// What happened in the cluster, newest first: lost nodes, failovers, crashes, moves.
import { nodeNow } from './feed.js';
import { clock, Host, moment, Name, Text, withLocalTimes } from './format.js';
import { html } from './html.js';
import { Section } from './section.js';

const DAY_MS = 86400000;
const levels = { error: 'bad', warn: 'warn' };
const failures = new Set(['node-lost', 'failover', 'process-death', 'promotion']);

function when(time) {
    const at = Date.parse(time);
    return nodeNow() - at < DAY_MS ? clock(at)
        : new Date(at).toLocaleDateString('en-GB', { day: 'numeric', month: 'short' });
}

// Times [s] that the charts mark, so that a dip explains itself.
export const failureTimes = events => events.filter(e => failures.has(e.kind)).map(e => Date.parse(e.time) / 1000);

// The text has the stored name.
function About({ event: { queue, exchange, vhost, subject } }) {
    const name = queue || exchange;
    return name && name !== subject.split('/')[0]
        ? html` (${queue ? 'queue' : 'exchange'} <${Name} text=${name} /><${Host} vhost=${vhost} />)` : null;
}

const Timeline = ({ events }) => events.length === 0 ? html`<p class="empty">Nothing has happened yet.</p>` : html`
    <ol class="timeline card">${events.toReversed().map(e => html`
        <li key=${`${e.node} ${e.time} ${e.text}`} class=${levels[e.level] ?? ''}>
            <time datetime=${e.time} title=${moment(e.time)}>${when(e.time)}</time>
            <p><${Text} text=${withLocalTimes(e.text ?? '')} /><${About} event=${e} /><span class="quiet"> ${e.node}, ${e.process} [${e.kind}]</span></p>
        </li>`)}
    </ol>`;

// Events about nodes belong to every virtual host.
const eventsIn = (vhost, events) => events.filter(e => !vhost || !e.vhost || e.vhost === vhost);

export const eventsFeed = ['api/v1/events?limit=100', 5000];

export const Events = ({ feed, vhost }) => html`<${Section} title="Events" feed=${feed}
    body=${() => html`${feed.value.missing && html`<p class="empty failed">The events of ${feed.value.missing} are missing: no reply.</p>`}
        <${Timeline} events=${eventsIn(vhost, feed.value.events)} />`} />`;
