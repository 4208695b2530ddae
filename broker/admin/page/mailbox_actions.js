// SPDX-License-Identifier: Apache-2.0
// The forms that publish, move and delete messages, and delete a mailbox. `may` is the reply of api/v1/rights.
import { Action } from './action.js';
import { Choice, Field, Lines, pairsOf } from './fields.js';
import { plural, queueText } from './format.js';
import { html } from './html.js';
import { leave } from './place.js';
import { api, post, send } from './request.js';

export const SetAside = ({ mailbox, subscription, place }) => html`<${Action} label="Set aside"
    run=${() => post(api`v1/mailboxes/${mailbox}/set-aside`, { subscription, place }).then(({ target }) => leave({ mailbox: target }))} />`;

async function publish(path, { body, key, headers }) {
    await post(`${path}/publish`, { body, key, headers: pairsOf(headers).map(([name, value]) => ({ name, value })) });
    return 'Published.';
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
    ${may.publish && html`<${Action} title="Publish a message" label="Publish" run=${fields => publish(path, fields)}>
        <label>Body<textarea name="body" rows="2" /></label>
        <${Field} label="Key" name="key" />
        <${Lines} label="Headers" name="headers" />
    <//>`}
    ${may.redrive && html`<${Action} title="Move messages" label="Redrive" run=${fields => redrive(path, mailbox.vhost, fields)}>
        <p>Move the waiting messages to another mailbox.</p>
        <${Field} label="Target" name="to" placeholder="where each one died" />
        <${Field} label="At most" name="most" type="number" min="1" max="100000" placeholder="100000" />
        <${Choice} label="Unverified origins" name="unverified" options=${[['', 'stay here'], ['ask', 'list them, then move']]} />
    <//>`}
</div>`;

export const DestructiveActions = ({ path, mailbox, may }) => html`<div class="actions">
    ${may.drain && html`<${Action} danger title="Purge the messages" label="Purge" run=${() => post(`${path}/purge`).then(() => 'Purged.')}
        question=${`Delete all unsettled messages of ${queueText(mailbox.name, mailbox)}? This cannot be undone.`}>
        <p>Delete all unsettled messages, also scheduled and retained ones, and those being processed.</p>
    <//>`}
    ${may.manage && html`<${Action} danger title=${mailbox.stream ? 'Delete the stream' : 'Delete the mailbox'} label="Delete" run=${() => remove(path)}>
        <p>Its messages, subscriptions and bindings are deleted too.</p>
    <//>`}
</div>`;
