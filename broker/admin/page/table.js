// SPDX-License-Identifier: Apache-2.0
// A table whose headings are aligned like their values. In a narrow window, each row becomes a card.
import { count, Text } from './format.js';
import { html } from './html.js';
import { query } from './place.js';

const safe = value => (typeof value === 'string' ? html`<${Text} text=${value} />` : value);

// columns: [label, row => cell, class]; the first one names the row. Only cells of the class "name" wrap.
export const Table = ({ caption, columns, rows, id, empty }) => rows.length === 0 ? html`<p class="empty">${empty}</p>` : html`
    <table class="details card">
        <caption class="hidden">${caption}</caption>
        <thead><tr>${columns.map(([label, , kind]) => html`<th scope="col" class=${kind}>${label}</th>`)}</tr></thead>
        <tbody>${rows.map((row, n) => html`<tr key=${id ? id(row) : n}>${columns.map(([label, cell, kind], i) => html`
            <${i ? 'td' : 'th'} scope=${i ? undefined : 'row'} data-label=${label} class=${kind}><div>${safe(cell(row))}</div><//>`)}
        </tr>`)}</tbody>
    </table>`;

export const Pairs = ({ pairs }) => html`<dl class="pairs">${pairs.map(([name, value]) => html`
    <div><dt>${safe(name)}</dt><dd>${safe(value)}</dd></div>`)}</dl>`;

export const ROWS_MAX = 200;

// A table with the first rows of the `total` that a search has found.
export const Found = ({ rows, total = rows.length, search, empty, hint = 'Search to see the others.', ...table }) => html`
    <${Table} ...${table} rows=${rows.slice(0, ROWS_MAX)} empty=${search ? safe(`Nothing contains "${search}".`) : empty} />
    ${total > ROWS_MAX && html`<p class="empty">${ROWS_MAX} of ${count(total)}. ${hint}</p>`}`;

// The path of a list in RabbitMQ's API, and its table.
export const firstPage = (path, { search }) => `${path}?${query({ page: 1, page_size: ROWS_MAX, name: search })}`;

export const Listed = ({ feed, place, ...table }) => html`<${Found} ...${table} rows=${feed.value.items} total=${feed.value.filtered_count}
    id=${item => JSON.stringify([item.vhost, item.name])} search=${place.search} empty="There is none." />`;
