// SPDX-License-Identifier: Apache-2.0
// The dashboard of a real cluster in a real browser. Screenshots stay in the build folder.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { background, createUser, endCluster, eventually, mailroom, startCluster, startNode, step, killNode } from './nodes.mjs';
import { closeBrowser, complaints, open, photograph, press, ready, row, sentence, visit } from './pages.mjs';

async function valuesMatchTheCommandLine(page) {
    await sentence(page, 'All 3 nodes are up. 1 mailbox needs attention.');
    assert.match(await row(page, 'orders').innerText(), /No consumer/);
    assert.equal(await row(page, 'orders').locator('.ready').innerText(), String(await ready('orders')));
    assert.equal(await page.locator('.mailboxes tbody a').first().innerText(), 'orders', 'the stuck one comes first');
    const status = JSON.parse(await mailroom('--json', 'cluster', 'status'));
    for (const node of status.nodes) {
        const card = await page.locator('.node').filter({ hasText: node.address }).innerText();
        for (const { role } of node.processes)
            assert.ok(card.includes(role), `${role} in: ${card}`);
    }
}

async function aBacklogNamesItsWorkers(page) {
    await mailroom('mailbox', 'create', 'slow');
    await mailroom('publish', 'slow', 'job', '--count', '5000');
    const worker = background('consume', 'slow', '--exec', 'sleep 0.1');
    await row(page, 'slow').locator('.state.note[title*="start more workers"]', { hasText: 'Consumers are busy' }).waitFor();
    await sentence(page, 'All 3 nodes are up. 1 mailbox needs attention.');
    await mailroom('mailbox', 'delete', 'slow');
    worker.kill('SIGKILL');
    await row(page, 'slow').waitFor({ state: 'detached' });
    await page.locator('.timeline li').filter({ hasText: /slow.*\[administration\]/ }).first().waitFor();
}

async function textIsNeverMarkup(page) {
    await page.locator('#search').fill('<img src=x>');
    await page.getByText('No mailbox has "<img src=x>" in its name.').waitFor();
    await page.locator('#search').fill('');
    await row(page, 'orders').waitFor();
    await page.locator('#search').blur();
}

async function keyboardIsEnough(page) {
    await page.keyboard.press('/');
    await page.keyboard.type('ORD');
    await row(page, 'emails').waitFor({ state: 'detached' });
    await row(page, 'orders').getByRole('link').focus();
    await page.keyboard.press('Enter');
    await page.getByRole('heading', { name: 'orders' }).waitFor();
}

async function aMailboxIsExplained(page) {
    await page.locator('.finding').filter({ hasText: '3 messages wait, and no consumer is connected' }).waitFor();
    await page.locator('.counters').filter({ hasText: new RegExp(`Waiting\\s*${await ready('orders')}`) }).waitFor();
    await page.getByText('No consumer is connected.').waitFor();
    await page.getByRole('table', { name: 'Messages' }).getByRole('row').nth(3).waitFor();
}

async function aMailboxCanBeChanged(page) {
    await page.locator('.settings').filter({ hasText: /ttl\s*90m/ }).waitFor();
    await page.getByLabel('Body').fill('<b>one scone</b>');
    await page.getByLabel('Key', { exact: true }).fill('table-7');
    await page.getByLabel('Headers').fill('note=<i>warm</i>');
    await press(page, 'Publish');
    await page.getByRole('row').filter({ hasText: /table-7.*note<i>warm<\/i>.*<b>one scone<\/b>/ }).waitFor();
    await press(page, 'Pause');
    await page.locator('.finding').filter({ hasText: 'paused' }).waitFor();
    await photograph(page, 'mailbox');
    await press(page, 'Resume');
    await page.getByRole('button', { name: 'Pause' }).waitFor();
    await page.getByLabel('Target').fill('emials');
    await page.getByLabel('At most').fill('1');
    page.once('dialog', dialog => dialog.accept());
    await press(page, 'Redrive');
    await page.locator('.failed').filter({ hasText: 'emials' }).waitFor();
    await page.getByLabel('Target').fill('emails');
    page.once('dialog', dialog => dialog.accept());
    await press(page, 'Redrive');
    await page.getByText('Moved 1 message.').waitFor();

    await page.evaluate(() => { location.hash = 'mailbox=emails'; });
    await page.getByRole('heading', { name: 'emails' }).waitFor();
    await press(page, 'Purge'); // the question is dismissed
    assert.equal(await ready('emails'), 1);
    page.once('dialog', dialog => dialog.accept());
    await press(page, 'Purge');
    await page.getByText('Purged.').waitFor();
    assert.equal(await ready('emails'), 0);
}

