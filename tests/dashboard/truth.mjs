// SPDX-License-Identifier: Apache-2.0
// What the page says is true and can be read. The browser is in another zone than the nodes, and has a dense screen.
import assert from 'node:assert/strict';
import { background, createUser, endCluster, eventually, killNode, mailroom, startCluster, startNode } from './nodes.mjs';
import { closeBrowser, complaints, follow, open, photograph, press, ready, row, run, section, sentence, submit, visit } from './pages.mjs';

const ZONE = 'Asia/Kolkata', ZONE_MS = 5.5 * 3600000;
const clients = [];
let tenant; // the page of a user with few rights

const start = (...words) => clients[clients.push(background(...words)) - 1];
const clockOf = time => new Date(Date.parse(time) + ZONE_MS).toISOString().slice(11, 19);
const peeked = async (...words) => JSON.parse((await mailroom('mailbox', 'peek', ...words, '--format', 'json')).trim().split('\n').at(-1));

// ---- the list of mailboxes ----

async function lossesAreNotCalledFine(page) {
    await mailroom('mailbox', 'create', 'fragile', '--max-deliveries', '1', '--durability', 'none');
    await mailroom('publish', 'fragile', 'bad');
    await mailroom('consume', 'fragile', '--count', '1', '--exec', 'exit 1');
    await sentence(page, /^All 3 nodes are up\. 1 mailbox has lost messages within the last hour\. *$/);
}

async function aStalledKeyIsNotGreen(page) {
    await mailroom('mailbox', 'create', 'hooks', '--key-limit', '1', '--retry-backoff', '1h..1h');
    await mailroom('publish', 'hooks', 'job', '--key', 'down', '--count', '3');
    start('consume', 'hooks', '--exec', 'exit 1');
    await row(page, 'hooks').filter({ hasNot: page.locator('.state.ok') }).getByText('1 key is stalled by retries').waitFor();
}

async function aFailingWorkerIsNamed(page) {
    await mailroom('mailbox', 'create', 'thumbs');
    const workers = ['true', 'false'].map(command => start('consume', 'thumbs', '--exec', command));
    await eventually('the note in the list', async () => {
        await mailroom('publish', 'thumbs', 'job', '--count', '4');
        return row(page, 'thumbs').getByText('1 consumer keeps failing').count();
    });
    await follow(page, 'thumbs');
    await section(page, 'Consumers').getByText('(failing)').waitFor();
    await page.locator('.finding.warn').getByText('1 consumer is out of turn').waitFor();
    await visit(page, {});
    workers.forEach(worker => worker.kill());
    await mailroom('mailbox', 'delete', 'thumbs');
}

async function namesThatDifferInBlanksLookDifferent(page) {
    const shown = { 'a b': 'a b', 'a b ': 'a b\\x20', 'a  b': 'a \\x20b', 'a\u00a0b': 'a\\xa0b' };
    for (const name of Object.keys(shown))
        await mailroom('--vhost', 'shop', 'mailbox', 'create', name);
    for (const text of Object.values(shown))
        await row(page, text).waitFor();
    await photograph(page, 'badges');
}

async function axisLabelsKeepTheirSize(page) {
    await page.evaluate(() => {
        window.uPlot = new Proxy(window.uPlot, { construct: (Plot, given) => (window.plot = new Plot(...given)) });
    });
    await visit(page, { mailbox: 'hooks' });
    const font = await page.waitForFunction(() => window.plot?.axes[1].font[0]);
    assert.ok(parseFloat(await font.jsonValue()) >= 2 * 11, 'the canvas has two pixels for one of the page');
}

// ---- the search ----

async function aSearchSaysWhereAndWhyAJobDied(page) {
    await mailroom('mailbox', 'create', 'orders', '--retain', '1d');
    await mailroom('subscription', 'create', 'orders', 'audit');
    await mailroom('publish', 'orders', 'bad order', '--id', '4711');
    await mailroom('consume', 'orders', '--count', '1', '--exec', 'exit 65');
    await eventually('the dead letter', () => ready('orders.aside').catch(() => 0));
    await eventually('the end of its move', async () => !/dying/.test(await mailroom('mailbox', 'peek', 'orders', '--id', '4711')));
    const letter = await peeked('orders.aside');
    await visit(page, { mailbox: 'orders' });
    await page.getByRole('heading', { name: 'orders' }).waitFor();
    const search = section(page, 'Search'), [original, dead] = [0, 1].map(i => search.locator('tbody tr').nth(i));
    await submit(search, { text: '4711 ' }, 'Find', 'Found 2 messages.');
    await search.getByText('Remove the messages with the id "4711" from').waitFor();
    assert.match(await original.innerText(), /default\s*died \(rejected\), see orders\.aside/);
    assert.match(await dead.innerText(), new RegExp(`Died in orders: rejected, .* ${clockOf(letter.deaths[0].time)} GMT\\+5:30.*id\\s*4711`, 's'));
    await dead.getByRole('link').click();
    await page.locator('.message').getByText(clockOf(letter.time)).first().waitFor();
    assert.doesNotMatch(await page.locator('.message .pairs').first().innerText(), /\d\dT\d\d/, 'no time is in UTC');
    await page.goBack();
    await search.getByText('Found 2 messages.').waitFor();
    assert.equal(await search.getByLabel('The whole id or key').inputValue(), '4711 ');
}

