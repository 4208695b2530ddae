// SPDX-License-Identifier: Apache-2.0
// AMQP 1.0 with rhea (Node.js) and Qpid Proton (Python), in front of three real nodes with TLS and users.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect as connectTls } from 'node:tls';
import { promisify } from 'node:util';
import rhea from 'rhea';
import { amqpPorts, endCluster, eventually, mailroom, startCluster, startNode, step, killNode, WAIT_MS } from './nodes.mjs';

const { accepted, modified, rejected, released } = rhea.message;
let login;

// Waits for the event `name`. Throws if an error event comes first.
async function event(emitter, name) {
    const errors = ['sender_error', 'receiver_error', 'connection_error', 'disconnected'].filter(e => e !== name);
    const abort = new AbortController();
    const context = await Promise.race([
        once(emitter, name, { signal: abort.signal }),
        ...errors.map(e => once(emitter, e, { signal: abort.signal }).then(([c]) => {
            throw new Error(`${e}: ${(c.sender ?? c.receiver ?? c.connection)?.error}`);
        })),
        new Promise((_, reject) => setTimeout(() => reject(new Error(`no event ${name}`)), WAIT_MS).unref()),
    ]);
    abort.abort();
    return context[0];
}

async function connect(options = {}) {
    const container = rhea.create_container();
    container.on('error', () => {});
    const connection = container.connect({ host: '127.0.0.1', port: amqpPorts()[0], transport: 'tls',
        rejectUnauthorized: false, reconnect: false, ...login, ...options });
    await event(connection, 'connection_open');
    return connection;
}

// Publishes and returns the outcomes, such as "accepted".
async function publish(connection, address, ...messages) {
    const sender = connection.open_sender(address);
    await event(sender, 'sendable');
    const outcomes = messages.map(message => {
        const delivery = sender.send(message);
        return new Promise(resolve => {
            for (const outcome of ['accepted', 'rejected', 'released', 'modified'])
                sender.on(outcome, c => c.delivery === delivery && resolve(outcome));
        });
    });
    const result = await Promise.all(outcomes);
    sender.close();
    return result;
}

// Consumes `count` messages. `settle` returns the outcome of each.
async function consume(connection, source, count, settle = () => accepted()) {
    const receiver = connection.open_receiver({ source, credit_window: 0, autoaccept: false });
    const messages = [];
    const all = new Promise(resolve => receiver.on('message', ({ delivery, message }) => {
        delivery.update(true, settle(message).described());
        if (messages.push(message) === count)
            resolve();
    }));
    receiver.add_credit(count);
    await Promise.race([all, event(receiver, 'receiver_close')]);
    receiver.close();
    return messages;
}

const counters = async mailbox =>
    JSON.parse(await mailroom('--json', 'mailbox', 'show', mailbox)).partitions[0].subscriptions[0];

/* ---- the tests ---- */

async function messagesAreDeliveredUnchanged(c) {
    await mailroom('mailbox', 'create', 'shapes');
    const messages = [
        { body: 'text' }, { body: Buffer.from('bytes') }, { body: { a: [1, true, null] } }, { body: '' },
        { message_id: 7, correlation_id: 'c', subject: 's', reply_to: 'r', content_type: 'text/plain', group_id: 'k',
            durable: true, priority: 7, application_properties: { n: 5, yes: true, t: 'ü' }, body: 'all' },
    ];
    assert.deepEqual(await publish(c, 'shapes', ...messages), messages.map(() => 'accepted'));
    const got = await consume(c, 'shapes', messages.length);
    got.forEach((m, i) => {
        for (const [name, value] of Object.entries(messages[i]))
            assert.deepEqual(m[name], value, name);
    });
}

async function nativeAndAmqpClientsExchangeMessages(c) {
    await publish(c, 'shapes', { subject: 'order', application_properties: { n: 5 }, group_id: 'k', body: 'two coffees' });
    const native = JSON.parse(await mailroom('consume', 'shapes', '--count', '1', '--format', 'json'));
    assert.equal(native.body, 'two coffees');
    assert.equal(native.key, 'k');
    assert.deepEqual(native.headers, { subject: 'order', n: '5' });
    await mailroom('publish', 'shapes', '--key', 'k2', '--header', 'subject=tea', '--header', 'size=big', 'one tea');
    const [m] = await consume(c, 'shapes', 1);
    assert.equal(String(m.body.content), 'one tea');
    assert.deepEqual([m.group_id, m.subject, m.application_properties], ['k2', 'tea', { size: 'big' }]);
}

