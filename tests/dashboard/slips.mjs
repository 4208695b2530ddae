// SPDX-License-Identifier: Apache-2.0
// A slip of the hand changes nothing that the operator did not mean, and the page says what it cannot know.
import assert from 'node:assert/strict';
import { endCluster, eventually, killNode, mailroom, startCluster, startNode } from './nodes.mjs';
import { closeBrowser, complaints, follow, form, open, photograph, press, ready, requestAt, run, section, sentence, submit, unfold, visit } from './pages.mjs';

const PASSWORD = 'a-long-password', CLICK_GAP_MS = 70;
const NARROW = { configure: '', write: '^eu\\.', read: '^eu\\.' };
let site;

const request = (...what) => requestAt(site, ...what);
const values = within => within.locator('select, input').evaluateAll(fields => fields.map(field => field.value));
const settled = within => within.getByRole('button', { disabled: false }).waitFor();

// ---- forms ----

async function aPermissionIsShownBeforeItIsReplaced(page) {
    await request(page, 'PUT', 'vhosts/shop', { description: 'old', default_queue_type: 'quorum' });
    await request(page, 'PUT', 'users/bea', { password: PASSWORD, tags: 'policymaker' });
    await visit(page, { user: 'bea' });
    const editor = await unfold(page, 'Set permissions');
    await editor.getByLabel('Read').waitFor();
    assert.deepEqual(await values(editor), ['', '', '', '']);
    await request(page, 'PUT', 'permissions/shop/bea', NARROW);
    await page.getByRole('button', { name: 'Edit' }).waitFor();
    assert.deepEqual(await values(editor), ['shop', ...Object.values(NARROW)]);
    await submit(editor, { read: '^eu\\.a' }, 'Set', 'Set.');
    assert.deepEqual(await request(page, 'GET', 'users/bea/permissions'), [{ user: 'bea', vhost: 'shop', ...NARROW, read: '^eu\\.a' }]);
    await editor.getByLabel('Write').fill('.*');
    await editor.getByLabel('In virtual host').selectOption('/');
    await editor.getByText('no permission in this vhost').waitFor();
    assert.deepEqual(await values(editor), ['/', '', '', '']);
    await press(page, 'Edit');
    await eventually('the form of the row', async () => String(await values(editor)) === 'shop,,^eu\\.,^eu\\.a');
    await photograph(page, 'permission');
}

async function aSavedFormUndoesNoLaterRevocation(page) {
    const editor = form(page, 'Password and tags');
    await submit(editor, { administrator: true }, 'Save', 'Saved.');
    assert.deepEqual((await request(page, 'GET', 'users/bea')).tags.sort(), ['administrator', 'policymaker']);
    await request(page, 'PUT', 'users/bea', { tags: 'policymaker' });
    await editor.getByRole('checkbox', { name: 'administrator', checked: false }).waitFor();
    await editor.getByLabel('policymaker').uncheck();
    await submit(editor, {}, 'Save');
    await eventually('no tags', async () => (await request(page, 'GET', 'users/bea')).tags.length === 0);
}

// The other change comes after the press, so the form cannot have shown it.
async function overtake(page, editor, path, change, press) {
    await settled(editor);
    let changed;
    await page.route(url => url.pathname === `/api/${path}`, async route => {
        if (await editor.getByRole('button', { disabled: true }).count())
            await (changed ??= change());
        await route.continue();
    });
    await press();
    await editor.getByText('Nothing was changed').waitFor();
    await page.unrouteAll({ behavior: 'wait' });
}

