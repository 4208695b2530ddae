// SPDX-License-Identifier: Apache-2.0
// The list of policies, and the page of one. Only administrators change them.
import { Folded } from './action.js';
import { Check, Choice, Field, HostChoice, Lines, tableOf, valueText } from './fields.js';
import { Host, Name } from './format.js';
import { html } from './html.js';
import { leave, link } from './place.js';
import { Priced } from './price.js';
import { api, expectMissing } from './request.js';
import { Search, Section, Subject } from './section.js';
import { firstPage, Listed, Pairs } from './table.js';

const routeOf = operator => (operator ? 'operator-policies' : 'policies');
const pathOf = (operator, vhost, name) => api`${routeOf(operator)}/${vhost}/${name}`;
const listPath = (operator, place) => firstPage(place.vhost ? api`${routeOf(operator)}/${place.vhost}` : api`${routeOf(operator)}`, place);

const PolicyFields = ({ policy = {} }) => html`
    <${Field} label="Pattern" name="pattern" value=${policy.pattern} placeholder="a regular expression; empty: all names" />
    <${Choice} label="Applies to" name="applyTo" value=${policy['apply-to']} options=${['all', 'queues', 'classic_queues', 'quorum_queues', 'streams', 'exchanges']} />
    <${Field} label="Priority" name="priority" type="number" value=${policy.priority ?? 0} />
    <${Lines} label="Definition" name="definition" value=${policy.definition} example="max-length=1000" rows="4" />
    <p class="quiet">Usual keys: max-length, max-length-bytes, overflow, message-ttl and expires (in ms), delivery-limit,
        ${' '}dead-letter-exchange, dead-letter-routing-key, alternate-exchange, dispatch; for streams, max-age.</p>`;

const bodyOf = ({ pattern, applyTo, priority, definition }) =>
    ({ pattern, 'apply-to': applyTo, priority: Number(priority), definition: tableOf(definition) });

async function creation(fields) {
    const path = pathOf(fields.operator, fields.vhost, fields.name);
    await expectMissing(path);
    return ['PUT', path, bodyOf(fields)];
}

const columns = (operator, admin) => [
    ['Policy', p => html`<a href=${admin ? link({ policy: p.name, in: p.vhost, operator }) : undefined}><${Name} text=${p.name} /></a><${Host} vhost=${p.vhost} />`, 'name'],
    ['Pattern', p => html`<code><${Name} text=${p.pattern} /></code>`, 'name'],
    ['Applies to', p => p['apply-to']],
    ['Priority', p => p.priority, 'number'],
    ['Definition', p => html`<${Pairs} pairs=${Object.entries({ ...p.definition, ...p.mailroom_settings }).map(([key, value]) => [key, valueText(value)])} />`, 'name'],
];

export const policiesPage = {
    feeds: place => ({ policies: [listPath(false, place), 4000, true], operatorPolicies: [listPath(true, place), 4000, true] }),
    Shown({ feeds: { policies, operatorPolicies, user, vhosts }, place }) {
        const admin = user.value?.admin;
        return html`
            <${Section} title="Policies" feed=${policies} aside=${html`<${Search} place=${place} what="policies" />`} body=${() => html`
                ${admin && vhosts.value && html`<${Folded} label="New policy"><${Priced} label="Create" change=${creation} done=${() => 'Created.'}>
                    <${Field} label="Name" name="name" required />
                    <${HostChoice} hosts=${vhosts.value.vhosts} place=${place} />
                    <${PolicyFields} />
                    <${Check} label="An operator policy, which applies in addition" name="operator" />
                <//><//>`}
                <${Listed} caption="Policies" feed=${policies} place=${place} columns=${columns(undefined, admin)} />`} />
            <${Section} title="Operator policies" feed=${operatorPolicies} body=${() => html`
                <${Listed} caption="Operator policies" feed=${operatorPolicies} place=${place} columns=${columns(1, admin)} />`} />`;
    },
};

export const policyPage = {
    feeds: place => ({ policy: [pathOf(place.operator, place.in, place.policy), 4000] }),
    Shown: ({ feeds: { policy: feed }, place }) => html`<${Subject} kind="policy" name=${place.policy} vhost=${place.in} feed=${feed}>
        <${Section} title=${place.operator ? 'Operator policy' : 'Policy'} feed=${feed} body=${() => html`<div class="actions">
            <${Priced} title="Change the policy" label="Save" change=${fields => ['PUT', feed.path, bodyOf(fields)]} done=${() => 'Saved.'}>
                <${PolicyFields} policy=${feed.value} /><//>
            <${Priced} title="Delete the policy" label="Delete" change=${() => ['DELETE', feed.path]} done=${() => leave({ page: 'policies' })}>
                <p>Its mailboxes return to their own settings, or get another policy.</p><//>
        </div>`} />
    <//>`,
};
