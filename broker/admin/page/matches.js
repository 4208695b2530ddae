// SPDX-License-Identifier: Apache-2.0
// Finds the messages of a mailbox that have one id or key, and removes them after a dry run.
import { Action, withNotes } from './action.js';
import { Check, Choice, Field } from './fields.js';
import { count, moment, Name, plural, Text } from './format.js';
import { Component, html } from './html.js';
import { postAfterDryRun } from './mailbox_actions.js';
import { beginning, death } from './messages.js';
import { go, link, query } from './place.js';
import { Warnings } from './price.js';
import { send } from './request.js';
import { Pairs, Table } from './table.js';

const SHOWN_MAX = 100;

// ---- the fate of a match ----

const placeOfDeath = ({ headers }) => ['mailbox', 'partition', 'offset', 'subscription'].map(name => headers[`mailroom-dead-${name}`]);

// The match that is the dead letter of this message and subscription.
const letterOf = (m, subscription, matches) => matches.find(other => other.deaths.length
    && placeOfDeath(other).join('/') === [m.mailbox, m.partition, m.offset, subscription].join('/'));

// The broker keeps no outcome of a settled message. Only a dead letter tells it.
const settledText = letter => (letter ? `died (${letter.deaths[0].reason}), see ${letter.mailbox}`
    : 'outcome unknown: acknowledged, given up, expired or dropped');

const stateText = ({ state, attempts, holder }) => [state, attempts > 0 && plural(attempts, 'failed attempt'), holder && `held by ${holder}`]
    .filter(Boolean).join(', ');

function statesOf(m, matches) {
    if (m.state === 'scheduled')
        return [['scheduled', `due ${moment(m.due)}`]];
    return Object.entries(m.subscriptions).map(([name, state]) => [name,
        state.state === 'settled' ? settledText(letterOf(m, name, matches)) : stateText(state)]);
}

function fateOf(m, matches) {
    const states = statesOf(m, matches);
    return html`${m.deaths.map(d => html`<p class="failed"><${Text} text=${`Died ${death(d)}`} /></p>`)}
        ${states.length ? html`<${Pairs} pairs=${states} />` : 'retained'}`;
}

// ---- the table ----

// The search is in the address, as id=... or key=..., so that a reload and the back button keep it.
const filterAt = ({ id, key }) => (id ? { id } : key ? { key } : null);
const filterText = filter => Object.entries(filter).map(([by, text]) => `the ${by} "${text}"`).join();

// The page shows a whole message only as part of the schedule or of a subscription's backlog.
function numberOf(m, place) {
    const [subscription] = Object.entries(m.subscriptions).find(([, { state }]) => state !== 'settled') ?? [];
    const text = `${m.partition}/${m.offset ?? '–'}`, which = m.state === 'scheduled' ? { scheduled: 1 } : subscription && { subscription };
    const search = m.mailbox === place.mailbox && filterAt(place);
    return which ? html`<a href=${link({ mailbox: m.mailbox, ...search, ...which, message: m.place })} title="Show the whole message">${text}</a>` : text;
}

const columns = (place, matches) => [
    ['Message', m => numberOf(m, place)],
    ['Mailbox', m => m.mailbox, 'name'],
    ['States', m => fateOf(m, matches), 'name'],
    ['Id and key', m => html`<${Pairs} pairs=${['id', 'key'].filter(name => m[name]).map(name => [name, html`<${Name} text=${m[name]} />`])} />`, 'name'],
    ['Beginning', beginning, 'name'],
];

const removedText = r => `${count(r.stored)} stored and ${plural(r.scheduled, 'scheduled message')}${
    r.aside ? `, and ${count(r.aside)} in the aside` : ''}${r.running ? ` (${count(r.running)} running, which may finish)` : ''}`;

// props: path (of the mailbox), place, may (the reply of api/v1/rights)
export class Matches extends Component {
    find = filter => send('GET', `${this.props.path}/messages?${query({ ...filter, count: SHOWN_MAX })}`);

    // Sends the form for a search that only the address has.
    followAddress() {
        const filter = filterAt(this.props.place), form = this.frame.querySelector('form');
        if (!filter || filterText(filter) === this.inAddress)
            return;
        this.inAddress = filterText(filter);
        [[form.elements.by.value, form.elements.text.value]] = Object.entries(filter);
        this.returning = !this.props.place.message;
        form.dispatchEvent(new Event('input')); // as if typed: ends the pause after an earlier search
        setTimeout(() => form.requestSubmit());
    }

    componentDidMount() {
        this.followAddress();
    }

    componentDidUpdate() {
        this.followAddress();
    }

    // Blanks at the ends may belong to an id, but more often they were pasted with it.
    search = async ({ by, text }) => {
        const exact = { [by]: text }, trimmed = { [by]: text.trim() };
        this.inAddress = filterText(exact);
        go({ ...this.props.place, id: undefined, key: undefined, ...exact });
        this.setState({ found: null });
        let filter = exact, found = await this.find(exact);
        if (!found.messages.length && trimmed[by] && trimmed[by] !== text) {
            filter = trimmed;
            found = await this.find(trimmed);
        }
        this.setState({ found, filter, wanted: filterText(filter) }, () => this.returning && this.frame.scrollIntoView({ block: 'nearest' }));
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

    render({ place, may }, { found, wanted }) {
        return html`<div ref=${element => { this.frame = element; }}><div class="actions">
            <${Action} title="Find by id or key" label="Find" run=${this.search}>
                <${Choice} label="By" name="by" options=${['id', 'key']} />
                <${Field} label="The whole id or key" name="text" required />
            <//>
            ${may.drain && (found?.messages.length > 0 || found?.removed) && html`<${Action} key=${wanted} danger title="Remove the matches" label="Remove" run=${this.remove}>
                <p>Remove the messages with <${Text} text=${wanted} /> from all subscriptions and the aside. You see their number first.</p>
                <${Check} label="Only scheduled ones" name="scheduled" />
            <//>`}</div>
            ${found && !found.removed && html`<div class="matches"><${Warnings} texts=${found.notes} />
                <${Table} caption="Matches" columns=${columns(place, found.messages)} rows=${found.messages} empty=${html`No message has <${Text} text=${wanted} />.`} /></div>`}</div>`;
    }
}
