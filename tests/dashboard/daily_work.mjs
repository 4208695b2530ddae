// SPDX-License-Identifier: Apache-2.0
// An administrator sets a tenant up in the dashboard, its user works there, and the administrator removes it again.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { background, endCluster, mailroom, startCluster } from './nodes.mjs';
import { closeBrowser, complaints, confirm, follow, form, open, photograph, press, row, run, section, submit, unfold, visit } from './pages.mjs';

const HOST = 'shop/eu', QUEUE = 'own <b>50%?', PASSWORD = 'a-long-password';

const inHost = (...words) => mailroom('--vhost', HOST, ...words);
const shown = async queue => JSON.parse(await inHost('--json', 'mailbox', 'show', queue));
const waiting = async queue => (await shown(queue)).partitions[0].subscriptions[0].ready;
const offered = page => page.locator('main .action button, main .folded summary, main section > header a').allInnerTexts();

async function tabTo(page, target) {
    await target.waitFor();
    for (let presses = 0; !await target.evaluate(element => element === document.activeElement); presses++) {
        assert.ok(presses < 100, `the Tab key reaches ${target}`);
        await page.keyboard.press('Tab');
    }
}

async function enter(page, target, text = '') {
    await tabTo(page, target);
    await page.keyboard.type(text);
    await page.keyboard.press('Enter');
}

// ---- the administrator ----

async function aHostIsCreatedByKeyboard(page) {
    await enter(page, page.getByRole('link', { name: 'Virtual hosts' }));
    await enter(page, page.getByText('New virtual host'));
    await enter(page, page.getByLabel('Name', { exact: true }), HOST);
    await page.getByText('Created.').waitFor();
    await page.getByRole('button', { name: 'Create', disabled: false }).waitFor();
    await page.keyboard.press('Enter');
    await page.getByText('This name is taken.').waitFor();
    await page.getByRole('link', { name: HOST }).waitFor();
    await photograph(page, 'hosts');
    await enter(page, page.getByRole('link', { name: HOST }));
    await enter(page, page.getByLabel('Queues'), '77');
    await page.getByText('Saved.').waitFor();
    assert.match(await mailroom('vhost', 'show', HOST), /77/);
    await photograph(page, 'host');
}

async function aUserGetsPermissionsAndLimits(page) {
    await follow(page, 'Users');
    await submit(await unfold(page, 'New user'), { name: 'bea', password: PASSWORD, management: true }, 'Create');
    await submit(await unfold(page, 'Set permissions'), { vhost: [HOST], configure: '^own', write: '^own', read: '^own' }, 'Set', 'Set.');
    await page.getByRole('row').filter({ hasText: '^own' }).waitFor();
    await submit(form(page, 'Limits'), { 'max-channels': '66' }, 'Save limits', 'Saved.');
    await submit(form(page, 'Password and tags'), {}, 'Save', 'Saved.'); // the password stays
    assert.match(await mailroom('user', 'show', 'bea'), /\b66\b/);
    await photograph(page, 'account');
}

// ---- the tenant's user ----

async function aMessageFindsItsWay(page) {
    await submit(await unfold(page, 'New mailbox'), { name: QUEUE, type: ['amqp'], args: 'x-max-length=500' }, 'Create', 'Created.');
    assert.equal((await shown(QUEUE)).max_messages, 500);
    assert.deepEqual(await page.locator('nav a').allInnerTexts(), ['Overview', 'Mailboxes', 'Exchanges']);
    await submit(page, { name: 'foreign' }, 'Create', /configure access .* refused/);
    await follow(page, 'Exchanges');
    await submit(await unfold(page, 'New exchange'), { name: 'own.events', type: ['topic'] }, 'Create', 'Created.');
    await follow(page, 'own.events');
    await submit(await unfold(page, 'New binding'), { name: QUEUE, key: 'paid now.#' }, 'Bind', 'Bound.');
    await submit(section(page, 'Actions'), { key: 'paid now.eu', body: 'one', properties: 'correlation_id=42\npriority=1' },
        'Publish', `The message went to ${QUEUE}.`);
    await submit(section(page, 'Actions'), { key: '<i>piad' }, 'Publish', 'the message went nowhere');
    await section(page, 'Exchange').getByText('<i>piad').waitFor();
    await photograph(page, 'exchange');
    await confirm(page, () => press(page, 'Unbind'));
    await page.getByText('Nothing is bound').waitFor();
    await confirm(page, () => press(page, 'Delete'));
    await page.getByText('New exchange').waitFor();
    assert.doesNotMatch(await inHost('exchange', 'list'), /own\.events/);
}