async function eachOutcomeSettles(c) {
    await mailroom('mailbox', 'create', 'rejected');
    await mailroom('mailbox', 'create', 'outcomes', '--dead-letter', 'rejected');
    await publish(c, 'outcomes', { body: 'x' });
    let [m] = await consume(c, 'outcomes', 1, () => released());
    assert.equal(m.delivery_count ?? 0, 0);
    await consume(c, 'outcomes', 1, () => modified({ delivery_failed: true }));
    [m] = await consume(c, 'outcomes', 1, () => modified({ undeliverable_here: true }));
    assert.equal(m.delivery_count, 1, 'only failures count');
    await consume(c, 'rejected', 1);
    const s = await eventually('the dead letter to be stored', async () => {
        const now = await counters('outcomes');
        return now.dead === 1 && now;
    });
    assert.equal(s.published, 1);
}

async function confirmedOutcomesAreStored(c) {
    await mailroom('mailbox', 'create', 'slow', '--ack-timeout', '1s');
    await publish(c, 'slow', { body: 'x' });
    const receiver = c.open_receiver({ source: 'slow', credit_window: 0, autoaccept: false, rcv_settle_mode: 1 });
    receiver.add_credit(1);
    const { delivery } = await event(receiver, 'message');
    const other = (await connect()).open_receiver({ source: 'slow', credit_window: 0, autoaccept: false });
    other.add_credit(1);
    const { delivery: second } = await event(other, 'message'); // after the lease has ended
    delivery.update(undefined, accepted().described());
    const { delivery: late } = await event(receiver, 'settled');
    assert.equal(late.remote_state.error.condition, 'mailroom:too-late');
    second.accept();
    receiver.close();
}

async function errorsHaveADescription(c) {
    for (const open of [() => c.open_receiver('nosuch'), () => c.open_sender('nosuch')]) {
        const link = open();
        const which = link.is_sender() ? 'sender' : 'receiver';
        const context = await event(link, `${which}_error`);
        assert.equal(context[which].error.condition, 'amqp:not-found');
        assert.match(context[which].error.description, /mailbox 'nosuch' not found/);
    }
    await assert.rejects(connect({ password: 'wrong' }));
    const relay = await publish(c, undefined, { to: 'shapes', body: 'x' }, { to: 'nosuch', body: 'x' });
    assert.deepEqual(relay, ['accepted', 'rejected']);
    await consume(c, 'shapes', 1);
}

// The reply address is a mailbox that is deleted with its link.
async function requestsGetReplies(c) {
    const replies = c.open_receiver({ source: { dynamic: true } });
    const { receiver } = await event(replies, 'receiver_open');
    const address = receiver.source.address;
    await publish(c, 'shapes', { reply_to: address, correlation_id: '1', body: 'question' });
    const [request] = await consume(c, 'shapes', 1);
    const reply = event(replies, 'message');
    await publish(c, undefined, { to: request.reply_to, correlation_id: request.correlation_id, body: 'reply' });
    assert.equal((await reply).message.body, 'reply');
    replies.close();
    await eventually('the reply address to end', async () => !(await mailroom('mailbox', 'list')).includes(address));
}

async function largeMessagesAreDelivered(c) {
    const body = Buffer.alloc(8 * 1024 * 1024 - 1000, 'x');
    assert.deepEqual(await publish(c, 'shapes', { body }), ['accepted']);
    const [m] = await consume(c, 'shapes', 1);
    assert.equal(Buffer.compare(m.body.content ?? m.body, body), 0);
}

