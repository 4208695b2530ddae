// SPDX-License-Identifier: Apache-2.0
// What happened in the cluster, newest first: lost nodes, failovers, crashes, moves.
import { nodeNow } from './feed.js';
import { clock, Host, Name, Text } from './format.js';
import { html } from './html.js';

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

export const Timeline = ({ events }) => events.length === 0 ? html`<p class="empty">Nothing has happened yet.</p>` : html`
    <ol class="timeline card">${events.toReversed().map(e => html`
        <li key=${`${e.node} ${e.time} ${e.text}`} class=${levels[e.level] ?? ''}>
            <time datetime=${e.time} title=${new Date(e.time).toLocaleString('en-GB')}>${when(e.time)}</time>
            <p><${Text} text=${e.text ?? ''} /><${About} event=${e} /><span class="quiet"> ${e.node}, ${e.process}</span></p>
        </li>`)}
    </ol>`;
