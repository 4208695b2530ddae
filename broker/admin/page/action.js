// SPDX-License-Identifier: Apache-2.0
// A form that changes something in the cluster, and shows the result beside its button.
import { Text, withLocalTimes } from './format.js';
import { Component, html } from './html.js';

const PAUSE_MS = 500; // after an action, another press counts only once the form is edited

// The second click of a double click may hit another button, which has taken the place of the first.
addEventListener('click', event => {
    if (event.detail > 1 && event.target.closest('.action button, .more button')) {
        event.preventDefault();
        event.stopPropagation();
    }
}, true);

const ignoreHeldEnter = event => {
    if (event.repeat && event.key === 'Enter' && !event.target.matches('textarea'))
        event.preventDefault();
};

// Sends the form only if the values that it has shown are still there. Afterwards its fields follow the feed again.
async function replace(feed, form, send) {
    const shown = JSON.stringify(feed.value);
    await feed.fetch();
    if (feed.error || JSON.stringify(feed.value) !== shown)
        throw new Error(`Nothing was changed: ${feed.error?.text ?? 'the stored values have just changed. Check the form, and send it again'}.`);
    const result = await send();
    if (result) {
        await feed.fetch();
        form.reset();
    }
    return result;
}

// The text for a change that was made, with the remarks of the node's reply.
export const withNotes = (text, { notes = [], warnings = [] }) =>
    [text, ...[...notes, ...warnings].map(note => `${note[0].toUpperCase()}${withLocalTimes(note.slice(1))}.`)].join(' ');

// Like the command line, the node accepts a creation that changes nothing.
export const created = reply => withNotes(reply.new ? 'Created.' : 'It exists already, with these settings.', reply);

// props: label, run(fields of the form) -> what to show; optional: question (asked first), title, onInput,
// danger (the change destroys something), replaces (the feed of the values that the form shows and replaces)
export class Action extends Component {
    submit = async event => {
        event.preventDefault();
        const { question, run, replaces } = this.props, form = event.target;
        if (this.state.busy || this.state.pause || (question && !window.confirm(question)))
            return;
        const fields = Object.fromEntries(new FormData(form));
        this.setState({ busy: true, result: '' });
        try {
            this.setState({ failed: false, result: await (replaces ? replace(replaces, form, () => run(fields)) : run(fields)) });
        } catch (error) {
            this.setState({ failed: true, result: error.message });
        }
        this.setState({ busy: false, pause: setTimeout(this.endPause, PAUSE_MS) });
        window.dispatchEvent(new Event('changed'));
    };

    endPause = () => {
        clearTimeout(this.state.pause);
        this.setState({ pause: 0 });
    };

    edited = event => {
        this.endPause();
        this.props.onInput?.(event);
    };

    // A button that is really disabled would lose the keyboard's focus.
    render({ label, title, danger, children }, { busy, pause, failed, result }) {
        return html`<form class=${danger ? 'action danger' : 'action'} aria-label=${title} onSubmit=${this.submit} onInput=${this.edited}
            onKeyDown=${ignoreHeldEnter}>${title && html`<h3>${title}</h3>`}${children}
            <p><button aria-disabled=${Boolean(busy || pause)}>${label}</button>
                <span aria-live="polite" class=${failed ? 'failed' : 'done'}>${typeof result === 'string' && html`<${Text} text=${result} />`}</span></p></form>`;
    }
}

// A form that is folded away until it is needed. Its fields exist only while it is open.
export class Folded extends Component {
    render({ label, wide, children }, { open = this.props.opened }) {
        return html`<details class=${wide ? 'folded wide' : 'folded'} open=${this.props.opened} onToggle=${e => this.setState({ open: e.target.open })}>
            <summary>${label}</summary>${open && html`<div class="actions">${children}</div>`}</details>`;
    }
}
