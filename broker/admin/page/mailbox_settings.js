// SPDX-License-Identifier: Apache-2.0
// The forms that create a mailbox and change its settings. `table` is the list of api/v1/settings.
import { Action, Folded } from './action.js';
import { Choice, Field, HostChoice, Lines, tableOf } from './fields.js';
import { Component, html } from './html.js';
import { Priced, Warnings } from './price.js';
import { api, post } from './request.js';
import { changedSettings, SettingFields, settingNote } from './setting_fields.js';

const rowsFor = (table, stream) => table.filter(row => !stream || row.streams);

const defaults = row => ({ empty: row.choices ? 'default' : row.default || 'none' });

// With warnings, the first press only shows them.
class Creation extends Component {
    create = async fields => {
        const path = api`queues/${fields.vhost}/${fields.name.trim()}/settings`;
        const input = { settings: changedSettings(this.props.table, fields, defaults),
            arguments: { ...fields.type && { 'x-queue-type': fields.type }, ...tableOf(fields.args) } };
        if (!this.state.warnings) {
            const { warnings } = await post(`${path}?dry-run=true`, input);
            if (warnings.length) {
                this.setState({ warnings });
                return '';
            }
        }
        this.setState({ warnings: null });
        await post(path, input);
        return 'Created.';
    };

    edited = ({ target }) => this.setState({ warnings: null, stream: target.form.elements.type.value === 'stream' });

    render({ hosts, table, place }, { warnings, stream }) {
        return html`<${Action} label=${warnings ? 'Create anyway' : 'Create'} run=${this.create} onInput=${this.edited}>
            <div class="fields">
                <${Field} label="Name" name="name" required />
                <${HostChoice} hosts=${hosts} place=${place} />
                <${Choice} label="Type" name="type"
                    options=${[['', "queue of the vhost's type"], ['classic', 'classic queue'], ['quorum', 'quorum queue'], 'stream']} />
            </div>
            <h4>Settings <span class="quiet">All are optional.</span></h4>
            <${SettingFields} creates rows=${rowsFor(table, stream)} textsOf=${defaults} />
            <${Lines} label="Arguments, as an AMQP program would declare them" name="args" example="x-max-length=1000" />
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
        return row.choices ? { empty: `${inForce[row.name]} (unchanged)`, note } : { empty: row.default ? 'default' : 'none', value: own[row.name], note };
    };

    change = fields => {
        const { mailbox, table } = this.props;
        const settings = changedSettings(table, fields, this.textsOf);
        if (!Object.keys(settings).length)
            throw new Error('No field was changed.');
        return ['PUT', api`queues/${mailbox.vhost}/${mailbox.queue}/settings`, { settings }];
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