// Each violation closes the link or the connection with the error that AMQP defines. Others are not affected.
async function limitsAreEnforced(c) {
    const violate = async (what, act, name, condition) => {
        const own = await connect();
        const emitter = act(own);
        const context = await event(emitter, name);
        const { error } = context.sender ?? context.connection;
        assert.equal(error.condition, condition, what);
        own.close();
    };
    const large = own => {
        const sender = own.open_sender('shapes');
        sender.once('sendable', () => sender.send({ body: Buffer.alloc(sender.max_message_size + 1024 * 1024) }));
        return sender;
    };
    await violate('size', large, 'sender_error', 'amqp:link:message-size-exceeded');
    const attach = own => {
        for (let i = 0; i < 300; i++)
            own.open_sender({ name: `s${i}`, target: 'shapes' });
        return own;
    };
    await violate('links', attach, 'connection_error', 'amqp:resource-limit-exceeded');
    const properties = { note: 'x'.repeat(70000) };
    assert.deepEqual(await publish(c, 'shapes', { application_properties: properties, body: 'x' }), ['rejected']);
    await mailroom('mailbox', 'purge', 'shapes');
    assert.deepEqual(await publish(c, 'shapes', { body: 'still here' }), ['accepted']);
    await consume(c, 'shapes', 1);
}

// A frame with a list of values that are encoded already, followed by a payload.
function frame(type, performative, values, payload = '') {
    const list = Buffer.from(values.join(''), 'latin1');
    const head = Buffer.from([0, 0, 0, 0, 2, type, 0, 0, 0, 0x53, performative, 0xc0, list.length + 1, values.length]);
    const all = Buffer.concat([head, list, Buffer.from(payload, 'latin1')]);
    all.writeUInt32BE(all.length);
    return all;
}

// rhea respects its credit, so these frames are written by hand: a message is sent before the server grants credit.
async function creditIsEnforced() {
    const text = (code, value) => code + String.fromCharCode(value.length) + value;
    const [zero, no, none, window] = ['C', 'B', '@', 'p\x00\x00\x10\x00'];
    const socket = connectTls({ host: '127.0.0.1', port: amqpPorts()[0], rejectUnauthorized: false });
    const received = [];
    socket.on('data', data => received.push(data));
    socket.on('error', () => {});
    socket.write(Buffer.concat([Buffer.from('AMQP\x03\x01\x00\x00', 'latin1'),
        frame(1, 0x41, [text('\xa3', 'PLAIN'), text('\xa0', `\0${login.username}\0${login.password}`)])]));
    const receives = (what, bytes) => eventually(what, () => Buffer.concat(received).includes(Buffer.from(bytes, 'latin1')));
    await receives('the login', '\x00SD');
    socket.write(Buffer.concat([Buffer.from('AMQP\x00\x01\x00\x00', 'latin1'),
        frame(0, 0x10, [text('\xa1', 'raw')]),
        frame(0, 0x11, [none, zero, window, window])]));
    await receives('the session', '\x00S\x11');
    socket.write(Buffer.concat([
        frame(0, 0x12, [text('\xa1', 'link'), zero, no, none, none, '\x00S(E', `\x00S)\xc0\x09\x01${text('\xa1', 'shapes')}`,
            none, none, zero]),
        frame(0, 0x14, [zero, zero, text('\xa0', '0'), zero, no], `\x00Su${text('\xa0', 'x')}`)]));
    await receives('the refusal', 'amqp:link:transfer-limit-exceeded');
    socket.destroy();
}

// Many clients grant the largest number. With the second grant, credit and unsettled messages together exceed it.
async function creditMayBeUnlimited(c) {
    const receiver = c.open_receiver({ source: 'shapes', credit_window: 0, autoaccept: false });
    const deliveries = [];
    for (const credit of [0x7fffffff, 1]) {
        receiver.add_credit(credit);
        const message = event(receiver, 'message');
        await publish(c, 'shapes', { body: 'x' });
        deliveries.push((await message).delivery);
    }
    deliveries.forEach(d => d.accept());
    receiver.close();
}

// Invalid input, also before the login, closes only its own connection.
async function malformedFramesCloseOnlyTheirConnection(c) {
    for (const bytes of ['GET / HTTP/1.1\r\n\r\n', 'AMQP\x03\x01\x00\x00\x00\x00\x00\x08\x00\x01\x00\x00',
        'AMQP\x00\x01\x00\x00\x00\x00\x00\x08\x00\x00\x00\x00']) {
        const socket = connectTls({ host: '127.0.0.1', port: amqpPorts()[0], rejectUnauthorized: false });
        const closed = new Promise(resolve => socket.on('close', resolve));
        socket.on('error', () => {}); // the node may reset the connection
        socket.write(Buffer.from(bytes, 'latin1'));
        socket.resume();
        await closed;
    }
    assert.deepEqual(await publish(c, 'shapes', { body: 'still here' }), ['accepted']);
    await consume(c, 'shapes', 1);
}

