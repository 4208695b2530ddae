// SPDX-License-Identifier: Apache-2.0
// The forms that create a mailbox and change its settings. `table` is the list of api/v1/settings.
import { Action, created, Folded } from './action.js';
import { Choice, Field, HostChoice, Lines, tableOf } from './fields.js';
import { Component, html } from './html.js';
import { Priced, Warnings } from './price.js';
import { api, post } from './request.js';
import { changedSettings, SettingFields, settingNote } from './setting_fields.js';

const rowsFor = (table, stream) => table.filter(row => !stream || row.streams);

const types = ['mailbox', 'stream', ['amqp', 'RabbitMQ queue'], ['amqp-classic', 'RabbitMQ classic queue'],
    ['amqp-quorum', 'RabbitMQ quorum queue'], ['amqp-stream', 'RabbitMQ stream']];
const isOwn = type => !type.startsWith('amqp');

const MAILBOX_NOTE = 'By default, a mailbox retries a failed job after growing pauses, and keeps the jobs that are given up in NAME.aside.';
const QUEUE_NOTE = "This queue has RabbitMQ's defaults. Without a dead-letter target, it drops a job that its worker rejects. At a length limit "
    + 'from its arguments, it drops the oldest jobs. A classic queue retries a failed job without a pause. A repeated id is stored again.';

const defaultsOf = type => row => ({ empty: row.choices || isOwn(type) ? 'default' : row.default || 'none' });

function createMailbox({ vhost, name, type }, settings, dryRun) {
    return post('api/v1/mailboxes', { vhost, name: name.trim(), settings: { ...settings, ...type === 'stream' && { stream: 'true' } }, dry_run: dryRun });
}

async function createQueue({ vhost, name, type, args }, settings, dryRun) {
    const [, queueType] = type.split('-');
    const input = { settings, arguments: { ...queueType && { 'x-queue-type': queueType }, ...tableOf(args) } };
    return { ...await post(api`queues/${vhost}/${name.trim()}/settings?dry-run=${dryRun}`, input), new: true };
}

// With warnings, the first press only shows them.
class Creation extends Component {
    state = { type: 'mailbox' };

    create = async fields => {
        const settings = changedSettings(this.props.table, fields, defaultsOf(fields.type));
        const make = dryRun => (isOwn(fields.type) ? createMailbox : createQueue)(fields, settings, dryRun);
        const shown = this.state.warnings ?? [];
        if (!shown.length) {
            const { warnings } = await make(true);
            if (warnings.length) {
                this.setState({ warnings });
                return '';
            }
        }
        this.setState({ warnings: null });
        const reply = await make(false);
        return created({ ...reply, warnings: reply.warnings.filter(text => !shown.includes(text)) });
    };

    edited = ({ target }) => this.setState({ warnings: null, type: target.form.elements.type.value });

    render({ hosts, table, place }, { warnings, type }) {
        const stream = type.endsWith('stream');
        const rows = rowsFor(table, stream).map(row => (isOwn(type) ? { ...row, help: row.mailbox_help } : row));
        return html`<${Action} label=${warnings ? 'Create anyway' : 'Create'} run=${this.create} onInput=${this.edited}>
            <div class="fields">
                <${Field} label="Name" name="name" required />
                <${HostChoice} hosts=${hosts} place=${place} />
                <${Choice} label="Type" name="type" options=${types} />
            </div>
            ${!stream && (isOwn(type) ? html`<p class="quiet">${MAILBOX_NOTE}</p>` : html`<${Warnings} texts=${[QUEUE_NOTE]} />`)}
            <h4>Settings <span class="quiet">All are optional.</span></h4>
            <${SettingFields} creates rows=${rows} textsOf=${defaultsOf(type)} />
            ${!isOwn(type) && html`<${Lines} label="Arguments, as an AMQP program would declare them" name="args" example="x-max-length=1000" />`}
            <${Warnings} texts=${warnings} />
        <//>`;
    }
}

export const NewMailbox = props => props.hosts?.length > 0 && props.table && html`
    <${Folded} wide label="New mailbox"><${Creation} ...${props} /><//>`;

// props: mailbox, table, settings (the reply of api/v1/mailboxes/NAME/settings)
export class SettingsForm extends Component {
    state = { saves: 0 };

    // A list starts without a choice, because choosing the current value protects that value from policies.
    textsOf = row => {
        const { own, in_force: inForce, origins } = this.props.settings;
        const note = origins[row.name] ? `Now ${inForce[row.name] || 'none'}, by ${origins[row.name]}.` : settingNote(this.props.mailbox, row.name);
        return row.choices ? { empty: `${inForce[row.name]} (unchanged)`, resets: true, note } : { empty: row.default ? 'default' : 'none', value: own[row.name], note };
    };

    change = fields => {
        const { mailbox, table } = this.props;
        const settings = changedSettings(table, fields, this.textsOf);
        if (!Object.keys(settings).length)
            throw new Error('No field was changed.');
        return ['POST', api`v1/mailboxes/${mailbox.name}/settings`, { settings }];
    };

    done = () => {
        this.setState({ saves: this.state.saves + 1 }); // fresh fields follow the mailbox again
        return 'Saved.';
    };

    render({ mailbox, table, settings }, { saves }) {
        const rows = rowsFor(table, mailbox.stream).filter(row => !row.choices || row.later_choices.includes(settings.own[row.name]));
        return html`<${Priced} direct title="Change the settings" label="Save" change=${this.change} done=${this.done}>
            <${SettingFields} key=${saves} rows=${rows} textsOf=${this.textsOf} />
        <//>`;
    }
}
