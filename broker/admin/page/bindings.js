// SPDX-License-Identifier: Apache-2.0
// Tables of bindings, and the forms that add and remove one.
import { Action, Folded, withNotes } from './action.js';
import { Choice, Field, Lines, tableOf } from './fields.js';
import { Host, Name, printable } from './format.js';
import { html } from './html.js';
import { link, query } from './place.js';
import { api, post } from './request.js';
import { Found, Pairs, ROWS_MAX } from './table.js';

export const exchangesPath = selection => `api/v1/exchanges?${query({ ...selection, limit: ROWS_MAX, rights: 1 })}`;

// The APIs call the exchange without a name amq.default.
export const exchangeName = x => x.declared_name || 'amq.default';

export const kind = x => [x.type, x.auto_delete && 'auto-delete', x.internal && 'internal', x.delayed && 'delayed'].filter(Boolean).join(', ');

export const exchangeLink = x => html`<a href=${link({ exchange: x.name })}><${Name} text=${exchangeName(x)} /></a><${Host} vhost=${x.vhost} />${
    x.alternate && html`<span class="quiet">, alternate <${Name} text=${x.alternate_declared_name || x.alternate} /></span>`}`;

function matches(b) {
    if (b.type !== 'headers')
        return b.type === 'fanout' ? 'Every message' : html`<code><${Name} text=${b.key || '(empty key)'} /></code>`;
    const pairs = Object.entries(b.headers).map(([name, value]) => [name, value ?? '(any value)']);
    return html`${b.match === 'any' ? 'Any of' : 'All of'}<${Pairs} pairs=${pairs} />`;
}

const targetName = b => b.target_declared_name || b.target;

const target = b => html`${b.to_exchange && 'Exchange '}<a href=${link({ [b.to_exchange ? 'exchange' : 'mailbox']: b.target })}><${Name} text=${targetName(b)} /></a>${
    b.target_vhost !== b.vhost && html` <span class="quiet">in <${Name} text=${b.target_vhost} /></span>`}`;

// Several bindings may have the same ends.
function whichOne(b) {
    const headers = Object.entries(b.headers).map(([name, value]) => (value === null ? name : `${name}=${value}`));
    const key = (b.key || ['direct', 'topic'].includes(b.type)) && ` with the key "${b.key}"`;
    return [key, headers.length > 0 && ` for ${b.match} of ${headers.join(', ')}`].filter(Boolean).join('');
}

const unbind = b => b.may_unbind && html`<${Action} danger label="Unbind" question=${printable(`Unbind ${targetName(b)} from ${exchangeName(b)}${whichOne(b)}?`)}
    run=${() => post(api`v1/exchanges/${b.name}/unbind`, { target: b.target, to_exchange: b.to_exchange, properties_key: b.properties_key })} />`;

const columns = [['Exchange', exchangeLink, 'name'], ['Type', kind], ['Matches', matches, 'name'], ['Goes to', target, 'name'], ['Action', unbind]];

// without: the labels of columns that the page makes needless
export function BindingTable({ feed: { value: { exchanges, total } }, without = [], ...found }) {
    const rows = exchanges.flatMap(({ bindings, ...x }) => bindings.map(b => ({ ...x, ...b })));
    const left = [...without, !rows.some(b => b.may_unbind) && 'Action'];
    return html`<${Found} caption="Bindings" columns=${columns.filter(([label]) => !left.includes(label))} rows=${rows} total=${total}
        id=${b => [b.name, b.to_exchange, b.target, b.properties_key].join(' ')} hint="Search the exchanges to see the others." ...${found} />`;
}

// Headers are compared as text.
const headersOf = text => Object.fromEntries(Object.entries(tableOf(text))
    .map(([name, value]) => [name, value === null || typeof value === 'string' ? value : JSON.stringify(value)]));

async function bind(path, { kind: other = 'exchange', name, key, headers, match }) {
    return withNotes('Bound.', await post(`${path}/bind`, { [other]: name, key, headers: headersOf(headers), match }));
}

// path: of one end, a mailbox or an exchange. The children ask for the `name` of the other end, and perhaps its `kind`.
export const NewBinding = ({ path, children }) => html`<${Folded} label="New binding">
    <${Action} label="Bind" run=${fields => bind(path, fields)}>
        ${children}
        <${Field} label="Binding key" name="key" placeholder="for a direct or topic exchange" />
        <${Lines} label="Headers, for a headers exchange; null matches any value" name="headers" />
        <${Choice} label="A message needs" name="match" options=${[['all', 'all of the headers'], ['any', 'any of the headers']]} />
    <//>
<//>`;