async function onlyWhatIsAllowedIsOffered(page) {
    await inHost('mailbox', 'create', 'foreign');
    await inHost('exchange', 'bind', 'amq.topic', 'foreign', '--key', 'k');
    for (const [queue, expected] of [['foreign', []], [QUEUE, ['Pause', 'Change settings', 'Find', 'New binding', 'Purge', 'Delete']]]) {
        await follow(page, 'Overview');
        const rights = page.waitForResponse(/rights\?mailbox/).then(reply => reply.finished());
        await follow(page, queue);
        await section(page, 'Bindings').locator('.values').waitFor();
        await rights;
        await page.getByText(expected.length ? 'Danger zone' : 'No consumer is connected.').first().waitFor();
        assert.doesNotMatch(await section(page, 'Settings').innerText(), /object Object/);
        assert.deepEqual(await offered(page), expected);
    }
    assert.match(await confirm(page, () => press(page, 'Delete')), /with 1 stored message/);
    await row(page, 'foreign').waitFor();
    await assert.rejects(shown(QUEUE), /does not exist/);
}

async function theBrowserForgetsTheLogin(page) {
    await enter(page, page.getByRole('button', { name: 'Log out' }));
    await page.getByText('You have logged out').waitFor();
    const { origin } = new URL(page.url());
    for (const path of ['/', '/api/v1/user', '/api/queues']) {
        const outcome = await page.goto(origin + path).then(reply => reply.status(), error => error.message);
        assert.match(String(outcome), /^401$|AUTH_CREDENTIALS/, path);
    }
}

async function theUserWorks(admins) {
    const page = await open(`https://bea:${PASSWORD}@${new URL(admins.url()).host}/`);
    await run(page, [aMessageFindsItsWay, onlyWhatIsAllowedIsOffered, theBrowserForgetsTheLogin]);
    await page.close();
}

// ---- the administrator again ----

async function aPolicyShowsItsPriceFirst(page) {
    await inHost('publish', 'foreign', 'job', '--count', '10');
    await follow(page, 'Policies');
    const folded = await unfold(page, 'New policy');
    await submit(folded, { name: 'cap', vhost: [HOST], pattern: '^for', definition: 'max-length=100\noverflow=drop-head' },
        'Show the impact', 'changes 1 mailbox and removes no message');
    await submit(folded, {}, 'Create', 'Created.');
    await page.getByRole('link', { name: 'cap' }).waitFor();
    await photograph(page, 'policies');
    await follow(page, 'cap');
    const change = form(page, 'Change the policy');
    assert.equal(await change.getByLabel('Definition').inputValue(), 'max-length=100\noverflow=drop-head');
    await submit(change, { definition: 'max-length=3\noverflow=drop-head' }, 'Show the impact', 'removes 7 stored messages.');
    await photograph(page, 'price');
    await press(change, 'Save'); // without accepting the loss
    await inHost('publish', 'foreign', 'job', '--count', '10');
    await change.getByLabel('I accept').check();
    await submit(change, {}, 'Save', 'The impact has grown.');
    assert.equal(await waiting('foreign'), 20);
    await change.getByLabel('I accept').check();
    await submit(change, {}, 'Save', 'Saved.');
    assert.equal((await shown('foreign')).max_messages, 3);
    await press(form(page, 'Delete the policy'), 'Show the impact');
    await press(page, 'Delete');
    await section(page, 'Policies').getByText('There is none.').waitFor();
}

async function aFailingMessageIsSetAside(page) {
    await mailroom('mailbox', 'create', 'jobs', '--retry-backoff', '1ms..1s');
    await mailroom('publish', 'jobs', 'bad '.repeat(100));
    const worker = background('consume', 'jobs', '--exec', 'exit 1');
    await visit(page, { mailbox: 'jobs' });
    await page.getByRole('link', { name: 'Show the message' }).waitFor();
    await photograph(page, 'failing');
    await enter(page, page.getByRole('button', { name: 'Set aside' }));
    await page.getByRole('heading', { name: 'jobs.aside' }).waitFor();
    worker.kill();
    const letter = page.getByRole('row').filter({ hasText: 'Died in jobs' });
    assert.ok((await letter.boundingBox()).height < 50, 'a dead letter takes one line');
    await photograph(page, 'dead-letter');
    await enter(page, letter.locator('summary'));
    await letter.getByText('mailroom-dead-mailbox').waitFor();
}

