// SPDX-License-Identifier: Apache-2.0
// The exchanges, with one row for each binding.
import { html } from './html.js';
import { link } from './place.js';
import { Search, Section } from './section.js';
import { Found, Pairs } from './table.js';

const kind = x => [x.type, x.auto_delete && 'auto-delete', x.internal && 'internal', x.delayed && 'delayed',
    x.alternate && `alternate ${x.alternate}`].filter(Boolean).join(', ');

function matches(b) {
    if (b.type !== 'headers')
        return b.type === 'fanout' ? 'Every message' : html`<code>${b.key || '(empty key)'}</code>`;
    const pairs = Object.entries(b.headers).map(([name, value]) => [name, value ?? '(any value)']);
    return html`${b.match === 'any' ? 'Any of' : 'All of'}<${Pairs} pairs=${pairs} />`;
}

const target = b => (b.to_exchange ? `Exchange ${b.target}` : html`<a href=${link({ mailbox: b.target })}>${b.target}</a>`);

const columns = [['Exchange', b => b.name], ['Type', kind], ['Matches', b => b.target && matches(b)],
    ['Goes to', b => (b.target ? target(b) : 'No binding')]];

const rowsOf = ({ bindings, ...exchange }) => (bindings.length ? bindings.map(b => ({ ...exchange, ...b })) : [exchange]);

export const Exchanges = ({ feeds: { exchanges: feed }, place }) => html`
    <${Section} title="Exchanges" feed=${feed} aside=${html`<${Search} place=${place} what="exchanges" />`} body=${() => html`
        <${Found} caption="Exchanges" columns=${columns} rows=${feed.value.exchanges.flatMap(rowsOf)} search=${place.search}
            empty="There is no exchange yet. Create one with: mailroom exchange create NAME --type topic" />`} />`;
