// SPDX-License-Identifier: Apache-2.0
// The forms for mailroom's settings, and the pages that show a busy cluster on one screen.
import assert from 'node:assert/strict';
import { background, endCluster, eventually, killNode, mailroom, startCluster } from './nodes.mjs';
import { closeBrowser, complaints, follow, form, open, photograph, press, ready, row, run, section, submit, unfold, visit } from './pages.mjs';

const shown = async name => JSON.parse(await mailroom('--json', 'mailbox', 'show', name));
const clients = [];

async function expectSettings(name, expected) {
    const all = await shown(name);
    assert.deepEqual(Object.fromEntries(Object.keys(expected).map(field => [field, all[field]])), expected);
}

function start(...words) {
    clients.push(background(...words));
    return clients.at(-1);
}

function keepPublishing(mailbox, linesPerTick) {
    const { stdin } = start('publish', mailbox, '--lines');
    stdin.on('error', () => {}); // the client is killed at the end
    setInterval(() => stdin.write('<img src=x>\n'.repeat(linesPerTick)), 200).unref();
}

async function expectOnFirstScreen(page, title, parts) {
    await parts.first().waitFor();
    for (const [width, height] of [[1300, 800], [1366, 768]]) {
        await page.setViewportSize({ width, height });
        await page.screenshot({ path: `${title}-${width}.png` });
        const bottom = await parts.evaluateAll(all => Math.max(...all.map(part => part.getBoundingClientRect().bottom + scrollY)));
        assert.ok(bottom <= height, `${title} ends at ${bottom} of ${height} px`);
    }
}

// ---- settings ----

async function aNewMailboxGetsItsSettings(page) {
    await mailroom('mailbox', 'create', 'tasks.dead');
    await follow(page, 'Mailboxes');
    await section(page, 'Nodes').waitFor({ state: 'detached' });
    const creation = await unfold(page, 'New mailbox');
    await submit(creation, { name: 'tasks', ttl: 'soon' }, 'Create', "wrong ttl 'soon', expected");
    await submit(creation, { type: ['amqp'], ttl: '', dispatch: ['least-loaded'], partitions: '2', 'max-deliveries': '3', 'dead-letter': 'tasks.dead',
        args: 'max-messages=5\n<b>x\u202e=1' }, 'Create', "'max-messages' has no effect; use the setting");
    await assert.rejects(shown('tasks'), /not found/);
    await photograph(page, 'new-mailbox');
    await submit(creation, {}, 'Create anyway', 'Created.');
    await expectSettings('tasks', { dispatch: 'least-loaded', max_deliveries: 3, dead_letter: 'tasks.dead', max_messages: 0 });
    assert.equal((await shown('tasks')).partitions.length, 2);
    await submit(creation, { name: 'log ', type: ['stream'], retain: '7d' }, 'Create', 'Created.');
    await expectSettings('log', { stream: true, retain_ms: 7 * 86400000 });
    await submit(creation, { name: 'ledger', type: ['amqp-quorum'], retain: '', 'ordered-keys': ['true'] }, 'Create', 'stops its key for good');
    await submit(creation, {}, 'Create anyway', 'Created.');
    await expectSettings('ledger', { ordered_keys: true, route: 'key' });
    await submit(creation, { name: 'hooks', 'ordered-keys': [''], 'key-limit': '4' }, 'Create', 'Created.');
    await expectSettings('hooks', { key_limit: 4, route: 'key' });
    await mailroom('publish', 'hooks', 'call', '--key', '<b>acme', '--count', '10');
    await visit(page, { mailbox: 'hooks' });
    await section(page, 'Longest lines').getByText('<b>acme').waitFor();
    await section(page, 'Counts').getByText('Runnable').waitFor();
    await visit(page, { mailbox: 'tasks' });
    await section(page, 'Settings').getByText("the argument '<b>x\\u202e' has no effect").waitFor();
}