async function unverifiedOriginsAreListedFirst(page) {
    await mailroom('publish', 'emails', 'planted', '--header', 'mailroom-dead-mailbox=orders');
    await mailroom('publish', 'emails', 'later', '--delay', '1h');
    await page.getByLabel('Target').fill('');
    await page.getByLabel('Unverified origins').selectOption('ask');
    await press(page, 'Redrive'); // the question is dismissed
    await page.getByText('Nothing was moved.').waitFor();
    const asked = page.waitForEvent('dialog').then(async dialog => {
        await dialog.accept();
        return dialog.message();
    });
    await press(page, 'Redrive');
    assert.match(await asked, /orders: 1 message/);
    await page.getByText('Moved 1 message. 1 stayed; they are delayed.').waitFor();
    await mailroom('mailbox', 'purge', 'emails');
    await mailroom('consume', 'orders', '--count', '1');
}

// The API cuts this body inside a character.
async function longTextOfAnotherSubscriptionIsShown(page) {
    await mailroom('mailbox', 'create', 'letters', '--no-default');
    await mailroom('subscription', 'create', 'letters', 'archive');
    await mailroom('publish', 'letters', `x${'😀'.repeat(300)}`);
    await page.evaluate(() => { location.hash = 'mailbox=letters'; });
    await page.getByText(`x${'😀'.repeat(199)}…`, { exact: true }).waitFor();
    await mailroom('mailbox', 'delete', 'letters');
}

// The browser knows the login, and would send it with the form of any page.
async function otherPagesChangeNothing(page) {
    const dashboard = page.url(), target = `${new URL(dashboard).origin}/api/v1/mailboxes/orders/purge`;
    const other = createServer((request, response) => response.setHeader('Content-Type', 'text/html')
        .end(`<form method="post" enctype="text/plain" action="${target}"><button>Send</button></form>`)).unref();
    await new Promise(resolve => other.listen(0, '127.0.0.1', resolve));
    await page.goto(`http://127.0.0.1:${other.address().port}/`);
    await press(page, 'Send');
    await page.getByText('requests from other web sites are refused').waitFor();
    assert.equal(await ready('orders'), 3);
    await page.goto(dashboard);
}

