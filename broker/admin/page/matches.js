// SPDX-License-Identifier: Apache-2.0
// Finds the messages of a mailbox that have one id or key, and removes them after a dry run.
import { Action, withNotes } from './action.js';
import { Check, Choice, Field } from './fields.js';
import { count, plural, Text } from './format.js';
import { Component, html } from './html.js';
import { postAfterDryRun } from './mailbox_actions.js';
import { beginning } from './messages.js';
import { link, query } from './place.js';
import { Warnings } from './price.js';
import { send } from './request.js';
import { Pairs, Table } from './table.js';

const SHOWN_MAX = 100;

const stateText = ({ state, attempts, holder }) => [state, attempts > 0 && plural(attempts, 'failed attempt'), holder && `held by ${holder}`]
    .filter(Boolean).join(', ');
const statesOf = m => (m.state === 'scheduled' ? [['scheduled', `due ${m.due}`]]
    : Object.entries(m.subscriptions).map(([name, state]) => [name, stateText(state)]));

// The page shows a whole message only as part of the schedule or of a subscription's backlog.
function numberOf(m) {
    const [subscription] = Object.entries(m.subscriptions).find(([, { state }]) => state !== 'settled') ?? [];
    const text = `${m.partition}/${m.offset ?? '–'}`, which = m.state === 'scheduled' ? { scheduled: 1 } : subscription && { subscription };
    return which ? html`<a href=${link({ mailbox: m.mailbox, ...which, message: m.place })} title="Show the whole message">${text}</a>` : text;
}

const columns = [
    ['Message', numberOf],
    ['Mailbox', m => m.mailbox, 'name'],
    ['States', m => (statesOf(m).length ? html`<${Pairs} pairs=${statesOf(m)} />` : 'retained'), 'name'],
    ['Id and key', m => html`<${Pairs} pairs=${['id', 'key'].filter(name => m[name]).map(name => [name, m[name]])} />`, 'name'],
    ['Beginning', beginning, 'name'],
];

const removedText = r => `${count(r.stored)} stored and ${plural(r.scheduled, 'scheduled message')}${
    r.aside ? `, and ${count(r.aside)} in the aside` : ''}${r.running ? ` (${count(r.running)} running, which may finish)` : ''}`;

// props: path (of the mailbox), may (the reply of api/v1/rights)
export class Matches extends Component {
    search = async ({ by, text }) => {
        this.setState({ found: null });
        const found = await send('GET', `${this.props.path}/messages?${query({ [by]: text, count: SHOWN_MAX })}`);
        this.setState({ found, filter: { [by]: text }, wanted: `the ${by} "${text}"` });
        return found.more ? `More than ${SHOWN_MAX} match.` : `Found ${plural(found.messages.length, 'message')}.`;
    };

    remove = async ({ scheduled }) => {
        const { filter, wanted } = this.state;
        const removed = await postAfterDryRun(`${this.props.path}/purge`, { ...filter, scheduled: Boolean(scheduled) },
            r => `With ${wanted}, remove ${removedText(r)}? This cannot be undone.`);
        if (!removed)
            return '';
        this.setState({ found: { messages: [], removed } });
        return withNotes(`Removed ${removedText(removed)}.`, removed);
    };

    render({ may }, { found, wanted }) {
        return html`<div class="actions">
            <${Action} title="Find by id or key" label="Find" run=${this.search}>
                <${Choice} label="By" name="by" options=${['id', 'key']} />
                <${Field} label="The whole id or key" name="text" required />
            <//>
            ${may.drain && (found?.messages.length > 0 || found?.removed) && html`<${Action} key=${wanted} danger title="Remove the matches" label="Remove" run=${this.remove}>
                <p>Remove the messages with <${Text} text=${wanted} /> from all subscriptions and the aside. You see their number first.</p>
                <${Check} label="Only scheduled ones" name="scheduled" />
            <//>`}</div>
            ${found && !found.removed && html`<div class="matches"><${Warnings} texts=${found.notes} />
                <${Table} caption="Matches" columns=${columns} rows=${found.messages} empty=${html`No message has <${Text} text=${wanted} />.`} /></div>`}`;
    }
}
