// SPDX-License-Identifier: Apache-2.0
// A form that changes something in the cluster, and shows the result beside its button.
import { Text } from './format.js';
import { Component, html } from './html.js';

// props: label, run(fields of the form) -> what to show; optional: question (asked first), title, onInput,
// danger (the change destroys something)
export class Action extends Component {
    submit = async event => {
        event.preventDefault();
        const { question, run } = this.props;
        if (this.state.busy || (question && !window.confirm(question)))
            return;
        this.setState({ busy: true, result: '' });
        try {
            this.setState({ busy: false, failed: false, result: await run(Object.fromEntries(new FormData(event.target))) });
        } catch (error) {
            this.setState({ busy: false, failed: true, result: error.message });
        }
        window.dispatchEvent(new Event('changed'));
    };

    // A button that is really disabled would lose the keyboard's focus.
    render({ label, title, onInput, danger, children }, { busy, failed, result }) {
        return html`<form class=${danger ? 'action danger' : 'action'} aria-label=${title} onSubmit=${this.submit} onInput=${onInput}>${title && html`<h3>${title}</h3>`}${children}
            <p><button aria-disabled=${Boolean(busy)}>${label}</button>
                <span aria-live="polite" class=${failed ? 'failed' : 'done'}>${typeof result === 'string' && html`<${Text} text=${result} />`}</span></p></form>`;
    }
}

// A form that is folded away until it is needed. Its fields exist only while it is open.
export class Folded extends Component {
    render({ label, wide, children }, { open }) {
        return html`<details class=${wide ? 'folded wide' : 'folded'} onToggle=${e => this.setState({ open: e.target.open })}>
            <summary>${label}</summary>${open && html`<div class="actions">${children}</div>`}</details>`;
    }
}
