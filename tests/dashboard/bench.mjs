// SPDX-License-Identifier: Apache-2.0
// usage: bench.mjs [MAILBOXES]: what the dashboard of three real nodes costs with many mailboxes, each with a binding.
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { launch } from './browser.mjs';
import { endCluster, mailroom, startCluster, step } from './nodes.mjs';

const MAILBOXES = Number(process.argv[2] ?? 10000), VHOSTS = 20, WATCH_S = 20;

const median = values => values.toSorted((a, b) => a - b)[values.length >> 1];
const times = values => `median ${Math.round(median(values))} ms, at most ${Math.round(Math.max(...values))} ms`;

async function declare() {
    const queues = Array.from({ length: MAILBOXES }, (_, i) => ({ name: `jobs.${i}`, vhost: `host${i % VHOSTS}`, durable: true }));
    writeFileSync('many.json', JSON.stringify({ rabbit_version: '4.2.5', queues, bindings: queues.map(({ name, vhost }) => (
        { source: 'amq.direct', vhost, destination: name, destination_type: 'queue', routing_key: name })) }));
    await mailroom('--timeout', '10m', 'definitions', 'apply', 'many.json');
    await mailroom('--timeout', '10m', 'cluster', 'status', '--wait');
    await mailroom('--vhost', 'host1', 'publish', 'jobs.1', 'waits');
}

// The share of a core that n1's admin process and gateway use.
async function watch(title) {
    const { nodes: [{ processes }] } = JSON.parse(await mailroom('--json', 'cluster', 'status'));
    const watched = processes.filter(p => ['admin', 'gateway'].includes(p.role));
    const stat = ({ pid }) => readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ').map(Number);
    const before = watched.map(stat);
    await sleep(WATCH_S * 1000);
    console.log(`${title}: ${watched.map(stat).map((now, i) => `${watched[i].role} ${
        ((now[11] + now[12] - before[i][11] - before[i][12]) / WATCH_S).toFixed(1)} % of a core, ${Math.round(now[21] / 256)} MiB`).join('; ')}`);
}

// Milliseconds, by the page's own clock, from a change of the address or the search to this text on the screen.
const timeTo = (page, change, selector, text) => page.evaluate(async ([{ hash, search }, selector, text]) => {
    const start = performance.now(), input = document.getElementById('search');
    if (search)
        Object.assign(input, { value: search }).dispatchEvent(new Event('input'));
    else if (hash)
        location.hash = hash;
    while (!document.querySelector(selector)?.textContent.includes(text))
        await new Promise(requestAnimationFrame);
    return performance.now() - (search || hash ? start : 0);
}, [change, selector, text]);

async function measure(browser, url) {
    const paints = [], rows = [], keys = [];
    let page;
    await watch('no dashboard open');
    for (let i = 0; i < 5; i++) {
        await page?.close();
        page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width: 1600, height: 1000 } });
        await page.goto(url, { waitUntil: 'commit' });
        rows.push(await timeTo(page, {}, '.mailboxes', 'jobs.1'));
        paints.push(await page.evaluate(() => new Promise(resolve => new PerformanceObserver(list =>
            list.getEntriesByName('first-contentful-paint').forEach(e => resolve(e.startTime))).observe({ type: 'paint', buffered: true }))));
    }
    console.log(`first paint: ${times(paints)}\nmailboxes shown: ${times(rows)}`);
    await page.evaluate(() => performance.clearResourceTimings());
    await watch('one dashboard open');
    const requests = await page.evaluate(() => performance.getEntriesByType('resource').map(r => r.toJSON()));
    const lists = requests.filter(r => r.name.includes('/mailboxes?'));
    console.log(`refresh of the list: ${times(lists.map(r => r.duration))}, ${lists[0].encodedBodySize} bytes; all requests: ${
        Math.round(requests.reduce((sum, r) => sum + r.transferSize, 0) / lists.length)} bytes a refresh`);
    for (let i = 0; i < 20; i++) {
        const search = `jobs.${MAILBOXES - 1 - i}`;
        keys.push(await timeTo(page, { search }, '.mailboxes tbody tr:only-child', search));
        await sleep(150); // a typist
    }
    console.log(`key in the search: ${times(keys)}`);
    for (const [title, hash, selector, text] of [
        ['one virtual host', 'vhost=host7', '.mailboxes', 'host7'], ['800 rows', 'limit=800', '.more', '800 of'],
        ['a mailbox with its bindings', 'mailbox=vh.host1.jobs.1', '[aria-label=Bindings]', 'amq.direct'],
        ['exchanges', 'page=exchanges', '[aria-label=Exchanges]', 'amq.direct']])
        console.log(`${title}: ${Math.round(await timeTo(page, { hash }, selector, text))} ms`);
}

const url = await startCluster();
let browser;
try {
    await declare();
    step(`${MAILBOXES} mailboxes`);
    browser = await launch();
    await measure(browser, url);
} finally {
    await browser?.close();
    await endCluster(true);
}
