// SPDX-License-Identifier: Apache-2.0
// A part of the page that shows one feed. Old values are greyed out and carry their time.
import { clock, Host, Name, Text } from './format.js';
import { html } from './html.js';
import { go } from './place.js';

function note(feed) {
    if (feed.value)
        return feed.old ? `Old values, from ${clock(feed.at)}` : '';
    return feed.error && feed.error.code !== 'offline' ? feed.error.text : 'Loading';
}

export const Section = ({ title, feed, aside, body }) => html`
    <section class=${feed.old ? 'old' : ''} aria-label=${title}>
        <header><h2>${title}</h2><span class="note"><${Text} text=${note(feed)} /></span>${aside}</header>
        ${feed.value && html`<div class="values">${body()}</div>`}
    </section>`;

// The address has the text without surrounding spaces. The field keeps them, because another word may follow.
export function Search({ place, what }) {
    const typed = document.getElementById('search')?.value ?? '', search = place.search ?? '';
    return html`<input type="search" id="search" placeholder="Search" aria-label=${`Search ${what}`} aria-keyshortcuts="/"
        value=${typed.trim() === search ? typed : search} onInput=${e => go({ ...place, search: e.target.value.trim() || undefined, limit: undefined })} />`;
}

// The heading of the page of one object, and the page if the object is there.
export function Subject({ kind, name, vhost, remark, feed, missing, aside, children }) {
    const gone = { NOT_FOUND: `There is no ${kind} with this name (any more).`, DENIED: `You may not see this ${kind}.` }[missing ? 'NOT_FOUND' : feed.error?.code];
    return html`<div class="subject"><h1 class="name"><${Name} text=${name} /><${Host} vhost=${vhost} />${remark && html` <span class="quiet">${remark}</span>`}</h1>
            ${!gone && aside}</div>
        ${gone ? html`<p class="finding card warn">${gone}</p>` : children}`;
}
