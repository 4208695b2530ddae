// SPDX-License-Identifier: Apache-2.0
// The state of the cluster in one sentence or two, and how bad it is: ok, warn, bad, unknown.
import { list, plural } from './format.js';

const standsBy = cluster => cluster?.nodes.some(n => n.name === cluster.node && n.stands_by);

export const siteLevel = ({ state }) => ({ none: 'ok', following: 'ok', superseded: 'bad' })[state] ?? 'warn';

function sites(cluster) {
    const s = cluster.sites;
    if (!s || s.state === 'none')
        return ['ok', ''];
    const texts = { superseded: `Site ${s.own} is superseded: export its messages.`, switching: 'The sites are switching.' };
    const own = standsBy(cluster) ? `This is the standby of site ${s.active}. It` : `Standby ${s.standby}`;
    return [siteLevel(s), texts[s.state] ?? `${own} is ${s.state}.`];
}

function nodes(cluster) {
    const members = cluster.nodes.filter(n => n.state !== 'left');
    const down = members.filter(n => n.state === 'dead' || n.state === 'suspect').map(n => n.name);
    const up = members.length - down.length;
    if (cluster.waiting_for?.length)
        return ['warn', `The cluster is forming and waits for ${list(cluster.waiting_for.map(w => w.name))}.`];
    if (cluster.cut_off && standsBy(cluster))
        return ['bad', `Node ${cluster.node} has no contact with the active site.`];
    if (cluster.cut_off) // its warning has the rest of the advice
        return ['bad', `Node ${cluster.node} reaches no majority${down.length ? `: start ${list(down)}` : ''}.`];
    if (down.length) {
        const who = `${down.length > 1 ? 'Nodes' : 'Node'} ${list(down)} ${down.length > 1 ? 'are' : 'is'} down`;
        const serving = members.some(n => down.includes(n.name) && !n.stands_by);
        return [serving ? 'bad' : 'warn', `${who}, ${up} of ${members.length} ${up === 1 ? 'is' : 'are'} up.`];
    }
    if (!cluster.controller)
        return ['bad', 'The cluster has no controller.'];
    return ['ok', members.length === 1 ? `Node ${members[0].name} is up.` : `All ${members.length} nodes are up.`];
}

function processes(cluster) {
    const late = cluster.nodes.filter(n => ['alive', 'draining', 'drained'].includes(n.state))
        .flatMap(n => n.processes.filter(p => p.state !== 'ready').map(p => `${p.role} of ${n.name} is ${p.state}`));
    if (!late.length)
        return ['ok', ''];
    return ['warn', late.length > 2 ? `${late.length} processes are not ready.` : `Process ${list(late)}.`];
}

function attention({ attention: count, complete, losses }, vhost) {
    const where = vhost ? ' in this virtual host' : '';
    if (count)
        return ['warn', `${plural(count, 'mailbox needs', 'mailboxes need')} attention${where}.`];
    if (!complete)
        return ['warn', 'Some mailboxes do not answer.'];
    return ['ok', losses ? '' : `No mailbox needs attention${where}.`];
}

const lost = ({ losses }) => (losses ? ['warn', `${plural(losses, 'mailbox has', 'mailboxes have')} lost messages within the last hour.`] : ['ok', '']);

const mailboxes = (feed, vhost) => (feed.old ? [['unknown', 'The state of the mailboxes is unknown.']]
    : [attention(feed.value, vhost), lost(feed.value)]);

const levels = ['ok', 'unknown', 'warn', 'bad'];

// cluster null: the user may not see it.
export function health(cluster, mailboxFeed, vhost) {
    const warnings = cluster?.warnings ?? [], dead = !mailboxFeed.old && mailboxFeed.value.dead_letters;
    const parts = [...cluster ? [nodes(cluster), processes(cluster), sites(cluster)] : [],
        ...standsBy(cluster) ? [] : mailboxes(mailboxFeed, vhost), [warnings.length ? 'warn' : 'ok']];
    if (cluster?.sites?.state === 'superseded') // its view of the other site is outdated
        return { level: 'bad', text: sites(cluster)[1], notes: warnings.filter(w => w.kind === 'superseded').map(w => w.text) };
    return {
        level: levels[Math.max(...parts.map(([level]) => levels.indexOf(level)))],
        text: parts.map(([, text]) => text).filter(Boolean).join(' '),
        more: dead ? `${plural(dead, 'mailbox holds', 'mailboxes hold')} dead letters.` : '',
        notes: [...warnings.map(w => w.text), ...cluster?.balancing_paused ? ['balancing is paused'] : [],
            ...cluster?.trial ? [cluster.trial.text] : []],
    };
}
