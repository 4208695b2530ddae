// SPDX-License-Identifier: Apache-2.0
// Opens, reads and photographs pages of the dashboard.
import assert from 'node:assert/strict';
import { launch } from './browser.mjs';
import { mailroom, step } from './nodes.mjs';

const WAIT_MS = 60000;
const OPEN_MS = 180000; // the first page also waits for the start of the browser's own services

export const complaints = [];
let browser;

export const closeBrowser = () => browser?.close();

// options: as for Playwright's newPage
export async function open(url, options) {
    browser ??= await launch();
    const page = await browser.newPage({ reducedMotion: 'reduce', ignoreHTTPSErrors: true, ...options });
    page.setDefaultTimeout(WAIT_MS);
    page.on('pageerror', error => complaints.push(error.stack));
    page.on('console', message => {
        if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
            complaints.push(message.text());
    });
    await page.goto(url, { timeout: OPEN_MS });
    return page;
}

export const sentence = (page, text) => page.getByRole('status').filter({ hasText: text }).waitFor();
export const row = (page, mailbox) => page.locator('.mailboxes tbody tr').filter({ has: page.getByRole('link', { name: mailbox, exact: true }) });

// The waiting messages of a mailbox, as the command line counts them.
export async function ready(mailbox) {
    const { partitions } = JSON.parse(await mailroom('--json', 'mailbox', 'show', mailbox));
    return partitions.flatMap(p => p.subscriptions).reduce((sum, s) => sum + s.ready, 0);
}

export const press = (page, name) => page.getByRole('button', { name, exact: true }).click();

// In the page: the words of tables that run over two lines, except for those of users.
function brokenWords() {
    const broken = [], walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), range = document.createRange();
    for (let node; (node = walker.nextNode());)
        for (const word of node.parentElement.closest('td, th')?.matches(':not(.name)') ? node.data.matchAll(/[\w.:]+/g) : []) {
            range.setStart(node, word.index);
            range.setEnd(node, word.index + word[0].length);
            if (range.getClientRects().length > 1)
                broken.push(word[0]);
        }
    return broken;
}

// In the page: the texts that stick out of their cell or card, and the findings that are cut off.
function misplacedTexts() {
    const misplaced = [], walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), range = document.createRange();
    for (let node; (node = walker.nextNode());) {
        const element = node.parentElement, frame = element.closest('td, th, .card, .action, .bar, .health')?.getBoundingClientRect();
        if (!frame || !element.checkVisibility() || element.closest('.line, .hidden, .brand, .login, pre, select, textarea'))
            continue; // these cut or scroll on purpose
        range.selectNode(node);
        if (node.data.trim() && [...range.getClientRects()].some(line => line.left < frame.left - 1 || line.right > frame.right + 1))
            misplaced.push(node.data);
    }
    const cut = [...document.querySelectorAll('.finding')].filter(box => box.scrollHeight > box.clientHeight + 1);
    return [...misplaced, ...cut.map(box => box.textContent)];
}

export async function photograph(page, title) {
    for (const [name, width, height, colorScheme] of [['phone', 375, 812, 'dark'], ['middle', 980, 800, 'dark'], ['wide', 1280, 800, 'light']]) {
        await page.setViewportSize({ width, height });
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: `${title}-${name}.png`, fullPage: true, scale: 'css' });
        const overflow = await page.evaluate(() => Math.max(...[document.documentElement, ...document.querySelectorAll('.values:has(table)')]
            .map(box => box.scrollWidth - box.clientWidth)));
        assert.ok(overflow <= 0, `${title} on a ${name} screen is ${overflow} px too wide`);
        assert.deepEqual(await page.evaluate(brokenWords), [], `${title} on a ${name} screen: only names break`);
        assert.deepEqual(await page.evaluate(misplacedTexts), [], `${title} on a ${name} screen: no text is overprinted or cut off`);
    }
    const misaligned = await page.locator('table.details').evaluateAll(tables => tables.flatMap(({ rows }) =>
        [...rows[0].cells].filter((heading, i) => getComputedStyle(heading).textAlign !== getComputedStyle(rows[1].cells[i]).textAlign)
            .map(heading => heading.textContent)));
    assert.deepEqual(misaligned, [], 'headings are above their values');
}

export const visit = (page, place) => page.evaluate(hash => { location.hash = hash; }, String(new URLSearchParams(place)));
export const follow = (page, name) => page.getByRole('link', { name, exact: true }).first().click();
export const form = (page, name) => page.getByRole('form', { name, exact: true });
export const section = (page, name) => page.getByRole('region', { name, exact: true });

async function fill(within, fields) {
    for (const [name, value] of Object.entries(fields)) {
        const field = within.locator(`[name=${name}]`);
        await (value === true ? field.check() : Array.isArray(value) ? field.selectOption(value) : field.fill(value));
    }
}

export async function submit(within, fields, button, result) {
    await fill(within, fields);
    await press(within, button);
    if (result)
        await within.getByText(result).waitFor();
}

// Returns the question.
export async function confirm(page, act) {
    const [question] = await Promise.all([page.waitForEvent('dialog').then(dialog => dialog.accept().then(() => dialog.message())), act()]);
    return question;
}

// As another administrator would do it. The node closes an idle connection, and a request may meet that very moment.
// A browser then repeats the request but Playwright does not, so no connection is kept.
export async function requestAt(site, page, method, path, data) {
    const headers = { Authorization: `Basic ${btoa(`${site.username}:${site.password}`)}`, Connection: 'close' };
    const reply = await page.request.fetch(`${site.origin}/api/${path}`, { method, data, headers });
    assert.ok(reply.ok(), await reply.text());
    return method === 'GET' && reply.json();
}

export async function unfold(page, label) {
    const folded = page.locator('details.folded').filter({ hasText: label });
    await folded.locator('summary').click();
    return folded;
}

export async function run(page, checks) {
    for (const check of checks) {
        await check(page).catch(async error => {
            await page.screenshot({ path: `failed-${check.name}.png`, fullPage: true }).catch(console.error);
            throw error;
        });
        step(check.name);
    }
}