async function aDroppedJobDoesNotLookDone(page) {
    await mailroom('mailbox', 'create', 'short', '--max-messages', '1', '--overflow', 'drop-oldest', '--retain', '1d');
    await mailroom('publish', 'short', 'without a blank', '--key', 'k');
    await mailroom('publish', 'short', 'with a blank', '--key', 'k ');
    await eventually('the drop', async () => await ready('short') === 1);
    const search = section(page, 'Search');
    await visit(page, { mailbox: 'short', key: 'k' });
    await search.getByRole('row').filter({ hasText: /outcome unknown: .*dropped.*without a blank/ }).waitFor();
    await submit(search, { text: 'k ' }, 'Find');
    await search.getByRole('row').filter({ hasText: /ready.*with a blank/ }).waitFor();
}

// ---- a mailbox ----

async function allAdviceIsVisible(page) {
    await mailroom('publish', 'orders', 'later', '--delay', '7d');
    start('consume', 'orders');
    await visit(page, { mailbox: 'orders' });
    await page.locator('.finding').filter({ hasText: /No consumer \(subscription audit\).*scheduled.*Show and redrive/s }).waitFor();
    await photograph(page, 'advice');
    await press(page, 'Danger zone');
    await page.locator('[aria-label="Danger zone"]:focus-within').waitFor();
}

async function aSentenceGetsTheBrowsersTimes(page) {
    const shown = await page.evaluate(async text => (await import(`${location.origin}/format.js`)).withLocalTimes(text),
        'from 2020-01-31T12:00:00Z to 2020-02-01 12:00 UTC, id "2020-01-31T12:00:00Z"');
    assert.equal(shown, 'from 31 Jan 2020, 17:30:00 GMT+5:30 to 1 Feb 2020, 17:30:00 GMT+5:30, id "2020-01-31T12:00:00Z"');
}

// ---- connections ----

async function aVirtualHostShowsItsNativePublishers(page) {
    for (const mailbox of ['vh.shop.flood', 'elsewhere']) {
        await mailroom('mailbox', 'create', mailbox);
        const { stdin } = start('publish', mailbox, '--lines');
        stdin.on('error', () => {}); // the client is killed below
        setInterval(() => stdin.write('job\n'), 500).unref();
    }
    const publisher = mailbox => page.getByRole('row').filter({ has: page.getByRole('link', { name: mailbox }) });
    await follow(page, 'Connections');
    await publisher('elsewhere').waitFor();
    await page.getByLabel('Virtual host').selectOption('shop');
    await publisher('elsewhere').waitFor({ state: 'detached' });
    await publisher('vh.shop.flood').waitFor();
    assert.equal(await publisher('elsewhere').count(), 0);
    const asked = page.waitForEvent('dialog').then(dialog => dialog.dismiss().then(() => dialog.message()));
    await press(publisher('vh.shop.flood'), 'Close');
    assert.match(await asked, /connect again at once/);
    clients.splice(0).forEach(client => client.kill('SIGKILL'));
}

// ---- logins ----

async function anOpenPageFollowsItsRights() {
    tenant = await open(`${await createUser('ann', '--consume', 'short')}#mailbox=orders`);
    await tenant.getByText('You may not see this mailbox.').waitFor();
    await mailroom('user', 'update', 'ann', '--consume', 'orders');
    await tenant.evaluate(() => dispatchEvent(new Event('focus')));
    await tenant.locator('.finding:has(b)').waitFor();
}

async function aNodeThatStartsAloneClaimsNothing(page) {
    await visit(page, {});
    for (const name of ['n3', 'n2', 'n1'])
        await killNode(name);
    await sentence(page, 'No connection to node n1.');
    await startNode('n1');
    await tenant.locator('.health').filter({ hasText: /The cluster is unavailable through this node\..*no majority/ }).waitFor();
    await section(page, 'Mailboxes').getByText('The mailboxes are not known yet.').waitFor();
    assert.doesNotMatch(await page.getByRole('status').innerText(), /No mailbox needs attention/);
    await startNode('n2');
    await startNode('n3');
    await sentence(page, 'All 3 nodes are up.');
}

async function anEndedLoginIsNoLostConnection() {
    await mailroom('user', 'delete', 'ann');
    await sentence(tenant, 'The node has not accepted your login.');
}

let passed = false;
try {
    await run(await open(await startCluster(), { timezoneId: ZONE, deviceScaleFactor: 2 }), [lossesAreNotCalledFine, aStalledKeyIsNotGreen,
        aFailingWorkerIsNamed, namesThatDifferInBlanksLookDifferent, axisLabelsKeepTheirSize, aSearchSaysWhereAndWhyAJobDied,
        aDroppedJobDoesNotLookDone,
        allAdviceIsVisible, aSentenceGetsTheBrowsersTimes, aVirtualHostShowsItsNativePublishers, anOpenPageFollowsItsRights,
        aNodeThatStartsAloneClaimsNothing, anEndedLoginIsNoLostConnection]);
    assert.deepEqual(complaints, [], 'the browser complains about nothing');
    passed = true;
} finally {
    clients.forEach(client => client.kill('SIGKILL'));
    await closeBrowser();
    await endCluster(passed);
}
