// SPDX-License-Identifier: Apache-2.0
// Workloads of ordinary applications over AMQP 0-9-1. Runs one, and prints its operations per second.
// usage: node everyday.cjs URL SECONDS TITLE    (needs amqplib). Without arguments, it lists the titles.
const amqp = require('amqplib');
const connect = () => amqp.connect(process.argv[2], { noDelay: true });
const body = Buffer.alloc(256, 'x');
const SECONDS = Number(process.argv[3]);
const many = (n, f) => Promise.all(Array.from({ length: n }, (_, i) => f(i)));
let names = 0;
const name = () => `q${process.pid}.${names++}`;
const declared = [];
async function queue(ch) {
    declared.push(name());
    return (await ch.assertQueue(declared.at(-1), { arguments: { 'x-queue-type': 'quorum' } })).queue;
}
const send = (ch, key, exchange = '') =>
    new Promise((ok, no) => ch.publish(exchange, key, body, { persistent: true }, e => (e ? no(e) : ok())));

async function rate(workers, step, most = Infinity) {
    const start = performance.now();
    let done = 0;
    await many(workers, async i => {
        for (; performance.now() - start < SECONDS * 1000 && done < most; done++) await step(i);
    });
    return done / (performance.now() - start) * 1000;
}

async function publishers(ch, n, queues) {
    const qs = [];
    while (qs.length < queues) qs.push(await queue(ch));
    const cs = await many(n, connect);
    const chs = await many(n, i => cs[i].createConfirmChannel());
    const result = await rate(n, i => send(chs[i], qs[i % queues]));
    await many(n, i => cs[i].close());
    return result;
}

async function workers(ch, n, prefetch, backlog) {
    const q = await queue(ch);
    await many(backlog, () => send(ch, q));
    const cs = await many(n, connect);
    const start = performance.now();
    let done = 0, last = start, over = false;
    await many(n, async i => {
        const own = await cs[i].createChannel();
        await own.prefetch(prefetch);
        await own.consume(q, m => { if (!over) { own.ack(m); done++; last = performance.now(); } });
    });
    await new Promise(ok => setTimeout(ok, SECONDS * 1000));
    over = true;
    await many(n, i => cs[i].close());
    return done / (last - start) * 1000;
}

const workloads = {
    'one publisher, waits for each confirm': ch => publishers(ch, 1, 1),
    '4 such publishers, one queue': ch => publishers(ch, 4, 1),
    '50 such publishers, one queue': ch => publishers(ch, 50, 1),
    '50 such publishers, 50 queues': ch => publishers(ch, 50, 50),
    'one worker, prefetch 1': ch => workers(ch, 1, 1, 8000),
    '20 workers, prefetch 1': ch => workers(ch, 20, 1, 20000),
    'basic.get and ack': async ch => {
        const q = await queue(ch);
        await many(8000, () => send(ch, q));
        return rate(1, async () => ch.ack(await ch.get(q)), 8000);
    },
    'basic.get of an empty queue': async ch => { const q = await queue(ch); return rate(1, () => ch.get(q)); },
    'connect, declare, publish, close': async ch => {
        const q = await queue(ch);
        return rate(1, async () => {
            const c = await connect(), own = await c.createConfirmChannel();
            await own.assertQueue(q, { arguments: { 'x-queue-type': 'quorum' } });
            await send(own, q);
            await c.close();
        });
    },
    'declare an exchange that exists': async ch => {
        const declare = () => ch.assertExchange('unchanged', 'topic');
        await declare();
        return rate(1, declare);
    },
    'declare a replicated queue': ch => rate(1, () => queue(ch)),
    'temporary queue: declare, bind, consume, delete': ch => rate(1, async () => {
        const q = (await ch.assertQueue('', { exclusive: true, durable: false })).queue;
        await ch.bindQueue(q, 'amq.topic', 'a.*');
        await ch.cancel((await ch.consume(q, () => {})).consumerTag);
        await ch.deleteQueue(q);
    }),
    'request and reply, temporary queues': async (_, c) => {
        const ch = await c.createChannel();
        const [there, back] = await many(2, async () => (await ch.assertQueue('', { exclusive: true, durable: false })).queue);
        let replied;
        await ch.consume(there, () => ch.sendToQueue(back, body), { noAck: true });
        await ch.consume(back, () => replied(), { noAck: true });
        return rate(1, () => new Promise(ok => { replied = ok; ch.sendToQueue(there, body); }));
    },
    'fan-out to 20 queues, 50 in flight': async ch => {
        const x = (await ch.assertExchange(name(), 'fanout')).exchange;
        for (let i = 0; i < 20; i++) await ch.bindQueue(await queue(ch), x, '');
        return rate(50, () => send(ch, '', x));
    },
    '16 KiB to 100 temporary queues, with consumers': async (_, c) => {
        const ch = await c.createChannel(), large = Buffer.alloc(16384, 'x');
        const x = (await ch.assertExchange(name(), 'fanout', { autoDelete: true })).exchange;
        let copies = 0, delivered;
        for (let i = 0; i < 100; i++) {
            const q = (await ch.assertQueue('', { exclusive: true, durable: false })).queue;
            await ch.bindQueue(q, x, '');
            await ch.consume(q, () => ++copies % 100 || delivered(), { noAck: true });
        }
        return rate(1, () => new Promise(ok => { delivered = ok; large.writeUInt32BE(copies); ch.publish(x, '', large); }));
    },
};

async function run(title) {
    const c = await connect();
    const result = await workloads[title](await c.createConfirmChannel(), c);
    const ch = await c.createChannel();
    while (declared.length) await ch.deleteQueue(declared.pop()); // or they burden the next workloads
    await c.close();
    console.log(Math.round(result));
}

if (process.argv[4]) run(process.argv[4]);
else console.log(Object.keys(workloads).join('\n'));