async function aStaleFormIsRefused(page) {
    const limits = form(page, 'Limits'), login = form(page, 'Password and tags');
    await overtake(page, limits, 'user-limits/bea', () => request(page, 'PUT', 'user-limits/bea/max-connections', { value: 0 }),
        () => submit(limits, { 'max-channels': '9' }, 'Save limits'));
    await submit(limits, {}, 'Save limits', 'Saved.');
    assert.deepEqual((await request(page, 'GET', 'users/bea')).limits, { 'max-connections': 0, 'max-channels': 9 });

    await settled(login);
    await login.getByLabel('Password').fill(PASSWORD);
    await request(page, 'DELETE', 'users/bea');
    await page.evaluate(() => document.querySelector('[aria-label="Password and tags"]')?.requestSubmit());
    await page.getByText('There is no user with this name').waitFor();
    assert.doesNotMatch(await mailroom('user', 'list'), /bea/);

    const policy = { pattern: '^none', definition: { 'max-length': 5 } };
    await request(page, 'PUT', 'policies/shop/cap', policy);
    await visit(page, { policy: 'cap', in: 'shop' });
    const editor = form(page, 'Change the policy');
    await submit(editor, { priority: '3' }, 'Show the impact', 'changes 0 mailboxes');
    await overtake(page, editor, 'policies/shop/cap/settings', () => request(page, 'PUT', 'policies/shop/cap', { ...policy, pattern: '^other' }),
        () => press(editor, 'Save'));
    assert.equal((await request(page, 'GET', 'policies/shop/cap')).pattern, '^other');
}

async function aHostKeepsWhatIsNotEdited(page) {
    await request(page, 'PUT', 'vhosts/plain', { tags: 'a,b' });
    await visit(page, { host: 'plain' });
    await submit(form(page, 'Settings'), { description: 'new' }, 'Save', 'Saved.');
    const { metadata } = (await request(page, 'GET', 'definitions')).vhosts.find(v => v.name === 'plain');
    assert.deepEqual(metadata, { description: 'new', tags: ['a', 'b'] });
}

async function aNewMailboxReplacesNone(page) {
    await mailroom('mailbox', 'create', 'orders', '--ttl', '1h');
    await visit(page, { page: 'mailboxes' });
    await submit(await unfold(page, 'New mailbox'), { name: 'orders', vhost: ['/'], ttl: '1s' }, 'Create', /exists|taken/);
    assert.equal(JSON.parse(await mailroom('--json', 'mailbox', 'show', 'orders')).ttl_ms, 3600000);
}

// ---- acting once ----

async function doubleClick(page, button, gap = CLICK_GAP_MS) {
    await button.click();
    await page.waitForTimeout(gap);
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
}

async function oneGesturePublishesOnce(page) {
    await visit(page, { mailbox: 'orders' });
    const editor = form(page, 'Publish a message'), button = editor.getByRole('button'), key = editor.getByLabel('Key');
    const gestures = {
        'a double click': () => doubleClick(page, button),
        'a slow double click': () => doubleClick(page, button, 800),
        'a deliberate second click': () => button.click(),
        'Enter twice': async () => {
            await key.press('Enter');
            await page.waitForTimeout(CLICK_GAP_MS);
            await page.keyboard.press('Enter');
        },
        'a held Enter': async () => {
            await key.focus();
            for (let repeats = 0; repeats < 15; repeats++) {
                await page.keyboard.down('Enter');
                await page.waitForTimeout(CLICK_GAP_MS);
            }
            await page.keyboard.up('Enter');
        },
    };
    let expected = 0;
    for (const [name, gesture] of Object.entries(gestures)) {
        await gesture();
        await settled(editor);
        assert.equal(await ready('orders'), ++expected, name);
    }
}

async function aDoubleClickKeepsItsResult(page) {
    await mailroom('mailbox', 'create', 'later');
    await page.getByLabel('Target').fill('later');
    page.on('dialog', dialog => dialog.accept());
    await doubleClick(page, page.getByRole('button', { name: 'Redrive' }));
    await settled(form(page, 'Move messages'));
    assert.match(await form(page, 'Move messages').innerText(), /Moved 5 messages/);
    page.removeAllListeners('dialog');
    await doubleClick(page, page.getByRole('button', { name: 'Pause' }), 300);
    await page.getByRole('button', { name: 'Resume', disabled: false }).waitFor();
}

// ---- finding things ----

