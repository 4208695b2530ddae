// SPDX-License-Identifier: Apache-2.0
// The forms that create, change and delete a mailbox. `may` is the reply of api/v1/rights.
import { Action, Folded } from './action.js';
import { Choice, Field, HostChoice, Lines, pairsOf, tableOf } from './fields.js';
import { plural, queueText } from './format.js';
import { html } from './html.js';
import { leave } from './place.js';
import { api, expectMissing, post, send } from './request.js';

const SWITCHABLE = ['round-robin', 'least-loaded'];

// The cluster accepts an x-dispatch that has no effect, so the form checks the argument and the result.
async function create({ vhost, name, type, dispatch, args }) {
    const path = api`queues/${vhost}/${name}`;
    const table = { ...type && { 'x-queue-type': type }, ...dispatch && { 'x-dispatch': dispatch }, ...tableOf(args) };
    const mode = table['x-dispatch'];
    if ('dispatch' in table || (mode !== undefined && !SWITCHABLE.includes(mode)))
        throw new Error('Choose round-robin or least-loaded in the field Dispatch.');
    await expectMissing(path);
    await send('PUT', path, { durable: true, arguments: table });
    if (mode && mode !== ((await send('GET', path)).mailroom_dispatch ?? 'round-robin'))
        throw new Error(`Created, but not ${mode}: an operator policy, a single active consumer or an unfinished upgrade prevents that.`);
    return 'Created.';
}

export const NewQueue = ({ hosts, place }) => hosts?.length > 0 && html`<${Folded} label="New queue"><${Action} label="Create" run=${create}>
    <${Field} label="Name" name="name" required />
    <${HostChoice} hosts=${hosts} place=${place} />
    <${Choice} label="Type" name="type" options=${[['', "the virtual host's default"], 'classic', 'quorum', 'stream']} />
    <${Choice} label="Dispatch" name="dispatch" options=${[['', "the policy's, or round-robin"], ...SWITCHABLE]} />
    <${Lines} label="Arguments" name="args" example="x-max-length=1000" />
<//><//>`;

export const SetAside = ({ mailbox, subscription, place }) => html`<${Action} label="Set aside"
    run=${() => post(api`v1/mailboxes/${mailbox}/set-aside`, { subscription, place }).then(({ target }) => leave({ mailbox: target }))} />`;

async function publish(path, { body, key, headers }) {
    await post(`${path}/publish`, { body, key, headers: pairsOf(headers).map(([name, value]) => ({ name, value })) });
    return 'Published.';
}

async function switchDispatch(path, { dispatch }) {
    const { dispatch: inForce } = await post(`${path}/dispatch`, { dispatch });
    if (inForce !== dispatch)
        throw new Error(`Stored, but an operator policy keeps the mailbox ${inForce}.`);
    return `Switched to ${dispatch}.`;
}

// The origins that the user agrees to trust, after reading them.
async function trustedOrigins(path) {
    const { origins } = await post(`${path}/origins`);
    const lines = origins.map(o => `${queueText(o.mailbox, o)}: ${plural(o.messages, 'message')}`);
    if (origins.length && !window.confirm(`Publishers may have forged these targets. Move anyway?\n${lines.join('\n')}`))
        throw new Error('Nothing was moved.');
    return origins.map(o => o.mailbox);
}

async function redrive(path, vhost, fields) {
    const to = fields.to.trim();
    const { moved } = await post(`${path}/redrive`, { to: to || undefined, count: Number(fields.most) || undefined,
        vhost: vhost === '/' || to.startsWith('vh.') ? undefined : vhost,
        trust: fields.unverified && !to ? await trustedOrigins(path) : undefined });
    return `Moved ${plural(moved, 'message')}.`;
}

// The question has the current count, and a queue that was called empty is deleted only while it is.
async function remove(path) {
    const mailbox = await send('GET', path);
    const known = mailbox.partitions.every(p => p.state === 'ok');
    const stored = mailbox.partitions.reduce((sum, p) => sum + p.messages + p.scheduled + (p.retained ?? 0), 0);
    if (!window.confirm(`Delete ${queueText(mailbox.name, mailbox)} with ${known ? plural(stored, 'stored message') : 'all its messages'}? This cannot be undone.`))
        return;
    await send('DELETE', api`queues/${mailbox.vhost}/${mailbox.queue}?if-empty=${known && !stored}`);
    leave({});
}

export const Actions = ({ path, mailbox, may }) => html`<div class="actions">
    ${may.publish && html`<${Action} label="Publish" run=${fields => publish(path, fields)}>
        <label>Body<textarea name="body" rows="2" /></label>
        <${Field} label="Key" name="key" />
        <${Lines} label="Headers" name="headers" />
    <//>`}
    ${may.redrive && html`<${Action} label="Redrive" run=${fields => redrive(path, mailbox.vhost, fields)}>
        <p>Move the waiting messages to another mailbox.</p>
        <${Field} label="Target" name="to" placeholder="where each one died" />
        <${Field} label="At most" name="most" type="number" min="1" max="100000" placeholder="100000" />
        <${Choice} label="Unverified origins" name="unverified" options=${[['', 'stay here'], ['ask', 'list them, then move']]} />
    <//>`}
    ${may.manage && SWITCHABLE.includes(mailbox.dispatch) && html`<${Action} label="Switch dispatch" run=${fields => switchDispatch(path, fields)}>
        <p>Change how consumers share the messages. They stay attached.</p>
        <${Choice} label="Dispatch" name="dispatch" options=${SWITCHABLE} value=${mailbox.dispatch} />
    <//>`}
    ${may.drain && !mailbox.stream && html`<${Action} label="Purge" run=${() => post(`${path}/purge`).then(() => 'Purged.')}
        question=${`Delete all unsettled messages of ${queueText(mailbox.name, mailbox)}? This cannot be undone.`}>
        <p>Delete all unsettled messages, also scheduled and retained ones, and those being processed.</p>
    <//>`}
    ${may.manage && html`<${Action} label="Delete" run=${() => remove(path)}><p>Delete the mailbox with its messages and bindings.</p><//>`}
</div>`;
