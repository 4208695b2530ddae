// SPDX-License-Identifier: Apache-2.0
// The fields for mailroom's settings. The node describes them in api/v1/settings, and reads what is typed.
import { Text } from './format.js';
import { html } from './html.js';

const RESET = '(reset)'; // the choice that sends an empty text

// texts: what the field starts with, what an empty field means, whether a list can give the setting back to policies, and a note
function SettingField({ row, choices, texts: { value = '', empty, resets, note } }) {
    const hint = `hint-${row.name}`;
    const common = { name: row.name, title: row.expected, 'aria-describedby': hint };
    return html`<div class="setting">
        <label>${row.name}${choices
            ? html`<select ...${common}><option value="">${empty}</option>${choices.map(word => html`
                <option key=${word} value=${word} defaultSelected=${word === value}>${word}</option>`)}
                ${resets && html`<option value=${RESET}>as a policy says, or the default</option>`}</select>`
            : html`<input ...${common} autocomplete="off" defaultValue=${value} placeholder=${row.example ? `${empty} (e.g. ${row.example})` : empty} />`}</label>
        <small id=${hint}>${note && html`<b><${Text} text=${note} /> </b>`}${row.help}</small>
    </div>`;
}

// textsOf(row): see SettingField. creates: the form also has the settings and choices that are fixed later.
export const SettingFields = ({ rows, creates, textsOf }) => html`<div class="fields">${rows.filter(row => creates || !row.fixed).map(row => html`
    <${SettingField} key=${row.name} row=${row} choices=${creates ? row.choices : row.later_choices} texts=${textsOf(row)} />`)}</div>`;

// Returns the settings whose fields differ from what they started with.
export const changedSettings = (rows, fields, textsOf) => Object.fromEntries(rows
    .filter(row => row.name in fields && fields[row.name] !== (textsOf(row).value ?? ''))
    .map(row => [row.name, row.choices && fields[row.name] === RESET ? '' : fields[row.name].trim()]));

// Returns the node's note if a setting of the mailbox acts otherwise than its value says.
export function settingNote(mailbox, name) {
    const notes = mailbox?.setting_notes ?? {}, field = name.replaceAll('-', '_');
    return notes[field] ?? notes[`${field}_ms`];
}
