// SPDX-License-Identifier: Apache-2.0
// The exchanges, with one row for each binding, and the bindings of one mailbox.
import { Host, Name } from './format.js';
import { html } from './html.js';
import { link, query } from './place.js';
import { Search, Section } from './section.js';
import { Found, Pairs, ROWS_MAX } from './table.js';

const kind = x => [x.type, x.auto_delete && 'auto-delete', x.internal && 'internal', x.delayed && 'delayed'].filter(Boolean).join(', ');

function matches(b) {
    if (b.type !== 'headers')
        return b.type === 'fanout' ? 'Every message' : html`<code><${Name} text=${b.key || '(empty key)'} /></code>`;
    const pairs = Object.entries(b.headers).map(([name, value]) => [name, value ?? '(any value)']);
    return html`${b.match === 'any' ? 'Any of' : 'All of'}<${Pairs} pairs=${pairs} />`;
}

function target(b) {
    const name = html`<${Name} text=${b.target_declared_name || b.target} />`;
    return html`${b.to_exchange ? html`Exchange ${name}` : html`<a href=${link({ mailbox: b.target })}>${name}</a>`}${
        b.target_vhost !== b.vhost && html` <span class="quiet">in <${Name} text=${b.target_vhost} /></span>`}`;
}

const exchange = x => html`<${Name} text=${x.declared_name || x.name} /><${Host} vhost=${x.vhost} />${
    x.alternate && html`<span class="quiet">, alternate <${Name} text=${x.alternate_declared_name || x.alternate} /></span>`}`;

const columns = [['Exchange', exchange, 'name'], ['Type', kind], ['Matches', b => b.target && matches(b), 'name'],
    ['Goes to', b => (b.target ? target(b) : 'No binding'), 'name']];

const rowsOf = ({ bindings, ...x }) => (bindings.length ? bindings.map(b => ({ ...x, ...b })) : [x]);

export const exchangesPath = selection => `api/v1/exchanges?${query({ ...selection, limit: ROWS_MAX })}`;

export const Bindings = ({ feed }) => html`<${Section} title="Bindings" feed=${feed} body=${() => html`
    <${Found} caption="Bindings" columns=${columns.slice(0, -1)} rows=${feed.value.exchanges.flatMap(rowsOf)} total=${feed.value.total}
        empty="No exchange is bound to this mailbox." hint="Search the exchanges to see the others." />`} />`;

export const Exchanges = ({ feeds: { exchanges: feed }, place }) => html`
    <${Section} title="Exchanges" feed=${feed} aside=${html`<${Search} place=${place} what="exchanges" />`} body=${() => html`
        <${Found} caption="Exchanges" columns=${columns} rows=${feed.value.exchanges.flatMap(rowsOf)} total=${feed.value.total}
            search=${place.search} empty="There is no exchange yet. Create one with: mailroom exchange create NAME --type topic" />`} />`;
