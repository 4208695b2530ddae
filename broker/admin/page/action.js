// SPDX-License-Identifier: Apache-2.0
// A form that changes something in the cluster, and shows the result beside its button.
import { address } from './feed.js';
import { Text } from './format.js';
import { Component, html } from './html.js';

const REPLY_MS_MAX = 120000;

export async function post(path, input) {
    const reply = await fetch(address(path), {
        method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(input),
        signal: AbortSignal.timeout(REPLY_MS_MAX),
    }).catch(() => {
        throw new Error('No reply: the change may or may not have been made.');
    });
    if (reply.headers.get('Content-Type') !== 'application/json')
        throw new Error(await reply.text());
    const value = await reply.json();
    if (value.error)
        throw new Error(`${value.error.text}${value.moved ? ` (after ${value.moved} were moved)` : ''}`);
    return value;
}

// props: label, path; optional: question (asked first), input(fields of the form; may be async), done(reply) -> text
export class Action extends Component {
    submit = async event => {
        event.preventDefault();
        const { path, question, input, done } = this.props;
        if (this.state.busy || (question && !window.confirm(question)))
            return;
        this.setState({ busy: true, text: '' });
        try {
            const reply = await post(path, await input?.(Object.fromEntries(new FormData(event.target))) ?? {});
            this.setState({ busy: false, failed: false, text: done?.(reply) });
        } catch (error) {
            this.setState({ busy: false, failed: true, text: error.message });
        }
        window.dispatchEvent(new Event('changed'));
    };

    render({ label, children }, { busy, failed, text }) {
        return html`<form class="action" onSubmit=${this.submit}>${children}
            <p><button disabled=${busy}>${label}</button>
                <span aria-live="polite" class=${failed ? 'failed' : 'done'}><${Text} text=${text ?? ''} /></span></p></form>`;
    }
}
