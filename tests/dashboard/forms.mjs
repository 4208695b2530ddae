// SPDX-License-Identifier: Apache-2.0
// The forms give what the command line gives, and act on the very object that the page shows.
import assert from 'node:assert/strict';
import { endCluster, eventually, mailroom, startCluster } from './nodes.mjs';
import { closeBrowser, complaints, confirm, follow, form, open, press, requestAt, row, run, section, submit, unfold, visit } from './pages.mjs';

const PASSWORD = 'a-long-password', ZONE = 'Asia/Tokyo'; // far from the nodes, and without summer time
let site;

const request = (...what) => requestAt(site, ...what);
const shown = async (...words) => JSON.parse(await mailroom('--json', 'mailbox', 'show', ...words));
const settingsOf = async name => ({ ...await shown(name), name: '', queue: '', partitions: [] });
const stored = async name => JSON.parse(await mailroom('--json', 'mailbox', 'list')).mailboxes.filter(m => m.queue === name).map(m => m.name);

async function openMailbox(page, mailbox) {
    await visit(page, { mailbox });
    await page.getByRole('heading', { level: 1 }).filter({ hasText: mailbox }).waitFor();
}

// ---- a new mailbox ----

async function aFailedJobIsKeptAndSentBack(page) {
    await follow(page, 'Mailboxes');
    await submit(await unfold(page, 'New mailbox'), { name: 'hooks' }, 'Create', 'Created.');
    await mailroom('mailbox', 'create', 'typed');
    assert.deepEqual(await settingsOf('hooks'), await settingsOf('typed'));
    await mailroom('publish', 'hooks', 'the failing job', '--id', 'job-1');
    await mailroom('consume', 'hooks', '--count', '1', '--exec', 'exit 65');
    await follow(page, 'hooks');
    await form(page, 'Move messages').getByRole('link', { name: 'redrive them there' }).click();
    await page.getByRole('heading', { name: 'hooks.aside' }).waitFor();
    await section(page, 'Messages').getByText('the failing job').waitFor();
    await page.getByTitle('Show the whole message').first().click();
    await page.locator('.message pre').waitFor();
    await page.getByRole('button', { name: 'Redrive' }).waitFor(); // the rights have arrived
    assert.equal(await page.getByRole('button', { name: 'Set aside' }).count(), 0);
    await submit(form(page, 'Move messages'), {}, 'Redrive', 'Moved 1 message.');
    assert.match(await mailroom('consume', 'hooks', '--count', '1'), /the failing job/);
}

async function aQueueSaysWhatItDrops(page) {
    await follow(page, 'Mailboxes');
    const creation = await unfold(page, 'New mailbox');
    await submit(creation, { name: 'hooks' }, 'Create', 'It exists already');
    await submit(creation, { name: 'plain', type: ['amqp'] }, 'Create', 'Created.');
    await creation.getByText('drops a job that its worker rejects').waitFor();
    assert.equal((await shown('plain')).limit_ready, true);
}

async function aChoiceIsLeftToPoliciesAgain(page) {
    await mailroom('mailbox', 'update', 'typed', '--overflow', 'reject');
    await mailroom('policy', 'set', 'cap', '^typed$', '--max-messages', '9', '--overflow', 'drop-oldest');
    await visit(page, { mailbox: 'typed', edit: 1 });
    const editor = form(page, 'Change the settings');
    await submit(editor, { overflow: ['as a policy says, or the default'] }, 'Save', 'it will drop the oldest messages');
    await submit(editor, {}, 'Save', 'Saved.');
    assert.equal((await shown('typed')).overflow, 'drop-oldest');
}

// ---- refusals ----

async function aBindingSelectsWhatItSays(page) {
    for (const type of ['headers', 'topic', 'fanout'])
        await mailroom('exchange', 'create', type, '--type', type);
    await openMailbox(page, 'hooks');
    const binding = await unfold(page, 'New binding');
    await submit(binding, { name: 'headers', key: 'invoice.pdf' }, 'Bind', 'headers exchange ignores');
    await submit(binding, { name: 'fanout' }, 'Bind', 'fanout exchange ignores');
    await submit(binding, { name: 'topic', key: '', headers: 'region=eu' }, 'Bind', 'topic exchange ignores');
    await submit(binding, { name: 'headers', headers: 'x-tenant=acme' }, 'Bind', 'Bound.');
    await visit(page, { exchange: 'headers' });
    const publishing = form(page, 'Publish a message').filter({ hasText: 'Properties' });
    await submit(publishing, { headers: 'x-tenant=other' }, 'Publish', 'the message went nowhere');
    await submit(publishing, { headers: 'x-tenant=acme', properties: 'ttl=5000' }, 'Publish', "'ttl' is no property");
    await submit(publishing, { properties: 'expiration=5000' }, 'Publish', 'The message went to hooks.');
    assert.equal(await confirm(page, () => press(page, 'Unbind')), 'Unbind hooks from headers for all of x-tenant=acme?');
    await page.getByText('Nothing is bound').waitFor();
}

async function aUserNeedsAGoodPassword(page) {
    await follow(page, 'Users');
    const creation = await unfold(page, 'New user');
    await submit(creation, { name: 'eve/1', password: '1', administrator: true }, 'Create', 'too short');
    await submit(creation, { password: ` ${PASSWORD}` }, 'Create', 'begins or ends with a space');
    await submit(creation, { name: 'admin', password: PASSWORD }, 'Create', "user 'admin' exists already");
    await submit(creation, { name: 'a:b' }, 'Create', 'a colon cannot log in');
    await submit(creation, { name: 'eve/1' }, 'Create');
    await submit(form(page, 'Password and tags'), { password: 'short' }, 'Save', 'too short');
}

