// SPDX-License-Identifier: Apache-2.0
// The list of policies, and the page of one. Only administrators change them.
import { Folded } from './action.js';
import { Check, Choice, Field, HostChoice, Lines, tableOf, valueText } from './fields.js';
import { Host, Name } from './format.js';
import { html } from './html.js';
import { leave, link } from './place.js';
import { Priced } from './price.js';
import { api, exact, expectMissing } from './request.js';
import { Search, Section, Subject } from './section.js';
import { changedSettings, SettingFields } from './setting_fields.js';
import { firstPage, Listed, Pairs } from './table.js';

const routeOf = operator => (operator ? 'operator-policies' : 'policies');
const pathOf = ({ operator, in: vhost, policy, escaped }) => exact(api`${routeOf(operator)}/${vhost}/${policy}`, escaped);
const listPath = (operator, place) =>
    `${firstPage(place.vhost ? api`${routeOf(operator)}/${place.vhost}` : api`${routeOf(operator)}`, place)}&settings=true`;

const textsIn = policy => ({ name }) => {
    const defined = policy.from_definition?.[name];
    return { value: policy.settings?.[name], empty: defined || 'not set', note: defined && 'Set by the definition below.' };
};

const PolicyFields = ({ policy = {}, table, children }) => html`
    <div class="fields">
        ${children}
        <${Field} label="Pattern" name="pattern" value=${policy.pattern} placeholder="a regular expression; empty: all" />
        <${Choice} label="Applies to" name="applyTo" value=${policy['apply-to']} options=${['all', 'queues', 'classic_queues', 'quorum_queues', 'streams', 'exchanges']} />
        <${Field} label="Priority" name="priority" type="number" value=${policy.priority ?? 0} />
    </div>
    <h4>Settings</h4>
    <${SettingFields} rows=${table} textsOf=${textsIn(policy)} />
    <${Lines} label="Definition with RabbitMQ's keys" name="definition" value=${policy.definition} example="alternate-exchange=unrouted" rows="3" />`;

const bodyOf = (table, policy, fields) => ({ pattern: fields.pattern, 'apply-to': fields.applyTo, priority: Number(fields.priority),
    definition: tableOf(fields.definition), settings: changedSettings(table, fields, textsIn(policy)) });

async function creation(table, fields) {
    const path = pathOf({ operator: fields.operator, in: fields.vhost, policy: fields.name.trim() });
    await expectMissing(path);
    return ['PUT', `${path}/settings`, bodyOf(table, {}, fields)];
}

const columns = (operator, admin) => [
    ['Policy', p => html`<a href=${admin ? link({ policy: p.name, in: p.vhost, operator, escaped: p.mailroom_escaped }) : undefined}><${Name} text=${p.name} /></a><${Host} vhost=${p.vhost} />`, 'name'],
    ['Pattern', p => html`<code><${Name} text=${p.pattern} /></code>`, 'name'],
    ['Applies to', p => p['apply-to']],
    ['Priority', p => p.priority, 'number'],
    ['Definition', p => html`<${Pairs} pairs=${[...Object.entries(p.settings).filter(([, text]) => text),
        ...Object.entries(p.definition).map(([key, value]) => [key, valueText(value)])]} />`, 'name'],
];

export const policiesPage = {
    feeds: place => ({ policies: [listPath(false, place), 4000, true], operatorPolicies: [listPath(true, place), 4000, true] }),
    Shown({ feeds: { policies, operatorPolicies, user, vhosts, settingsTable }, place }) {
        const admin = user.value?.admin, table = settingsTable.value?.settings;
        return html`
            <${Section} title="Policies" feed=${policies} aside=${html`<${Search} place=${place} what="policies" />`} body=${() => html`
                ${admin && vhosts.value && table && html`<${Folded} wide label="New policy">
                    <${Priced} label="Create" change=${fields => creation(table, fields)} done=${() => 'Created.'}>
                    <${PolicyFields} table=${table}>
                        <${Field} label="Name" name="name" required />
                        <${HostChoice} hosts=${vhosts.value.vhosts} place=${place} />
                    <//>
                    <${Check} label="An operator policy, which applies in addition" name="operator" />
                <//><//>`}
                <${Listed} caption="Policies" feed=${policies} place=${place} columns=${columns(undefined, admin)} />`} />
            <${Section} title="Operator policies" feed=${operatorPolicies} body=${() => html`
                <${Listed} caption="Operator policies" feed=${operatorPolicies} place=${place} columns=${columns(1, admin)} />`} />`;
    },
};

function Policy({ feeds: { policy: feed, settingsTable }, place }) {
    const table = settingsTable.value?.settings;
    return html`<${Subject} kind="policy" name=${place.policy} vhost=${place.in} feed=${feed}>
        <${Section} title=${place.operator ? 'Operator policy' : 'Policy'} feed=${feed} body=${() => table && html`<div class="actions">
            <${Priced} title="Change the policy" label="Save" replaces=${feed}
                change=${fields => ['PUT', feed.path, bodyOf(table, feed.value, fields)]} done=${() => 'Saved.'}>
                <${PolicyFields} policy=${feed.value} table=${table} /><//>
        </div>`} />
        <${Section} title="Danger zone" feed=${feed} body=${() => html`<div class="actions">
            <${Priced} danger title="Delete the policy" label="Delete" change=${() => ['DELETE', pathOf(place)]}
                done=${() => leave({ page: 'policies' })}>
                <p>Its mailboxes return to their own settings, or get another policy.</p><//>
        </div>`} />
    <//>`;
}

export const policyPage = { feeds: place => ({ policy: [`${pathOf(place)}/settings`, 4000] }), Shown: Policy };
