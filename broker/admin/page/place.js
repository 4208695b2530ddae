// SPDX-License-Identifier: Apache-2.0
// What the page shows is in its address, so that a reload and the back button keep it: #mailbox=orders

export const place = () => Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

// The chosen virtual host stays, unless `to` has its own.
export function link(to) {
    const given = Object.entries({ vhost: place().vhost, ...to }).filter(([, value]) => value !== undefined);
    return `#${new URLSearchParams(given)}`;
}

// The given values as the arguments of a request.
export const query = values => new URLSearchParams(Object.entries(values).filter(([, value]) => value));

// Without a new entry in the history: for what is typed and sorted.
export function go(to) {
    history.replaceState(null, '', link(to));
    dispatchEvent(new HashChangeEvent('hashchange'));
}

// To another page, as a link would go.
export function leave(to) {
    location.hash = link(to);
}
