// SPDX-License-Identifier: Apache-2.0
// A change that may remove messages. The first press shows its price, and the second one makes it.
import { Action } from './action.js';
import { count, Name, plural, Text } from './format.js';
import { Component, html } from './html.js';
import { send } from './request.js';

const SHOWN_MAX = 20;

const losing = price => price.mailboxes.filter(m => m.text);
const endangered = price => [...losing(price), ...price.mailboxes.filter(m => m.begins_to_drop)];
const affected = price => price.mailboxes.reduce((sum, m) => sum + m.removed + m.at_risk + m.sooner, 0);
const hasRisen = (shown, now) => now.removed > 1.1 * shown.removed || affected(now) > 1.1 * affected(shown) || losing(now).length > losing(shown).length;

function headline(price) {
    const reach = `This changes ${plural(price.mailboxes.length, 'mailbox', 'mailboxes')}`;
    if (price.removed)
        return `${reach} and removes ${plural(price.removed, 'stored message')}.`;
    return `${reach} and ${losing(price).length ? 'may remove messages' : 'removes no message now'}.`;
}

export const Warnings = ({ texts }) => texts?.length > 0 && html`<ul class="warnings" role="alert">${
    texts.map(text => html`<li><${Text} text=${text} /></li>`)}</ul>`;

const Price = ({ price }) => html`<div class=${`finding card ${endangered(price).length ? 'warn' : 'ok'}`} role="alert">
    <b>${headline(price)}</b>
    <ul>${[...new Set([...endangered(price), ...price.mailboxes])].slice(0, SHOWN_MAX).map(m => html`<li>
        <${Name} text=${m.queue ?? m.mailbox} />${m.text && html`: <${Text} text=${m.text} />`}
        ${m.begins_to_drop && html`<p>At its limit, it will drop the oldest messages instead of rejecting new ones.</p>`}
        <p class="quiet"><${Text} text=${m.deleted ? 'is deleted' : m.settings.map(s => `${s.setting} from '${s.from}' to '${s.to}'`).join('; ')} /></p></li>`)}
    </ul>
    ${price.mailboxes.length > SHOWN_MAX && html`<p class="quiet">and ${count(price.mailboxes.length - SHOWN_MAX)} more</p>`}
    <${Warnings} texts=${[...price.not_carried_over ?? [], ...price.warnings ?? []]} />
</div>`;

// props: title, label, change(fields of the form) -> [method, path, input], done(fields) -> what to show;
// destroys: more than messages is lost; direct: a change without a loss or a warning is made at the first press; danger, replaces: see Action
export class Priced extends Component {
    run = async fields => {
        const change = await this.props.change(fields), [method, path, input] = change;
        const shown = this.state.of === JSON.stringify(change) && this.state.price;
        const price = await (path.startsWith('api/v1/') ? send(method, path, { ...input, dry_run: true }) : send(method, `${path}?dry-run=true`, input));
        const harmless = this.props.direct && !endangered(price).length && !price.warnings?.length;
        if (shown ? hasRisen(shown, price) : !harmless) {
            this.setState({ price, of: JSON.stringify(change) });
            if (shown)
                throw new Error('The impact has grown. Nothing was changed.');
            return '';
        }
        this.setState({ price: null });
        await send(method, path, input);
        return this.props.done(fields);
    };

    // The check box keeps a double click, or a key that is held, from skipping the price.
    render({ title, label, destroys, direct, danger, replaces, children }, { price }) {
        return html`<${Action} title=${title} danger=${danger} replaces=${replaces} label=${price || direct ? label : 'Show the impact'} run=${this.run}
            onInput=${e => e.target.name && this.setState({ price: null })}>
            ${children}${price && html`<${Price} price=${price} />`}
            ${price && (destroys || losing(price).length > 0) && html`<label class="check" key=${affected(price)}><input type="checkbox" required />I accept this loss</label>`}
        <//>`;
    }
}