async function aMessageGetsTheFocus(page) {
    await visit(page, { mailbox: 'later' });
    await page.getByTitle('Show the whole message').first().press('Enter');
    await page.locator('.message:focus').waitFor();
}

async function anAdministratorLearnsWhyActionsAreMissing(admins) {
    await request(admins, 'PUT', 'users/boss', { password: PASSWORD, tags: 'administrator' });
    const page = await open(`https://boss:${PASSWORD}@${site.host}/#mailbox=later`);
    await follow(page, 'set yours');
    await page.getByText('The user has no permission.').waitFor();
    await page.close();
    assert.equal(await admins.getByText('set yours').count(), 0);
}

async function searchIgnoresCaseAndSpaces(page) {
    const name = 'Überweisung ΟΔΟΣ (Счёт)';
    await request(page, 'PUT', `queues/shop/${encodeURIComponent(name)}`, { durable: true });
    await request(page, 'PUT', `exchanges/shop/${encodeURIComponent(name)}`, { type: 'topic' });
    await request(page, 'PUT', `vhosts/${encodeURIComponent(name)}`, {});
    for (const list of ['mailboxes', 'exchanges', 'hosts']) {
        await visit(page, { page: list, search: 'nothing' });
        await page.getByText(/"nothing"/).waitFor();
        await page.locator('#search').fill(' überweisung οδοσ (сЧЁТ) ');
        await page.getByRole('link', { name }).waitFor();
    }
    await page.locator('#search').clear();
    await page.locator('#search').pressSequentially('two words');
    assert.equal(await page.locator('#search').inputValue(), 'two words');
}

// ---- nodes that are down ----

async function missingEventsAreNamed(page) {
    await killNode('n3');
    await visit(page, {});
    await section(page, 'Events').getByText('The events of n3 are missing').waitFor();
}

async function theNodesToStartAreNamedAtOnce(page) {
    await killNode('n2');
    await sentence(page, 'start n2 and n3');
    // Whatever else the page asks for gets no reply, so the verdicts cannot have waited for it.
    await page.route(/api\/v1\/(mailboxes(?!.*explain)|exchanges|vhosts)/, () => {});
    await visit(page, { mailbox: 'orders' });
    await page.reload();
    await page.getByRole('status').filter({ hasText: 'start n2 and n3' }).waitFor({ timeout: 7000 });
    await page.locator('.finding').waitFor({ timeout: 7000 });
    assert.doesNotMatch(await page.locator('body').innerText(), /--server|may still be working/);
    await page.screenshot({ path: 'no-majority.png' });
}

async function ofTwoNodesTheOtherIsNamed(page) {
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await startNode('n2');
    await startNode('n3');
    await visit(page, {});
    await sentence(page, 'All 3 nodes are up.');
    await mailroom('node', 'remove', 'n3');
    await mailroom('node', 'drain', 'n1'); // n2 gets the only vote
    await mailroom('node', 'resume', 'n1');
    await sentence(page, 'All 2 nodes are up.');
    await killNode('n2');
    await sentence(page, 'start n2.');
    await page.locator('.health .warning').getByText('node remove n2 --accept-loss').waitFor();
}

let passed = false;
try {
    site = new URL(await startCluster());
    await run(await open(site.href), [aPermissionIsShownBeforeItIsReplaced, aSavedFormUndoesNoLaterRevocation, aStaleFormIsRefused,
        aHostKeepsWhatIsNotEdited, aNewMailboxReplacesNone, oneGesturePublishesOnce, aDoubleClickKeepsItsResult, aMessageGetsTheFocus,
        anAdministratorLearnsWhyActionsAreMissing, searchIgnoresCaseAndSpaces, missingEventsAreNamed, theNodesToStartAreNamedAtOnce,
        ofTwoNodesTheOtherIsNamed]);
    assert.deepEqual(complaints, [], 'the browser complains about nothing');
    passed = true;
} finally {
    await closeBrowser();
    await endCluster(passed);
}