async function onlyChangedFieldsAreSent(page) {
    await follow(page, 'Change settings');
    const editor = form(page, 'Change the settings');
    await submit(editor, {}, 'Save', 'No field was changed.');
    await mailroom('mailbox', 'update', 'tasks', '--ack-timeout', '7m');
    await submit(editor, { dispatch: ['round-robin'], 'max-deliveries': '' }, 'Save', 'Saved.');
    await expectSettings('tasks', { dispatch: 'round-robin', max_deliveries: 0, ack_timeout_ms: 420000, dead_letter: 'tasks.dead' });
    await mailroom('policy', 'set', 'fair', '^tasks$', '--operator', '--dispatch', 'least-loaded');
    await submit(editor, { dispatch: ['round-robin'] }, 'Save', "but operator policy 'fair' goes before it");
    await submit(editor, {}, 'Save', 'Saved.');
    await editor.getByText('Now least-loaded, by operator policy fair.').waitFor();
}

async function aLossIsAskedForFirst(page) {
    await mailroom('publish', 'tasks.dead', 'job', '--count', '10');
    await visit(page, { mailbox: 'tasks.dead', edit: 1 });
    await page.getByRole('heading', { name: 'tasks.dead' }).waitFor();
    const editor = form(page, 'Change the settings');
    await submit(editor, { 'max-messages': '3', overflow: ['drop-oldest'] }, 'Save', 'removes 7 stored messages.');
    await press(editor, 'Save'); // without accepting the loss
    await photograph(page, 'edit');
    assert.equal(await ready('tasks.dead'), 10);
    await editor.getByLabel('I accept').check();
    await submit(editor, {}, 'Save', 'Saved.');
    await expectSettings('tasks.dead', { max_messages: 3, overflow: 'drop-oldest' });
}

async function aPolicyHasTheSameFields(page) {
    await follow(page, 'Policies');
    const creation = await unfold(page, 'New policy');
    await submit(creation, { name: 'cap', pattern: '^tasks$', 'max-messages': '50000', 'max-deliveries': '4', definition: 'queue-mode=lazy' },
        'Show the impact', 'queue-mode has no effect');
    await submit(creation, {}, 'Create', 'Created.');
    await expectSettings('tasks', { max_messages: 50000, max_deliveries: 4, overflow: 'reject' });
    await page.getByRole('row').filter({ hasText: /max-messages\s*50000/ }).getByRole('link').click();
    const editor = form(page, 'Change the policy');
    await submit(editor, { 'max-deliveries': '' }, 'Show the impact', 'changes 1 mailbox');
    await submit(editor, {}, 'Save', 'Saved.');
    await expectSettings('tasks', { max_messages: 50000, max_deliveries: 0 });
}

async function oneSubscriptionIsPurgedAndDeleted(page) {
    const waiting = async () => (await shown('audit')).partitions[0].subscriptions.map(s => `${s.name} ${s.ready}`).sort().join();
    await mailroom('mailbox', 'create', 'audit', '--stream');
    for (const name of ['five', 'six'])
        await mailroom('subscription', 'create', 'audit', name);
    await mailroom('publish', 'audit', 'entry', '--count', '3');
    await visit(page, { page: 'mailboxes', search: 'audit/six' });
    await follow(page, 'audit');
    for (const [label, left] of [['Purge', 'five 3,six 0'], ['Delete', 'five 3']]) {
        page.once('dialog', dialog => dialog.accept());
        await submit(form(page, `${label} a subscription`), { subscription: ['six'] }, label, `${label}d six.`);
        await eventually(left, async () => await waiting() === left);
    }
}

async function typedTextOutlastsANewSubscription(page) {
    const body = form(page, 'Publish a message').getByLabel('Body');
    await body.fill('half typed');
    const rights = page.waitForResponse(/rights.*seven/);
    await mailroom('subscription', 'create', 'audit', 'seven');
    await rights;
    assert.equal(await body.inputValue(), 'half typed');
}

// ---- traffic ----

