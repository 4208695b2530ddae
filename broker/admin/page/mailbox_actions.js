// SPDX-License-Identifier: Apache-2.0
// The forms that publish, move, replay and delete messages, and delete a mailbox. `may` is the reply of api/v1/rights.
import { Action, withNotes } from './action.js';
import { Choice, Field, Lines, localTime, pairsOf, withZone } from './fields.js';
import { plural, printable, queueText } from './format.js';
import { html } from './html.js';
import { leave, link } from './place.js';
import { api, post, send } from './request.js';

// The stored name of the mailbox's aside, if the findings of `explain` say that it holds messages.
export const filledAside = (mailbox, findings = []) =>
    findings.some(f => f.code === 'aside' && f.text.includes(`'${mailbox}.aside'`)) && `${mailbox}.aside`;

export const SetAside = ({ mailbox, subscription, place }) => html`<${Action} label="Set aside"
    run=${() => post(api`v1/mailboxes/${mailbox}/set-aside`, { subscription, place }).then(({ target }) => leave({ mailbox: target }))} />`;

async function publish(path, { body, key, headers }) {
    return withNotes('Published.', await post(`${path}/publish`, { body, key, headers: pairsOf(headers).map(([name, value]) => ({ name, value })) }));
}

// The origins that the user agrees to trust, after reading them.
async function trustedOrigins(path) {
    const { origins } = await post(`${path}/origins`);
    const lines = origins.map(o => `${queueText(o.mailbox, o)}: ${plural(o.messages, 'message')}`);
    if (origins.length && !window.confirm(`Publishers may have forged these targets. Move anyway?\n${lines.join('\n')}`))
        throw new Error('Nothing was moved.');
    return origins.map(o => o.mailbox);
}

const stayedText = ({ messages, error }) => `${messages} stayed; ${error.text}.`;

// Says how many messages have moved before a failure, and why the others have stayed.
function partlyMoved(error) {
    if (error.value?.moved === undefined)
        throw error;
    const causes = error.value.stayed?.map(stayedText) ?? [error.message];
    throw new Error([`Moved ${plural(error.value.moved, 'message')}.`, ...causes].join(' '));
}

async function redrive(path, fields) {
    const to = fields.to.trim();
    if (to && !window.confirm(`Move the messages to ${to}, wherever they died? They lose their origins, and every subscription there gets them.`))
        return '';
    const { moved, stayed = [] } = await post(`${path}/redrive`, { [to.startsWith('vh.') ? 'to' : 'to_queue']: to || undefined, count: Number(fields.most) || undefined,
        trust: fields.unverified && !to ? await trustedOrigins(path) : undefined }).catch(partlyMoved);
    return [`Moved ${plural(moved, 'message')}.`, ...stayed.map(stayedText)].join(' ');
}

// The question has the current count, and a queue that was called empty is deleted only while it is.
async function remove(path) {
    const mailbox = await send('GET', path);
    const known = mailbox.partitions.every(p => p.state === 'ok');
    const stored = mailbox.partitions.reduce((sum, p) => sum + p.messages + p.scheduled + (p.retained ?? 0), 0);
    if (!window.confirm(`Delete ${queueText(mailbox.name, mailbox)} with ${known ? plural(stored, 'stored message') : 'all its messages'}? This cannot be undone.`))
        return;
    await post(`${path}/delete`, { if_empty: known && !stored });
    leave({});
}

// Returns the reply, or undefined if the user declines question(the dry run's reply).
export async function postAfterDryRun(path, input, question) {
    const preview = await post(path, { ...input, dry_run: true });
    return window.confirm(printable(withNotes(question(preview), preview))) ? post(path, input) : undefined;
}

const replayText = r => `${plural(r.messages, 'message')}${r.starts_us ? ` from ${localTime(new Date(r.starts_us / 1000))} on` : ''}`;

async function rewind(path, { subscription, from }) {
    const rewound = await postAfterDryRun(`${path}/rewind`, { subscription, from: withZone(from.trim()) }, r => `Replay ${replayText(r)} to ${subscription}?`);
    return rewound ? withNotes(`Replaying ${replayText(rewound)}.`, rewound) : '';
}

// aside: see filledAside. rewindable: names of subscriptions
export const Actions = ({ path, may, aside, rewindable }) => html`<div class="actions">
    ${may.publish && html`<${Action} title="Publish a message" label="Publish" run=${fields => publish(path, fields)}>
        <label>Body<textarea name="body" rows="2" /></label>
        <${Field} label="Key" name="key" />
        <${Lines} label="Headers" name="headers" />
    <//>`}
    ${may.redrive && html`<${Action} title="Move messages" label="Redrive" run=${fields => redrive(path, fields)}>
        <p>Send dead letters back to where they died, or move the waiting messages to another mailbox.</p>
        ${aside && html`<p>The failed messages of this mailbox are in its aside: <a href=${link({ mailbox: aside })}>redrive them there</a>.</p>`}
        <${Field} label="Target" name="to" placeholder="where each one died" />
        <${Field} label="At most" name="most" type="number" min="1" max="100000" placeholder="100000" />
        <${Choice} label="Unverified origins" name="unverified" options=${[['', 'stay here'], ['ask', 'list them, then move']]} />
    <//>`}
    ${rewindable.length > 0 && html`<${Action} title="Rewind a subscription" label="Rewind" run=${fields => rewind(path, fields)}>
        <p>Deliver retained messages again. You see their number first. "new" ends a replay. A time is in the zone of your browser.</p>
        <${Choice} label="Subscription" name="subscription" options=${rewindable} />
        <${Field} label="From a time, an offset or first" name="from" required placeholder="1h, 16:00, 2026-01-31 16:00" />
    <//>`}
</div>`;

// label: Purge or Delete
function SubscriptionAction({ path, mailbox, names, label, children }) {
    const run = async ({ subscription }) => {
        if (!window.confirm(`${label} the subscription ${subscription} of ${queueText(mailbox.name, mailbox)}? This cannot be undone.`))
            return '';
        return withNotes(`${label}d ${subscription}.`, await post(`${path}/${label.toLowerCase()}`, { subscription }));
    };
    return names.length > 0 && html`<${Action} danger title=${`${label} a subscription`} label=${label} run=${run}>
        <p>${children} The stream's history and its other subscriptions stay.</p>
        <${Choice} label="Subscription" name="subscription" options=${names} />
    <//>`;
}

const ASIDE_STAYS = ' The failed messages stay in the aside.';

// purgeable, deletable: names of a stream's subscriptions
export const DestructiveActions = ({ path, mailbox, may, aside, purgeable, deletable }) => html`<div class="actions">
    <${SubscriptionAction} path=${path} mailbox=${mailbox} names=${purgeable} label="Purge">It skips its waiting messages.<//>
    <${SubscriptionAction} path=${path} mailbox=${mailbox} names=${deletable} label="Delete">Its position is lost.<//>
    ${may.drain && html`<${Action} danger title="Purge the messages" label="Purge" run=${() => post(`${path}/purge`).then(() => 'Purged.')}
        question=${`Delete all unsettled messages of ${queueText(mailbox.name, mailbox)}? This cannot be undone.`}>
        <p>Delete all unsettled messages, also scheduled and retained ones, and those being processed.${aside && ASIDE_STAYS}</p>
    <//>`}
    ${may.manage && html`<${Action} danger title=${mailbox.stream ? 'Delete the stream' : 'Delete the mailbox'} label="Delete" run=${() => remove(path)}>
        <p>Its messages, subscriptions and bindings are deleted too.${aside && ASIDE_STAYS}</p>
    <//>`}
</div>`;
