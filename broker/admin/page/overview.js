// SPDX-License-Identifier: Apache-2.0
// The first page: charts, nodes with their processes, mailboxes, and events.
import { Charts, ratesChart } from './chart.js';
import { brief, latency } from './format.js';
import { html } from './html.js';
import { MailboxList } from './mailbox_list.js';
import { NodeCards, SiteSection } from './nodes.js';
import { Section } from './section.js';
import { Events, eventsFeed, failureTimes } from './timeline.js';

const charts = [
    ratesChart,
    ['Messages waiting', brief, [['Waiting', '--blue', 'ready']]],
    ['Latency of this node, 99\u00a0%', latency, [['Receipts', '--blue', 'receipt_p99_s', 'receipt_p50_s'],
        ['Deliveries', '--green', 'delivery_p99_s', 'delivery_p50_s']]],
];

function Overview({ feeds, place }) {
    const { observe, sees_all } = feeds.user.value ?? {};
    return html`<div class=${observe ? 'overview' : ''}>
        <div class="wide">
            ${observe && html`<${Section} title=${`Last 15 minutes${place.vhost || !sees_all ? ', whole cluster' : ''}`} feed=${feeds.history}
                body=${() => html`<${Charts} charts=${charts} history=${feeds.history.value}
                    marks=${failureTimes(feeds.events.value?.events ?? [])} />`} />`}
            <${MailboxList} feeds=${feeds} place=${place} />
        </div>
        <div class="narrow">
            ${observe && html`<${Section} title="Nodes" feed=${feeds.cluster}
                body=${() => html`<${NodeCards} cluster=${feeds.cluster.value} />`} />`}
            <${SiteSection} feed=${feeds.cluster} />
            ${sees_all && html`<${Events} feed=${feeds.events} vhost=${place.vhost} />`}
        </div>
    </div>`;
}

export const overviewPage = { listsMailboxes: true, feeds: () => ({ history: ['api/v1/history', 5000], events: eventsFeed }), Shown: Overview };
