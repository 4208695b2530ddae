// SPDX-License-Identifier: Apache-2.0
// The list of mailboxes, on the overview and as a page of its own. The node sorts, searches and cuts the list.
import { nodeNow } from './feed.js';
import { brief, count, duration, Host, Name, plural, printable, rate, status, Text, tone } from './format.js';
import { html } from './html.js';
import { NewMailbox } from './mailbox_settings.js';
import { go, link, query } from './place.js';
import { Search, Section } from './section.js';
import { SortHeading } from './table.js';

const LIMIT = matchMedia('(max-width: 640px)').matches ? 15 : 50;
const LIMIT_MAX = 800; // a longer table makes the page slow

// Only a leader knows these numbers.
const sumOf = field => ({ subscriptions, without_leader, partitions, readers = 0 }) => {
    const known = brief(subscriptions.reduce((sum, s) => sum + s[field], field === 'consumers' ? readers : 0));
    return without_leader === 0 ? known : without_leader === partitions ? '–' : `≥ ${known}`;
};

function ageOf(mailbox) {
    const times = mailbox.subscriptions.filter(s => s.oldest).map(s => Date.parse(s.oldest));
    return times.length ? duration((nodeNow() - Math.min(...times)) / 1000) : '';
}

const stalledKeys = subscriptions => subscriptions.reduce((sum, s) => sum + s.stalled_keys, 0);
const failingConsumers = subscriptions => subscriptions.reduce((sum, s) => sum + s.failing_consumers, 0);

// Green would say that all is well.
const toneOf = (verdict, subscriptions) => (tone(verdict) === 'ok' && (stalledKeys(subscriptions) || failingConsumers(subscriptions)) ? 'note' : tone(verdict));

const Status = ({ mailbox: { verdict, subscriptions, scheduled, reader_lag, skipped, aside, exhausted, emptied } }) => html`
    <span class=${`state ${toneOf(verdict, subscriptions)}`} title=${printable([verdict.summary, verdict.advice].filter(Boolean).join('. '))}>${
        status(verdict)}</span>
    ${verdict.level !== 'ok' && verdict.subscription && subscriptions.length > 1 && html`<small>subscription ${verdict.subscription}</small>`}
    ${stalledKeys(subscriptions) > 0 && html`<small><span class="state warn">${plural(stalledKeys(subscriptions), 'key is', 'keys are')} stalled by retries</span></small>`}
    ${failingConsumers(subscriptions) > 0 && html`<small><span class="state warn">${
        plural(failingConsumers(subscriptions), 'consumer keeps', 'consumers keep')} failing</span></small>`}
    ${aside > 0 && html`<small><span class="state warn">${brief(aside)} failed: redrive before they are dropped</span></small>`}
    ${exhausted > 0 && html`<small><span class="state warn">${brief(exhausted)} dropped after the last attempt</span></small>`}
    ${emptied > 0 && html`<small><span class="state warn">emptied by a failure</span></small>`}
    ${scheduled > 0 && html`<small>${brief(scheduled)} scheduled</small>`}
    ${reader_lag > 0 && html`<small>a reader lags by ${brief(reader_lag)}</small>`}
    ${skipped > 0 && html`<small>readers skipped ${brief(skipped)}</small>`}`;

// name, what the API sorts by, its natural direction, the cell
const columns = [
    ['Mailbox', 'name', 'ascending', m => html`
        <a href=${link({ mailbox: m.name })} title=${m.name}><${Name} text=${m.queue} /></a><${Host} vhost=${m.vhost} />`],
    ['Status', 'attention', 'descending', m => html`<${Status} mailbox=${m} />`],
    ['Waiting', 'ready', 'descending', sumOf('ready')],
    ['Unacked', 'unacked', 'descending', sumOf('leased')],
    ['Consumers', 'consumers', 'descending', sumOf('consumers')],
    ['Oldest', 'oldest', 'descending', ageOf],
    ['In /s', 'published_per_s', 'descending', m => rate(m.published_per_s)],
    ['Out /s', 'delivered_per_s', 'descending', m => rate(m.delivered_per_s)],
];

function Mailboxes({ feed, place, seesAll }) {
    const { mailboxes, total: all, complete } = feed.value;
    const limit = Number(place.limit ?? LIMIT);
    return html`
        <table class="mailboxes card">
            <caption class="hidden">Mailboxes</caption>
            <thead><tr>${columns.map(([label, sort, natural]) => html`
                <${SortHeading} key=${sort} label=${label} sort=${sort} natural=${natural} place=${{ sort: 'attention', ...place }} />`)}</tr></thead>
            <tbody>${mailboxes.map(m => html`
                <tr key=${m.name}>${columns.map(([label, sort, , cell]) => html`
                    <td key=${sort} class=${sort} data-label=${label}>${cell(m)}</td>`)}
                </tr>`)}
            </tbody>
        </table>
        ${!all && html`<p class="empty"><${Text} text=${!complete ? 'The mailboxes are not known yet.'
            : place.search ? `No mailbox has "${place.search}" in its name.`
            : place.vhost || !seesAll ? 'There is no mailbox here that you may see.'
                : 'There is no mailbox yet. Create one with: mailroom mailbox create NAME'} /></p>`}
        ${all > mailboxes.length && html`<p class="more">
            <span class="quiet">${count(mailboxes.length)} of ${count(all)}</span>
            ${limit < LIMIT_MAX ? html`<button onClick=${() => go({ ...place, limit: Math.min(limit * 4, LIMIT_MAX) })}>Show more</button>`
                : html`<span class="quiet">Search or sort to see the others.</span>`}</p>`}`;
}

export const mailboxesPath = ({ sort = 'attention', limit = LIMIT, order, search, vhost }) =>
    `api/v1/mailboxes?${query({ sort, limit, order, search, vhost })}`;

export const MailboxList = ({ feeds, place }) => html`
    <${Section} title="Mailboxes" feed=${feeds.mailboxes} aside=${html`<${Search} place=${place} what="mailboxes by name" />`} body=${() => html`
        <${NewMailbox} hosts=${feeds.creates.value?.creates_in} table=${feeds.settingsTable.value?.settings} place=${place} />
        <${Mailboxes} feed=${feeds.mailboxes} place=${place} seesAll=${feeds.user.value?.sees_all} />`} />`;

export const mailboxesPage = { listsMailboxes: true, feeds: () => ({}), Shown: MailboxList };