async function theFloodComesFirst(page) {
    await mailroom('mailbox', 'create', 'idle'); // so that its chart has begun when it is needed
    keepPublishing('log', 1);
    keepPublishing('tasks', 40);
    start('consume', 'log', '--from', 'first', '--exec', 'sleep 1');
    for (let i = 0; i < 10; i++)
        start('consume', 'tasks');
    await follow(page, 'Connections');
    const first = page.locator('tbody tr:first-child');
    const busy = label => first.filter({ has: page.locator(`[data-label="${label}"]`, { hasText: /[1-9]/ }) });
    await busy('In /s').getByRole('link', { name: 'tasks' }).waitFor();
    await photograph(page, 'rates');
    await press(page, 'Out /s');
    await busy('Out /s').waitFor();
}

async function aBusyMailboxFitsOneScreen(page) {
    await visit(page, { mailbox: 'tasks' });
    await section(page, 'Consumers').getByRole('row').nth(10).waitFor();
    await page.locator('.finding').waitFor();
    await page.locator('.chart').first().waitFor();
    await expectOnFirstScreen(page, 'busy', page.locator('.screen section'));
    assert.deepEqual(await section(page, 'Actions').locator('h3').allInnerTexts(), ['Publish a message', 'Move messages']);
    assert.deepEqual(await section(page, 'Danger zone').getByRole('button').allInnerTexts(), ['Purge', 'Delete']);
}

async function aStreamShowsItsReaders(page) {
    await follow(page, 'Mailboxes');
    await row(page, 'log').getByText('a reader lags by').waitFor();
    assert.equal(await row(page, 'log').locator('.consumers').innerText(), '1');
    await follow(page, 'log');
    await section(page, 'Readers').locator('[data-label=Lag]', { hasText: /[1-9]/ }).waitFor();
    await page.locator('.legend').filter({ hasText: /Published\s*[\d.]*[1-9]/ }).waitFor();
    await page.locator('.finding').waitFor();
    assert.doesNotMatch(await page.locator('main').innerText(), /Redrive|Purge|no leader|overflow/);
    await expectOnFirstScreen(page, 'stream', page.locator('.screen section'));
    await photograph(page, 'stream');
}

async function noAxisRepeatsALabel(page) {
    await page.evaluate(() => {
        window.plots = [];
        window.uPlot = new Proxy(window.uPlot, { construct: (Plot, given) => window.plots[window.plots.push(new Plot(...given)) - 1] });
    });
    await visit(page, { mailbox: 'idle' });
    const labels = () => window.plots.find(plot => plot.root.closest('.chart')?.textContent.includes('Waiting'))?.axes[1]._values;
    assert.deepEqual(await eventually('the chart of messages', () => page.evaluate(labels)), ['0', '1']);
}

async function aDeadNodeIsOnTheFirstScreen(page) {
    await killNode('n3');
    await follow(page, 'Overview');
    await expectOnFirstScreen(page, 'node-down', page.locator('.node:not(.ok)').filter({ hasText: 'n3' }));
    await follow(page, 'Nodes');
    await page.locator('tbody tr:first-child').filter({ hasText: /n3.*(Down|Not answering)/ }).waitFor();
    await photograph(page, 'nodes');
}

let passed = false;
try {
    await run(await open(await startCluster()), [aNewMailboxGetsItsSettings, onlyChangedFieldsAreSent, aLossIsAskedForFirst, aPolicyHasTheSameFields,
        oneSubscriptionIsPurgedAndDeleted, typedTextOutlastsANewSubscription, theFloodComesFirst, aBusyMailboxFitsOneScreen, aStreamShowsItsReaders,
        noAxisRepeatsALabel, aDeadNodeIsOnTheFirstScreen]);
    assert.deepEqual(complaints, [], 'the browser complains about nothing');
    passed = true;
} finally {
    clients.forEach(client => client.kill('SIGKILL'));
    await closeBrowser();
    await endCluster(passed);
}