async function aNewPasswordKeepsThePageOpen() {
    const page = await open(`https://eve%2F1:${PASSWORD}@${site.host}/`);
    await page.goto(`${site.origin}/#user=eve%2F1`);
    await confirm(page, () => submit(form(page, 'Password and tags'), { password: 'ein anderes Paßwort: 100%41' }, 'Save', 'Saved.'));
    await page.waitForResponse(reply => reply.url().endsWith('api/v1/cluster') && reply.ok());
    await follow(page, 'Virtual hosts');
    await page.getByText('New virtual host').waitFor();
    await page.close();
}

// ---- names ----

// The cluster knows the full name of the first host, and only the shortened one of the second.
async function aShortenedHostIsManaged(page) {
    await mailroom('vhost', 'create', 'магазин');
    for (const [host, isNamed] of [['магазин', true], ['типография', false]]) {
        await mailroom('--vhost', host, 'mailbox', 'create', 'заказы');
        const [mailbox] = await stored('заказы'), vhost = isNamed ? host : (await shown(mailbox)).vhost;
        await visit(page, { page: 'exchanges' });
        await submit(await unfold(page, 'New exchange'), { name: 'события', vhost: [vhost], type: ['fanout'] }, 'Create', 'Created.');
        await openMailbox(page, mailbox);
        await page.getByRole('heading', { name: `заказы in ${vhost}` }).waitFor();
        await submit(await unfold(page, 'New binding'), { name: 'события' }, 'Bind', 'Bound.');
        await follow(page, 'события');
        await submit(form(page, 'Publish a message').filter({ hasText: 'Properties' }), {}, 'Publish', 'The message went to заказы.');
        await confirm(page, () => press(form(page, 'Delete the exchange'), 'Delete'));
        await page.getByText('New exchange').waitFor();
        await visit(page, { mailbox, edit: 1 });
        await submit(form(page, 'Change the settings'), { 'max-deliveries': '3' }, 'Save', 'Saved.');
        assert.equal((await shown(mailbox)).max_deliveries, 3);
        await visit(page, { mailbox });
        await confirm(page, () => press(form(page, 'Delete the mailbox'), 'Delete'));
        await row(page, 'hooks').waitFor();
        assert.deepEqual(await stored('заказы'), []);
    }
    assert.equal(JSON.parse(await mailroom('--json', 'vhost', 'list')).vhosts.length, 3, 'no further host was made');
}

// The page shows both the byte 0xff and the four characters as \xff.
async function aTwinIsSpared(page) {
    const policy = { pattern: '^none', definition: { 'max-length': 5 } };
    for (const name of ['a%FF', 'a%5Cxff']) {
        await request(page, 'PUT', `queues/%2F/${name}`, { durable: true });
        await request(page, 'PUT', `vhosts/${name}`, {});
        await request(page, 'PUT', `policies/%2F/${name}`, policy);
    }
    await openMailbox(page, 'a_ff');
    await press(page, 'Danger zone');
    await section(page, 'Danger zone').locator(':focus').waitFor();
    await confirm(page, () => press(form(page, 'Delete the mailbox'), 'Delete'));
    await row(page, 'hooks').waitFor();
    assert.deepEqual(await stored('a\\xff'), ['a_5cxff']);
    for (const [list, title, path] of [['Policies', 'policy', 'policies/%2F'], ['Virtual hosts', 'virtual host', 'vhosts']]) {
        await follow(page, list);
        await section(page, list).locator('a[href*=escaped]').click();
        const deletion = form(page, `Delete the ${title}`);
        await submit(deletion, {}, 'Show the impact', 'This changes');
        if (path === 'vhosts')
            await deletion.getByLabel('I accept').check();
        await press(deletion, 'Delete');
        await page.getByText(`New ${title}`).waitFor();
        await eventually(`one ${title}`, async () => (await request(page, 'GET', path)).filter(x => x.name === 'a\\xff').length === 1);
        await request(page, 'GET', `${path}/a%5Cxff`);
    }
}

// ---- times ----

async function aTimeIsInTheZoneOfTheBrowser(page) {
    await mailroom('mailbox', 'create', 'history', '--retain', '1d');
    const before = new Date(Date.now() - 120000).toLocaleString('sv-SE', { timeZone: ZONE }).slice(0, -3);
    await mailroom('publish', 'history', 'job', '--count', '2');
    await openMailbox(page, 'history');
    const rewind = form(page, 'Rewind a subscription');
    for (const from of [before, before.slice(-5)]) {
        await mailroom('consume', 'history', '--count', '2');
        const question = await confirm(page, () => submit(rewind, { from }, 'Rewind'));
        assert.match(question, /^Replay 2 messages from \S+ \S+\+09:00 on/);
        await rewind.getByText('Replaying 2 messages').waitFor();
    }
}

let passed = false;
try {
    site = new URL(await startCluster());
    await run(await open(site.href, { timezoneId: ZONE }), [aFailedJobIsKeptAndSentBack, aQueueSaysWhatItDrops, aChoiceIsLeftToPoliciesAgain,
        aBindingSelectsWhatItSays, aUserNeedsAGoodPassword, aNewPasswordKeepsThePageOpen, aShortenedHostIsManaged, aTwinIsSpared,
        aTimeIsInTheZoneOfTheBrowser]);
    assert.deepEqual(complaints, [], 'the browser complains about nothing');
    passed = true;
} finally {
    await closeBrowser();
    await endCluster(passed);
}
