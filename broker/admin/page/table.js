// SPDX-License-Identifier: Apache-2.0
// A table whose headings are aligned like their values. On a phone, each row becomes a card.
import { html } from './html.js';

// columns: [label, row => cell, class]; the first one names the row.
export const Table = ({ caption, columns, rows, id, empty }) => rows.length === 0 ? html`<p class="empty">${empty}</p>` : html`
    <table class="details card">
        <caption class="hidden">${caption}</caption>
        <thead><tr>${columns.map(([label, , kind]) => html`<th scope="col" class=${kind}>${label}</th>`)}</tr></thead>
        <tbody>${rows.map((row, n) => html`<tr key=${id ? id(row) : n}>${columns.map(([label, cell, kind], i) => html`
            <${i ? 'td' : 'th'} scope=${i ? undefined : 'row'} data-label=${label} class=${kind}><div>${cell(row)}</div><//>`)}
        </tr>`)}</tbody>
    </table>`;

export const Pairs = ({ pairs }) => html`<dl class="pairs">${pairs.map(([name, value]) => html`
    <div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;

const ROWS_MAX = 200;

// A table for lists that may be long: it shows the first rows that contain the search text.
export function Found({ rows, search = '', empty, ...table }) {
    const found = rows.filter(row => Object.values(row).join(' ').toLowerCase().includes(search.toLowerCase()));
    return html`
        <${Table} ...${table} rows=${found.slice(0, ROWS_MAX)} empty=${search ? `Nothing contains "${search}".` : empty} />
        ${found.length > ROWS_MAX && html`<p class="empty">${ROWS_MAX} of ${found.length}. Search to see the others.</p>`}`;
}