async function python(c) {
    await mailroom('mailbox', 'create', 'python');
    const script = new URL('./client.py', import.meta.url).pathname;
    const { stdout } = await promisify(execFile)('/usr/bin/python3', [script, String(amqpPorts()[0]), login.username, login.password]);
    assert.equal(stdout, "b'from python' {'n': 1}\n");
    const [m] = await consume(c, 'python', 1);
    assert.equal(m.body, 'to node');
}

// A malformed frame can violate an assertion of the AMQP library. This closes the connections of one node for a moment.
async function clientsSurviveACrashOfTheProcess() {
    const { nodes } = JSON.parse(await mailroom('--json', 'cluster', 'status'));
    const { pid } = nodes.find(n => n.name === 'n1').processes.find(p => p.role === 'amqp');
    process.kill(pid, 'SIGKILL');
    const killed = Date.now();
    const c = await eventually('n1 to accept AMQP again', () => connect().catch(() => null));
    step(`connected again after ${Date.now() - killed} ms`);
    assert.deepEqual(await publish(c, 'shapes', { body: 'x' }), ['accepted']);
    await consume(c, 'shapes', 1);
    c.close();
}

// A publisher and a consumer reconnect by themselves; no accepted message is lost.
async function clientsSurviveNodeFailures() {
    await mailroom('mailbox', 'create', 'busy', '--partitions', '3');
    const ports = amqpPorts();
    let turn = 0;
    const options = { reconnect: true, initial_reconnect_delay: 10, max_reconnect_delay: 100,
        connection_details: () => ({ host: '127.0.0.1', port: ports[turn++ % ports.length], options: {},
            connect: (port, host, _, done) => connectTls({ port, host, rejectUnauthorized: false }, done) }) };
    const publisher = await connect(options), consumer = await connect(options);
    const kept = new Set(), seen = new Set();
    let next = 0, stopping = false;
    const sender = publisher.open_sender('busy');
    const waiting = new Map();
    const fill = () => {
        while (!stopping && sender.sendable() && waiting.size < 100) {
            const id = next++;
            waiting.set(sender.send({ body: id }), id);
        }
    };
    sender.on('sendable', fill);
    sender.on('accepted', ({ delivery }) => { kept.add(waiting.get(delivery)); waiting.delete(delivery); fill(); });
    for (const outcome of ['released', 'modified', 'rejected'])
        sender.on(outcome, ({ delivery }) => { waiting.delete(delivery); fill(); });
    publisher.on('disconnected', () => waiting.clear());
    const receiver = consumer.open_receiver({ source: 'busy', credit_window: 100 });
    receiver.on('message', ({ message }) => { seen.add(message.body); });
    for (const name of ['n2', 'n1']) { // n1 has the connections at first
        const before = kept.size;
        await eventually('messages to flow', () => kept.size > before + 500);
        await killNode(name);
        const dead = kept.size;
        await eventually(`messages to flow without ${name}`, () => kept.size > dead + 500);
        await startNode(name);
        await mailroom('cluster', 'status', '--wait');
    }
    stopping = true;
    await eventually('all accepted messages', () => [...kept].every(id => seen.has(id)));
    step(`${kept.size} accepted, ${seen.size} received`);
    publisher.close();
    consumer.close();
}

let passed = false;
try {
    const { username, password } = new URL(await startCluster());
    login = { username, password };
    step('the cluster is up');
    const c = await eventually('n1 to accept AMQP', () => connect().catch(() => null));
    for (const check of [messagesAreDeliveredUnchanged, nativeAndAmqpClientsExchangeMessages, eachOutcomeSettles,
        confirmedOutcomesAreStored, errorsHaveADescription, requestsGetReplies, largeMessagesAreDelivered,
        limitsAreEnforced, creditIsEnforced, creditMayBeUnlimited, malformedFramesCloseOnlyTheirConnection, python]) {
        await check(c);
        step(check.name);
    }
    c.close();
    await clientsSurviveACrashOfTheProcess();
    await clientsSurviveNodeFailures();
    passed = true;
} finally {
    await endCluster(passed);
}
process.exit(0);
