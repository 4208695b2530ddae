// SPDX-License-Identifier: Apache-2.0
// The page of one mailbox: its state on the first screen, then its messages, bindings and actions.
import { BindingTable, exchangesPath, NewBinding } from './bindings.js';
import { Field } from './fields.js';
import { printable } from './format.js';
import { html } from './html.js';
import { Actions, DestructiveActions, filledAside } from './mailbox_actions.js';
import { SettingsForm } from './mailbox_settings.js';
import { History, retains, rightsOn, State, subscriptionsOf } from './mailbox_state.js';
import { Matches } from './matches.js';
import { Messages, pagePath } from './messages.js';
import { link, query } from './place.js';
import { api } from './request.js';
import { Section, Subject } from './section.js';

// The subscription whose messages are shown; undefined: the scheduled ones. mailbox: null until it has arrived.
function shownSubscription(place, mailbox) {
    if (place.scheduled)
        return undefined;
    const names = mailbox ? subscriptionsOf(mailbox).map(s => s.name) : [];
    return place.subscription ?? (names.length === 0 || mailbox.stream || names.includes('default') ? 'default' : names[0]);
}

// Without logins, everybody may read messages, and nobody may change anything.
const rightsOf = ({ user, rights }) => (user.value?.name === null ? { consume: true } : rights?.value ?? {});
const mayReadAny = may => [may, ...Object.values(may.subscriptions ?? {})].some(rights => rights.consume);

// A request's head has a limit, so the page offers for further subscriptions what it offers for their mailbox.
const RIGHTS_ASKED_MAX = 64;
const subscriptionNames = mailbox => subscriptionsOf(mailbox).slice(0, RIGHTS_ASKED_MAX).map(s => s.name).filter(name => name !== 'default').join();

// The path changes with a stream's subscriptions. The known rights stay meanwhile, or the forms would vanish with their input.
function rightsFeed(name, mailbox, oldFeed) {
    const start = `api/v1/rights?${query({ mailbox: name, queue: mailbox.queue })}`;
    const subscriptions = mailbox.stream && subscriptionNames(mailbox);
    const path = subscriptions ? `${start}&${query({ subscriptions })}` : start;
    return [path, 4000, oldFeed?.path.startsWith(start)];
}

function feedsOf(place, feeds) {
    const { mailbox } = place, own = api`v1/mailboxes/${mailbox}`, known = feeds.mailbox?.path === own ? feeds.mailbox.value : null;
    if (feeds.mailbox?.path === own && feeds.mailbox.error?.code === 'DENIED')
        return { mailbox: [own] }; // each further refusal would be an event
    return {
        mailbox: [own],
        rights: known && rightsFeed(mailbox, known, feeds.rights),
        settings: [`${own}/settings`, 4000],
        chart: [`${own}/history`, 5000],
        messages: known && mayReadAny(rightsOf(feeds)) && [pagePath(place, shownSubscription(place, known)), 4000, place.from],
        bindings: [exchangesPath({ mailbox }), 15000],
        explain: [`${own}/explain`, 4000],
    };
}

function Shortcut({ to }) {
    const jump = () => {
        const section = document.querySelector(`section[aria-label="${to}"]`);
        section.scrollIntoView();
        section.querySelector('a, summary, select, input, textarea, button')?.focus({ preventScroll: true });
    };
    return html`<button onClick=${jump}>${to}</button>`;
}

const Editor = ({ feeds: { mailbox, settings, settingsTable } }) => html`<${Section} title="Settings" feed=${settings}
    body=${() => settingsTable.value && html`<div class="actions">
        <${SettingsForm} mailbox=${mailbox.value} settings=${settings.value} table=${settingsTable.value.settings} /></div>`} />`;

function Mailbox({ feeds, place }) {
    const { mailbox: feed } = feeds, { queue = place.mailbox, vhost, stream } = feed.value ?? {};
    const may = { ...rightsOf(feeds), ...stream && { redrive: false, drain: false } }; // only retention removes a stream's messages
    const subscription = shownSubscription(place, feed.value);
    const subject = { kind: 'mailbox', name: queue, vhost, feed, remark: queue !== place.mailbox && `(mailbox ${printable(place.mailbox)})` };
    if (place.edit && may.manage) {
        return html`<${Subject} ...${subject} aside=${html`<a href=${link({ mailbox: place.mailbox })}>Back to the mailbox</a>`}>
            <${Editor} feeds=${feeds} /><//>`;
    }
    const subscriptions = stream ? subscriptionsOf(feed.value).map(s => s.name).filter(name => name !== 'default') : [];
    const [purgeable, deletable] = ['drain', 'manage'].map(right => subscriptions.filter(name => rightsOn(name, rightsOf(feeds))[right]));
    const mayRewind = name => rightsOn(name, may).manage && (!stream || may.consume || may.bind_from);
    const rewindable = retains(feed.value) ? subscriptionsOf(feed.value).map(s => s.name).filter(mayRewind) : [];
    const aside = filledAside(place.mailbox, feeds.explain?.value?.findings);
    const acts = may.publish || may.redrive || rewindable.length > 0;
    const destroys = may.drain || may.manage || purgeable.length + deletable.length > 0;
    const below = [feeds.messages && 'Messages', may.consume && 'Search', 'Bindings', acts && 'Actions', destroys && 'Danger zone'].filter(Boolean);
    return html`<${Subject} ...${subject} aside=${html`<div class="shortcuts">${below.map(to => html`<${Shortcut} key=${to} to=${to} />`)}</div>`}>
        <${State} feeds=${feeds} name=${place.mailbox} may=${may} />
        <${History} feed=${feed} />
        ${feeds.messages && html`<${Messages} feed=${feeds.messages} place=${place} subscriptions=${feed.value ? subscriptionsOf(feed.value) : []}
            may=${rightsOn(subscription, may)} stream=${stream} subscription=${subscription} />`}
        ${may.consume && html`<${Section} title="Search" feed=${feed} body=${() => html`<${Matches} key=${feed.path} path=${feed.path} place=${place} may=${may} />`} />`}
        <${Section} title="Bindings" feed=${feeds.bindings} body=${() => html`
            ${may.bind_to && html`<${NewBinding} path=${feed.path}><${Field} label="From exchange" name="name" required /><//>`}
            <${BindingTable} feed=${feeds.bindings} without=${['Goes to']} empty="No exchange is bound to this mailbox." />`} />
        ${acts && html`<${Section} title="Actions" feed=${feed}
            body=${() => html`<${Actions} path=${feed.path} may=${may} aside=${aside} rewindable=${rewindable} />`} />`}
        ${destroys && html`<${Section} title="Danger zone" feed=${feed}
            body=${() => html`<${DestructiveActions} path=${feed.path} mailbox=${feed.value} may=${may} aside=${aside} purgeable=${purgeable} deletable=${deletable} />`} />`}
        ${feeds.user.value?.admin && feeds.rights?.value && !acts && !destroys && html`<p class="empty">Actions need a permission on this mailbox,
            also for an administrator: <a href=${link({ user: feeds.user.value.name })}>set yours</a>.</p>`}
        ${feeds.user.value?.name === null && html`<p class="empty">Changes on this page need a login, and so a cluster with TLS.</p>`}
    <//>`;
}

export const mailboxPage = { feeds: feedsOf, Shown: Mailbox };