async function exchangesAndConnectionsAreListed(page) {
    await mailroom('exchange', 'create', 'shop', '--type', 'topic');
    await mailroom('exchange', 'bind', 'shop', 'orders', '--key', 'order.#');
    await page.getByRole('link', { name: 'Exchanges' }).click();
    await page.getByRole('row').filter({ hasText: /shop.*topic.*order\.#.*orders/ }).waitFor();
    await photograph(page, 'exchanges');

    const consumed = mailroom('consume', 'emails', '--count', '1', '--wait', '60s');
    const listed = async () => JSON.parse(await mailroom('--json', 'connection', 'list')).connections;
    const { id, address } = await eventually('the consumer', async () => (await listed()).find(c => c.consumers));
    await page.getByRole('link', { name: 'Connections' }).click();
    const own = page.getByRole('row').filter({ hasText: address });
    await own.waitFor();
    const ofNodes = page.getByRole('row').filter({ hasText: 'dashboard' });
    assert.equal(await ofNodes.count(), 0);
    await page.getByLabel("Show the nodes' own").check();
    await ofNodes.first().waitFor();
    assert.equal(await ofNodes.getByRole('button').count(), 0);
    await photograph(page, 'connections');
    page.once('dialog', dialog => dialog.accept());
    await press(own, 'Close');
    await eventually('the close', async () => (await listed()).every(c => c.id !== id));
    await mailroom('publish', 'emails', 'bye');
    await consumed;
}

async function declaredNamesAreShownAndFound(page) {
    const queue = '<img src=x> für "Köln"', host = ['--vhost', '<b>shop'];
    await mailroom(...host, 'mailbox', 'create', queue);
    await mailroom(...host, 'mailbox', 'create', 'dead\u202e');
    await mailroom(...host, 'publish', 'dead\u202e', 'one');
    await mailroom(...host, 'exchange', 'create', 'a:b', '--type', 'fanout');
    await mailroom(...host, 'exchange', 'bind', 'a:b', queue);
    await page.getByRole('link', { name: 'Exchanges' }).click();
    await page.getByRole('row').filter({ hasText: 'a:b in <b>shop' }).getByRole('link', { name: queue }).waitFor();
    await page.getByRole('link', { name: 'Overview' }).click();
    await page.locator('.timeline').getByText(`(queue ${queue} in <b>shop)`).waitFor();
    await page.locator('#search').fill('für "k');
    await row(page, 'orders').waitFor({ state: 'detached' });
    await row(page, queue).filter({ hasText: 'in <b>shop' }).waitFor();
    await page.locator('#search').fill('<b>sh');
    await row(page, 'dead\\u202e').getByRole('link').click();
    await page.getByRole('heading', { name: 'dead\\u202e in <b>shop' }).waitFor();
    await page.getByLabel('Target').fill(queue);
    page.once('dialog', dialog => dialog.accept());
    await press(page, 'Redrive');
    await page.getByText('Moved 1 message.').waitFor();
    await mailroom(...host, 'policy', 'set', 'short', '^dead', '--ttl', '1h');
    await page.locator('.settings').filter({ hasText: /ttl\s*1h \(policy short\)/, hasNotText: 'object' }).waitFor();
    await photograph(page, 'declared');
    for (const name of [queue, 'dead\u202e'])
        await mailroom(...host, 'mailbox', 'delete', name);
}

const LONG = `${'a.very.long.name'.repeat(6)}.end`, LONG_STORED = `vh.shop.${LONG}`;

async function oneVirtualHostWithLongNames(page) {
    const shop = ['--vhost', 'shop'];
    await mailroom(...shop, 'mailbox', 'create', LONG, '--ack-timeout', '1h');
    await mailroom(...shop, 'exchange', 'create', LONG.slice(20), '--type', 'fanout');
    await mailroom(...shop, 'exchange', 'bind', LONG.slice(20), LONG);
    await mailroom(...shop, 'publish', LONG, ...Array.from({ length: 12 }, (_, i) => `job ${i}`));
    const worker = background(...shop, 'consume', LONG, '--no-ack', '--credit', '2');
    await visit(page, {});
    for (const column of ['Unacked', 'Consumers']) {
        await page.getByRole('button', { name: column }).click();
        await page.locator('.mailboxes tbody tr:first-child').filter({ hasText: LONG }).waitFor();
    }
    await page.getByLabel('Virtual host').selectOption('shop');
    await row(page, 'orders').waitFor({ state: 'detached' });
    await row(page, LONG).filter({ has: page.locator('.unacked', { hasText: /^2$/ }) }).waitFor();
    assert.deepEqual(await row(page, LONG).locator('.ready, .consumers').allInnerTexts(), ['10', '1']);
    await photograph(page, 'long-list');
    await page.getByRole('link', { name: 'Exchanges' }).click();
    await page.getByRole('link', { name: LONG, exact: true }).waitFor();
    assert.equal(await page.getByText('order.#').count(), 0, 'the filter stays');
    await photograph(page, 'long-exchanges');
    await page.getByRole('link', { name: LONG, exact: true }).click();
    await page.getByRole('table', { name: 'Bindings' }).getByText('fanout').waitFor();
    await page.locator('.legend').filter({ hasText: /Waiting\s*10\s*Unacked\s*2/ }).waitFor();
    await page.locator('.finding').waitFor();
    await photograph(page, 'long-mailbox');
    worker.kill();
}

async function wholeMessagesAreShown(page) {
    const text = `x${'€'.repeat(400000)}`, bytes = Buffer.from(Array.from({ length: 3000 }, (_, i) => i % 256));
    writeFileSync('messages.jsonl', [{ body: text, headers: [{ name: 'note', value: `${'long '.repeat(400)}end` }] },
        { body_base64: bytes.toString('base64') }].map(record => `${JSON.stringify(record)}\n`).join(''));
    await mailroom('mailbox', 'import', LONG_STORED, 'messages.jsonl');
    await page.getByRole('link', { name: 'Next page' }).click();
    for (const [number, start, body] of [['0/12', /^x€+$/, Buffer.from(text)], ['0/13', /^00000000 {2}00 01 02/, bytes]]) {
        await page.getByRole('link', { name: number }).click();
        const first = await page.locator('.message pre').textContent();
        assert.match(first, start);
        assert.equal(await page.locator('.message dd').filter({ hasText: /long end$/ }).count(), body === bytes ? 0 : 1);
        await page.locator('.message').screenshot({ path: `message-${number.slice(2)}.png` });
        await press(page, 'Show more');
        await page.waitForFunction(length => document.querySelector('.message pre').textContent.length > length, first.length);
        const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Download')]);
        assert.ok(readFileSync(await download.path()).equals(body));
        await page.getByRole('link', { name: 'Back to the list' }).click();
    }
    await eventually('all messages', async () => await ready(LONG_STORED) === 14);
}

async function aUserSeesItsOwn(admins) {
    const page = await open(await createUser('ann', '--consume', 'vh.shop.*')), refused = [];
    page.on('response', reply => reply.status() === 403 && refused.push(reply.url()));
    await sentence(page, /^1 mailbox needs attention\. *$/);
    assert.deepEqual(await page.locator('nav a, h2, .mailboxes a').allInnerTexts(), ['Overview', 'Mailboxes', 'Exchanges', 'Mailboxes', LONG]);
    await page.screenshot({ path: 'user.png' });
    await row(page, LONG).getByRole('link').click();
    await page.locator('.finding').waitFor();
    await page.getByText('job 0').waitFor();
    assert.deepEqual(refused, []);
    await visit(page, { mailbox: 'orders' });
    await page.getByText('You may not see this mailbox.').waitFor();
    await page.close();
    await mailroom('mailbox', 'delete', LONG_STORED);
    await visit(admins, {});
}

async function droppedJobsAreShown(page) {
    await mailroom('mailbox', 'create', 'fragile', '--max-deliveries', '1', '--durability', 'none');
    await mailroom('publish', 'fragile', 'bad', '--id', '<img src=x>');
    await mailroom('consume', 'fragile', '--count', '1', '--exec', 'exit 1');
    await row(page, 'fragile').locator('.warn').filter({ hasText: '1 dropped after the last attempt' }).waitFor();
    await sentence(page, '1 mailbox has lost messages within the last hour.');
    await row(page, 'fragile').getByRole('link').click();
    await page.locator('.finding.warn').filter({ hasText: 'id "<img src=x>"' }).waitFor();
    await visit(page, {});
    await mailroom('mailbox', 'delete', 'fragile');
    await row(page, 'fragile').waitFor({ state: 'detached' });
}

async function aRedriveLeavesWhatCannotGoBack(page) {
    await mailroom('mailbox', 'create', 'shared');
    await mailroom('publish', 'shared', 'stray');
    for (const [source, count] of [['deleted', '1'], ['five', '5'], ['two', '2']]) {
        await mailroom('mailbox', 'create', source, '--dead-letter', 'shared');
        await mailroom('publish', source, 'job', '--count', count);
        await mailroom('consume', source, '--count', count, '--exec', 'exit 65');
    }
    await eventually('the dead letters', async () => await ready('shared') === 9);
    await mailroom('mailbox', 'delete', 'deleted');
    await visit(page, { mailbox: 'shared' });
    await page.getByRole('heading', { name: 'shared' }).waitFor();
    await page.getByLabel('Target').fill('shared');
    page.once('dialog', dialog => dialog.accept());
    await press(page, 'Redrive');
    await page.locator('.failed').filter({ hasText: /Moved 0 messages. 9 stayed; .*it is there already/ }).waitFor();
    await page.getByLabel('Target').fill('five');
    await press(page, 'Redrive'); // the question is dismissed
    await page.getByLabel('Target').fill('');
    await press(page, 'Redrive');
    await page.locator('.failed').filter({ hasText: /Moved 7 messages. 1 stayed; .*no valid header.* 1 stayed; .*'deleted'/ }).waitFor();
    assert.deepEqual([await ready('five'), await ready('two'), await ready('shared')], [5, 2, 2]);
    await visit(page, {});
    for (const name of ['five', 'two', 'shared'])
        await mailroom('mailbox', 'delete', name);
    await row(page, 'shared').waitFor({ state: 'detached' });
}

async function anAsideLeadsToItsRedrive(page) {
    await mailroom('mailbox', 'create', 'plain');
    await mailroom('publish', 'plain', 'bad');
    await mailroom('consume', 'plain', '--count', '1', '--exec', 'exit 65');
    await row(page, 'plain.aside').locator('.warn').filter({ hasText: '1 failed' }).waitFor();
    await row(page, 'plain').getByRole('link').click();
    await page.locator('.finding.warn').filter({ hasText: "the aside 'plain.aside' holds 1 message" }).waitFor();
    await page.getByRole('link', { name: 'Show and redrive the failed messages' }).click();
    await page.getByRole('heading', { name: 'plain.aside' }).waitFor();
    await press(page, 'Redrive');
    await page.getByText('Moved 1 message.').waitFor();
    assert.equal(await ready('plain'), 1);
    await visit(page, {});
    for (const name of ['plain', 'plain.aside'])
        await mailroom('mailbox', 'delete', name);
    await row(page, 'plain.aside').waitFor({ state: 'detached' });
}

async function deadLettersAreNoTrouble(page) {
    await mailroom('mailbox', 'create', 'failed');
    await mailroom('mailbox', 'update', 'emails', '--dead-letter', 'failed');
    await mailroom('publish', 'emails', 'bad');
    await mailroom('consume', 'emails', '--count', '1', '--exec', 'exit 65');
    await row(page, 'failed').locator('.state:not(.warn)').filter({ hasText: 'Dead letters' }).waitFor();
    await page.getByText('1 mailbox holds dead letters.').waitFor();
    await sentence(page, '1 mailbox needs attention.');
    await row(page, 'failed').getByRole('link').click();
    const { verdict } = JSON.parse(await mailroom('--json', 'explain', 'failed'));
    await page.locator('.finding').filter({ hasText: verdict.advice }).waitFor();
    assert.equal(await page.locator('main .warn').count(), 0);
    await page.screenshot({ path: 'dead-letters.png' });
    await visit(page, {});
}

async function namesDoNotReverseEvents(page) {
    const url = new URL(page.url());
    const refusal = await page.request.get(`${url.origin}/`,
        { headers: { Authorization: `Basic ${Buffer.from('\u202e\u200f\u05d0\u05d1 12:x').toString('base64')}` } });
    assert.equal(refusal.status(), 401);
    const event = page.locator('.timeline p').filter({ hasText: 'at the admin port: unknown user' });
    assert.doesNotMatch(await event.innerText(), /\p{Bidi_Control}/u);
    const [word, next] = await event.locator('bdi').evaluate(bdi => {
        const range = document.createRange();
        range.selectNode(bdi.nextSibling);
        return [bdi.getBoundingClientRect(), [...range.getClientRects()].at(-1)].map(box => box.toJSON());
    });
    assert.ok(next.left >= word.right - 1 || next.top > word.top, 'what follows the name stays behind it');
}

async function looksGoodEverywhere(page) {
    await page.getByRole('link', { name: 'Overview' }).click();
    await page.locator('.usage').filter({ hasText: /Load.*Disk.*free.*Memory.*of/ }).nth(2).waitFor();
    await page.locator('.chart').first().waitFor();
    await photograph(page, 'overview');
}

async function theMeterShowsTheBacklog(page) {
    const [node] = JSON.parse(await mailroom('--json', 'cluster', 'status')).nodes;
    await page.getByRole('link', { name: 'Nodes', exact: true }).first().click();
    const meter = page.getByRole('cell').filter({ hasText: /^backlog .* of .* in all$/ }).locator('progress').first();
    assert.equal(await meter.evaluate(progress => progress.max), node.backlog_memory_limit_bytes);
    await page.getByRole('link', { name: 'Overview' }).click();
}

async function aNodeDies(page) {
    await killNode('n2');
    await sentence(page, 'Node n2 is down, 2 of 3 are up.');
    await startNode('n2');
    await sentence(page, 'All 3 nodes are up.');
}

async function theNodeOfThePageDies(page) {
    await killNode('n1');
    await sentence(page, 'No connection to node n1.');
    const sections = await page.locator('section').evaluateAll(all => all.map(s => s.className));
    assert.deepEqual(new Set(sections), new Set(['old']), 'nothing looks current');
    await startNode('n1');
    await sentence(page, 'All 3 nodes are up. 1 mailbox needs attention.');
    await page.waitForFunction(() => !document.querySelector('.old'));
}

async function test() {
    const url = await startCluster();
    step('the cluster is up');
    await mailroom('mailbox', 'create', 'orders', '--partitions', '2', '--ttl', '1h30m');
    await mailroom('mailbox', 'create', 'emails');
    await mailroom('publish', 'orders', 'two coffees', 'one tea', 'one cake');
    const page = await open(url);
    for (const check of [valuesMatchTheCommandLine, aBacklogNamesItsWorkers, textIsNeverMarkup, keyboardIsEnough, aMailboxIsExplained,
        aMailboxCanBeChanged, unverifiedOriginsAreListedFirst,
        longTextOfAnotherSubscriptionIsShown, otherPagesChangeNothing,
        exchangesAndConnectionsAreListed, declaredNamesAreShownAndFound, oneVirtualHostWithLongNames, wholeMessagesAreShown,
        aUserSeesItsOwn, droppedJobsAreShown, aRedriveLeavesWhatCannotGoBack, anAsideLeadsToItsRedrive,
        deadLettersAreNoTrouble, namesDoNotReverseEvents, looksGoodEverywhere,
        theMeterShowsTheBacklog, aNodeDies, theNodeOfThePageDies]) {
        await check(page);
        step(check.name);
    }
    assert.deepEqual(complaints, [], 'the browser complains about nothing');
}

let passed = false;
try {
    await test();
    passed = true;
} finally {
    await closeBrowser();
    await endCluster(passed);
}
