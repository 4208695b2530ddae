// SPDX-License-Identifier: Apache-2.0
// A table whose headings are aligned like their values. In a narrow window, each row becomes a card.
import { count, Text } from './format.js';
import { html } from './html.js';
import { go, query } from './place.js';

const safe = value => (typeof value === 'string' ? html`<${Text} text=${value} />` : value);

const directionOf = (place, natural) => ({ asc: 'ascending', desc: 'descending' })[place.order] ?? natural;

// A heading that puts `sort` into the address. A second click reverses the `natural` direction.
export function SortHeading({ label, sort, natural, kind, place }) {
    const direction = place.sort === sort ? directionOf(place, natural) : undefined;
    const reversed = natural === 'ascending' ? 'desc' : 'asc';
    return html`<th scope="col" class=${kind} aria-sort=${direction}>
        <button onClick=${() => go({ ...place, sort, order: direction === natural ? reversed : undefined })}>${label}</button></th>`;
}

const naturalFor = kind => (kind === 'number' ? 'descending' : 'ascending');
const collator = new Intl.Collator('en', { numeric: true });

// Returns the rows in the order that the address names.
export function sorted(rows, columns, place) {
    const [, , kind, field] = columns.find(column => column[3] === place.sort) ?? [];
    const sign = directionOf(place, naturalFor(kind)) === 'ascending' ? 1 : -1;
    const compare = kind === 'number' ? (a, b) => (a ?? -1) - (b ?? -1) : collator.compare;
    return rows.toSorted((a, b) => sign * compare(a[field], b[field]));
}

const heading = place => ([label, , kind, field]) => (field
    ? html`<${SortHeading} label=${label} sort=${field} natural=${naturalFor(kind)} kind=${kind} place=${place} />`
    : html`<th scope="col" class=${kind}>${label}</th>`);

// columns: [label, row => cell, class, field to sort by]; the first one names the row. Only cells of the class "name" wrap.
export const Table = ({ caption, columns, rows, id, empty, place }) => rows.length === 0 ? html`<p class="empty">${empty}</p>` : html`
    <table class="details card">
        <caption class="hidden">${caption}</caption>
        <thead><tr>${columns.map(heading(place))}</tr></thead>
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
