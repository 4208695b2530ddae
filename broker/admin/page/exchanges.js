// SPDX-License-Identifier: Apache-2.0
// The list of exchanges with their rates and bindings, and the page of one.
import { Action, created, Folded } from './action.js';
import { BindingTable, exchangeLink, exchangeName, exchangesPath, kind, NewBinding } from './bindings.js';
import { since } from './feed.js';
import { Check, Choice, Field, HostChoice, Lines, pairsOf, tableOf } from './fields.js';
import { brief, list, Name, plural, queueText, rate } from './format.js';
import { html } from './html.js';
import { leave, link, query } from './place.js';
import { api, exact, post } from './request.js';
import { Search, Section, Subject } from './section.js';
import { Found, Table } from './table.js';

const QUEUES_NAMED_MAX = 20;

// Every virtual host has these, but the node lists only those that are in use.
const builtIn = new Map([['amq.default', 'direct'], ['amq.direct', 'direct'], ['amq.fanout', 'fanout'], ['amq.headers', 'headers'],
    ['amq.match', 'headers'], ['amq.topic', 'topic']]);

const unroutable = x => x.unroutable > 0 && html`<span class=${`state ${x.unroutable_per_s ? 'warn' : ''}`}>${brief(x.unroutable)}</span>
    ${' '}<code><${Name} text=${x.unroutable_key || '(empty key)'} /></code> <span class="quiet">${since(x.unroutable_at)} ago</span>`;

const columns = [['Exchange', exchangeLink, 'name'], ['Type', kind], ['In /s', x => rate(x.published_per_s), 'number'],
    ['Out /s', x => rate(x.routed_per_s), 'number'], ['Unroutable /s', x => rate(x.unroutable_per_s), 'number'],
    ['Unroutable, with a recent key', unroutable, 'name']];

const create = ({ vhost, name, type, alternate, internal }) =>
    post('api/v1/exchanges', { vhost, name, type, alternate: alternate || undefined, internal: Boolean(internal) }).then(created);

const NewExchange = ({ hosts, place }) => hosts?.length > 0 && html`<${Folded} label="New exchange"><${Action} label="Create" run=${create}>
    <${Field} label="Name" name="name" required />
    <${HostChoice} hosts=${hosts} place=${place} />
    <${Choice} label="Type" name="type" options=${['direct', 'topic', 'fanout', 'headers']} />
    <${Field} label="Alternate exchange" name="alternate" placeholder="gets what matches no binding" />
    <${Check} label="Internal: only other exchanges publish to it" name="internal" />
<//><//>`;

const BuiltIn = ({ vhost }) => vhost && html`<p class="more quiet"><span>Built into <${Name} text=${vhost} />:</span>${[...builtIn.keys()].map(name => html`
    <a href=${link({ exchange: name, in: vhost })}>${name}</a>`)}</p>`;

export const exchangesPage = {
    feeds: ({ vhost, search }) => ({ exchanges: [exchangesPath({ vhost, search, bare: 1 }), 4000, true],
        allBindings: [exchangesPath({ vhost, search }), 15000, true] }),
    Shown: ({ feeds: { exchanges: feed, allBindings, creates, vhosts }, place }) => html`
        <${Section} title="Exchanges" feed=${feed} aside=${html`<${Search} place=${place} what="exchanges" />`} body=${() => html`
            <${NewExchange} hosts=${creates.value?.creates_in} place=${place} />
            <${Found} caption="Exchanges" columns=${columns} rows=${feed.value.exchanges} id=${x => x.name} search=${place.search}
                total=${feed.value.total} empty="There is no exchange yet." />
            <${BuiltIn} vhost=${place.vhost ?? vhosts.value?.vhosts[0]} />`} />
        <${Section} title="Bindings" feed=${allBindings} body=${() => html`<${BindingTable} feed=${allBindings} empty="There is no binding." />`} />`,
};

// ---- one exchange ----

const numericProperties = new Set(['delivery_mode', 'priority', 'timestamp']);
const propertiesOf = text => ({ ...tableOf(text), ...Object.fromEntries(pairsOf(text).filter(([name]) => !numericProperties.has(name))) });

async function publish(path, { key, body, headers, properties }) {
    const { routed, queues, hidden } = await post(`${path}/publish?trace=true`, { routing_key: key, payload: body, payload_encoding: 'string',
        properties: { delivery_mode: 2, ...propertiesOf(properties), headers: tableOf(headers) } });
    if (!routed)
        throw new Error('No binding matches: the message went nowhere.');
    const named = queues.slice(0, QUEUES_NAMED_MAX), others = queues.length - named.length + hidden;
    return `The message went to ${list([...named, ...others ? [plural(others, named.length ? 'other queue' : 'queue')] : []])}.`;
}

function Actions({ x, may, feed }) {
    const name = exchangeName(x), path = exact(api`exchanges/${x.vhost}/${name}`, x.mailroom_escaped);
    const publishes = may.publish && !x.internal, deletes = may.manage && !builtIn.has(name);
    return (publishes || deletes) && html`<${Section} title="Actions" feed=${feed} body=${() => html`<div class="actions">
        ${publishes && html`<${Action} title="Publish a message" label="Publish" run=${fields => publish(path, fields)}>
            <${Field} label="Routing key" name="key" />
            <label>Body<textarea name="body" rows="2" /></label>
            <${Lines} label="Headers" name="headers" />
            <${Lines} label="Properties" name="properties" example="content_type=text/plain" />
        <//>`}
        ${deletes && html`<${Action} danger title="Delete the exchange" label="Delete"
            run=${() => post(api`v1/exchanges/${x.name}/delete`).then(() => leave({ page: 'exchanges' }))}
            question=${`Delete the exchange ${queueText(name, { vhost: x.vhost })} with ${plural(x.bindings.length && feed.value.total, 'binding')}?`}>
            <p>Delete the exchange and its bindings. Queues keep their messages.</p><//>`}
    </div>`} />`;
}

export const exchangePage = {
    feeds: ({ exchange, in: vhost }) => ({ exchange: [exchangesPath({ exchange, vhost }), 2000],
        rights: [`api/v1/rights?${query({ exchange, vhost })}`, 4000] }),
    Shown({ feeds: { exchange: feed, rights }, place }) {
        const unused = builtIn.has(place.exchange) && { declared_name: place.exchange, vhost: place.in ?? '/', type: builtIn.get(place.exchange) };
        const x = feed.value?.exchanges[0] ?? unused, may = rights.value ?? {}, name = x ? exchangeName(x) : place.exchange;
        return html`<${Subject} kind="exchange" name=${name} vhost=${x.vhost} feed=${feed} missing=${feed.value && !x}>
            <${Section} title="Exchange" feed=${feed} body=${() => html`<${Table} caption="Exchange" columns=${columns.slice(1)} rows=${[x]} />`} />
            ${name !== 'amq.default' && html`<${Section} title="Bindings" feed=${feed} body=${() => html`
                ${may.bind_from && html`<${NewBinding} path=${api`v1/exchanges/${may.name}`}>
                    <${Choice} label="To" name="kind" options=${[['queue', 'a queue'], ['exchange', 'an exchange']]} />
                    <${Field} label="Its name" name="name" required /><//>`}
                <${BindingTable} feed=${feed} without=${['Exchange', 'Type']} empty="Nothing is bound to this exchange." />`} />`}
            ${x && html`<${Actions} x=${x} may=${may} feed=${feed} />`}
        <//>`;
    },
};