async function aMessageIsFoundAndRemoved(page) {
    const key = '<b>ada & co';
    await mailroom('mailbox', 'create', 'orders', '--retain', '1d');
    await mailroom('subscription', 'create', 'orders', 'audit');
    await mailroom('publish', 'orders', 'first order', '--key', key, '--id', '4711');
    await mailroom('publish', 'orders', 'reminder', '--key', key, '--delay', '7d');
    await mailroom('publish', 'orders', 'other', '--key', 'bob', '--count', '3');
    await mailroom('consume', 'orders', '--count', '4');
    await visit(page, { mailbox: 'orders' });
    const search = section(page, 'Search'), matches = search.locator('tbody tr');
    await submit(search, { text: '47' }, 'Find', 'No message has the id "47".');
    await submit(search, { by: ['key'], text: key }, 'Find', 'Found 2 messages.');
    assert.match(await matches.filter({ hasText: 'first order' }).innerText(), /(?=.*default\s*outcome unknown)(?=.*audit\s*ready)/s);
    assert.match(await matches.filter({ hasText: 'reminder' }).innerText(), /scheduled\s*due/);
    await photograph(page, 'matches');
    await matches.filter({ hasText: 'first order' }).getByRole('link').click();
    await page.locator('.message pre').getByText('first order').waitFor();
    await Promise.all([page.waitForEvent('dialog').then(dialog => dialog.dismiss()), press(search, 'Remove')]);
    await search.getByRole('button', { name: 'Remove', disabled: false }).waitFor();
    assert.match(await confirm(page, () => press(search, 'Remove')), /"<b>ada & co", remove 1 stored and 1 scheduled message\?/);
    await search.getByText('Removed 1 stored and 1 scheduled message.').waitFor();
    await submit(search, {}, 'Find', 'Found 0 messages.');
}

async function aSubscriptionIsRewound(page) {
    const rewind = form(page, 'Rewind a subscription');
    await submit(rewind, { subscription: ['default'], from: 'soon' }, 'Rewind', 'wrong from');
    assert.match(await confirm(page, () => submit(rewind, { from: '1h' }, 'Rewind')), /^Replay 3 messages from 20\S+ \S+ on to default\?/);
    await rewind.getByText('Replaying 3 messages').waitFor();
    await mailroom('consume', 'orders', '--count', '1');
    await section(page, 'Subscriptions').getByText('Replay: 2 of 3 left').waitFor();
    await photograph(page, 'replay');
}

async function theTenantIsSavedAndRemoved(page) {
    await follow(page, 'Virtual hosts');
    const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Download definitions')]);
    assert.ok(JSON.parse(readFileSync(await download.path())).permissions.some(p => p.user === 'bea' && p.vhost === HOST));
    await follow(page, HOST);
    await press(page, 'Show the impact');
    await page.getByLabel('I accept').check();
    await press(page, 'Delete');
    await page.getByText('New virtual host').waitFor();
    await follow(page, 'Users');
    await follow(page, 'bea');
    await confirm(page, () => press(page, 'Delete'));
    await page.getByText('New user').waitFor();
    assert.doesNotMatch(await mailroom('definitions', 'export'), /\bbea\b|shop\/eu/);
}

async function aStreamShowsItsHistory(page) {
    await visit(page, {});
    await submit(await unfold(page, 'New mailbox'), { name: 'log', type: ['amqp-stream'], args: 'x-max-age=7D' }, 'Create', 'Created.');
    await mailroom('publish', 'log', 'first entry');
    await follow(page, 'Policies');
    const policy = await unfold(page, 'New policy');
    await submit(policy, { name: 'longer', pattern: '^log$', definition: 'max-age=30D' }, 'Show the impact', 'changes 1 mailbox');
    await submit(policy, {}, 'Create', 'Created.');
    assert.match(await mailroom('mailbox', 'show', 'log'), /retain.*policy 'longer'/);
    await visit(page, { mailbox: 'log' });
    await section(page, 'Stream').getByText('Next offset').waitFor();
    await section(page, 'Messages').getByText('first entry').waitFor();
    assert.match(await confirm(page, () => press(page, 'Delete')), /1 stored message/);
}

let passed = false;
try {
    await run(await open(await startCluster()), [aHostIsCreatedByKeyboard, aUserGetsPermissionsAndLimits, theUserWorks,
        aPolicyShowsItsPriceFirst, aFailingMessageIsSetAside, aMessageIsFoundAndRemoved, aSubscriptionIsRewound,
        theTenantIsSavedAndRemoved, aStreamShowsItsHistory]);
    assert.deepEqual(complaints, [], 'the browser complains about nothing');
    passed = true;
} finally {
    await closeBrowser();
    await endCluster(passed);
}
