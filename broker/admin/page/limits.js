// SPDX-License-Identifier: Apache-2.0
// The limits of a virtual host or a user.
import { Action } from './action.js';
import { Field } from './fields.js';
import { html } from './html.js';
import { send } from './request.js';

// feed: of vhost-limits/V or user-limits/U. labels: by the name of the limit.
export function Limits({ feed, labels }) {
    const limits = feed.value?.[0]?.value ?? {};
    async function save(fields) {
        for (const [name, text] of Object.entries(fields))
            if (text !== String(limits[name] ?? ''))
                await (text ? send('PUT', `${feed.path}/${name}`, { value: Number(text) }) : send('DELETE', `${feed.path}/${name}`));
        return 'Saved.';
    }
    return feed.value && html`<${Action} title="Limits" label="Save limits" replaces=${feed} run=${save}>${Object.entries(labels).map(([name, label]) => html`
        <${Field} key=${name} label=${label} name=${name} type="number" min="0" placeholder="no limit" value=${limits[name]} />`)}<//>`;
}
