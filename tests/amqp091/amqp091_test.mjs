// SPDX-License-Identifier: Apache-2.0
// AMQP 0-9-1 with amqplib (Node.js), pika and Celery (Python), in front of three real nodes with TLS and users.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect as connectTls } from 'node:tls';
import { promisify } from 'node:util';
import amqplib from 'amqplib';
import rhea from 'rhea';
import { amqpPorts, endCluster, eventually, mailroom, startCluster, startNode, step, killNode } from './nodes.mjs';

let login;

const url = (node = 0, secret = login.password) =>
    `amqps://${login.username}:${encodeURIComponent(secret)}@127.0.0.1:${amqpPorts()[node]}?heartbeat=5`;

async function connect(node, secret) {
    const connection = await amqplib.connect(url(node, secret), { rejectUnauthorized: false });
    connection.on('error', () => {});
    return connection;
}

async function channelOf(connection) {
    const channel = await connection.createConfirmChannel();
    channel.on('error', () => {});
    return channel;
}

// Consumes `count` messages and acknowledges them, unless `settle` does something else.
async function take(channel, queue, count, settle = m => channel.ack(m)) {
    const messages = [];
    while (messages.length < count)
        messages.push(await eventually(`a message in ${queue}`, () => channel.get(queue)));
    messages.forEach(settle);
    return messages;
}

async function publish(channel, exchange, key, text, options) {
    channel.publish(exchange, key, Buffer.from(text), options);
    await channel.waitForConfirms();
}

const refused = (promise, code) => assert.rejects(promise, e => e.message.includes(code));

/* ---- the tests ---- */

async function messagesAreDeliveredUnchanged(c) {
    const ch = await channelOf(c);
    await ch.assertQueue('shapes');
    const headers = { n: 5, t: 'ü', list: [1, 'a', null], map: { yes: true } };
    const all = { headers, contentType: 'text/plain', correlationId: 'c', replyTo: 'r', messageId: 'm', type: 't',
        priority: 3, timestamp: 1700000000, appId: 'a', deliveryMode: 2 };
    await publish(ch, '', 'shapes', 'all', all);
    await publish(ch, '', 'shapes', '', { headers: { 'mailroom-dead-reason': 'x'.repeat(40000) } }); // claims to be a dead letter
    const large = Buffer.alloc(8 * 1024 * 1024 - 1000, 'x');
    await publish(ch, '', 'shapes', large);
    const [first, empty, last] = await take(ch, 'shapes', 3);
    for (const [name, value] of Object.entries(all))
        assert.deepEqual(first.properties[name], value, name);
    assert.deepEqual([first.fields.exchange, first.fields.routingKey, String(first.content)], ['', 'shapes', 'all']);
    assert.equal(empty.content.length, 0);
    assert.equal(Buffer.compare(last.content, large), 0);
    await ch.close();
}

async function queuesCanBeDeclaredAgain(c) {
    const ch = await channelOf(c);
    for (const text of ['1', '2', '3']) {
        await ch.assertQueue('again');
        await publish(ch, '', 'again', text);
        assert.equal(String((await take(ch, 'again', 1))[0].content), text);
        await ch.deleteQueue('again');
    }
    await ch.close();
}

async function eachOutcomeSettles(c) {
    const ch = await channelOf(c);
    await ch.assertQueue('rejected');
    await ch.assertQueue('outcomes', { deadLetterExchange: '', deadLetterRoutingKey: 'rejected' });
    for (const text of ['1', '2', '3'])
        await publish(ch, '', 'outcomes', text, { headers: { n: Number(text) } });
    const [m] = await take(ch, 'outcomes', 1, one => ch.nack(one));
    assert.equal(m.fields.redelivered, false);
    const messages = await take(ch, 'outcomes', 3, () => {});
    assert.deepEqual(messages.filter(one => one.fields.redelivered).map(one => String(one.content)), ['1']);
    ch.reject(messages[0], false);
    ch.ack(messages[2], true);
    const [dead] = await take(ch, 'rejected', 1);
    assert.equal(String(dead.content), String(messages[0].content));
    assert.deepEqual([dead.properties.headers.n, dead.properties.headers['mailroom-dead-reason']],
        [messages[0].properties.headers.n, 'rejected']);
    assert.equal((await ch.checkQueue('outcomes')).messageCount, 0);
    await ch.close();
}

// Also if the client closes the connection, as many programs do when they fail.
async function failedDeliveriesAreCounted(c) {
    const ch = await channelOf(c);
    await ch.assertQueue('failed');
    await ch.assertQueue('limited', { deadLetterExchange: '', deadLetterRoutingKey: 'failed', arguments: { 'x-delivery-limit': 1 } });
    await publish(ch, '', 'limited', 'x');
    for (const redelivered of [false, true]) {
        const client = await connect();
        const [m] = await take(await channelOf(client), 'limited', 1, () => {});
        assert.equal(m.fields.redelivered, redelivered);
        await client.close();
    }
    await take(ch, 'failed', 1);
    assert.match(await mailroom('mailbox', 'show', 'limited'), /ack-timeout +30m/);
    await ch.close();
}

async function prefetchLimitsAConsumer(c) {
    const ch = await channelOf(c), other = await channelOf(c);
    await ch.assertQueue('few');
    for (let i = 0; i < 5; i++)
        ch.sendToQueue('few', Buffer.from(String(i)));
    await ch.waitForConfirms();
    await ch.prefetch(2);
    const held = [];
    await ch.consume('few', m => held.push(m));
    await eventually('two messages', () => held.length === 2);
    await take(other, 'few', 3); // the other messages are not blocked
    assert.equal(held.length, 2);
    ch.ackAll();
    await ch.close();
    await other.close();
}

async function refusalsReachThePublisher(c) {
    let ch = await channelOf(c);
    await ch.assertQueue('full', { arguments: { 'x-max-length': 1, 'x-overflow': 'reject-publish' } });
    await publish(ch, '', 'full', '1');
    await assert.rejects(publish(ch, '', 'full', '2'));
    const returned = once(ch, 'return');
    await publish(ch, '', 'nosuch', 'back', { mandatory: true });
    const [m] = await returned;
    assert.deepEqual([m.fields.replyCode, String(m.content)], [312, 'back']);
    await publish(ch, '', 'nosuch', 'x');
    await refused(ch.checkQueue('nosuch'), '404');
    ch = await channelOf(c);
    await refused(ch.assertQueue('log', { arguments: { 'x-queue-type': 'log' } }), '406');
    await refused(connect(0, 'wrong'), '403');
}

async function requestsGetReplies(c) {
    const ch = await channelOf(c), client = await connect(1), asking = await channelOf(client);
    const { queue } = await asking.assertQueue('', { exclusive: true });
    const reply = take(asking, queue, 1);
    await ch.assertQueue('questions');
    await publish(asking, '', 'questions', 'question', { replyTo: queue, correlationId: '1' });
    const [{ properties }] = await take(ch, 'questions', 1);
    await publish(ch, '', properties.replyTo, 'reply', { correlationId: properties.correlationId });
    assert.equal(String((await reply)[0].content), 'reply');
    const direct = new Promise(resolve => asking.consume('amq.rabbitmq.reply-to', resolve, { noAck: true }));
    await publish(asking, '', 'questions', 'question', { replyTo: 'amq.rabbitmq.reply-to' });
    const [second] = await take(ch, 'questions', 1);
    await publish(ch, '', second.properties.replyTo, 'direct');
    assert.equal(String((await direct).content), 'direct');
    await refused(asking.assertQueue('questions', { autoDelete: true }), '406');
    await client.close();
    await eventually('the reply queue to end', async () => !(await mailroom('mailbox', 'list')).includes(queue));
    await ch.checkQueue('questions');
    await ch.close();
}

async function consumersAreCancelledIfTheirQueueIsDeleted(c) {
    const ch = await channelOf(c);
    await ch.assertQueue('gone');
    let told;
    const cancelled = new Promise(resolve => { told = resolve; });
    await ch.consume('gone', m => m ?? told());
    await mailroom('mailbox', 'delete', 'gone');
    await cancelled;
    await ch.close();
}

// When the client has its reply, a binding is effective on all nodes.
async function exchangesRouteOnAllNodes(c) {
    const ch = await channelOf(c), client = await connect(2), other = await channelOf(client);
    await other.assertExchange('events', 'topic');
    for (let i = 0; i < 10; i++) {
        await publish(other, 'events', `eu.${i}`, 'nobody wants it');
        await ch.assertQueue(`events${i}`);
        await ch.bindQueue(`events${i}`, 'events', `eu.${i}`);
        await publish(other, 'events', `eu.${i}`, 'news');
        const [m] = await take(ch, `events${i}`, 1);
        assert.deepEqual([m.fields.exchange, m.fields.routingKey, String(m.content)], ['events', `eu.${i}`, 'news']);
    }
    await ch.assertExchange('all', 'fanout');
    await ch.bindQueue('events0', 'all', '');
    await ch.bindQueue('events1', 'all', '');
    await publish(other, 'all', 'any', 'to both');
    await take(ch, 'events0', 1);
    await take(ch, 'events1', 1);
    await client.close();
    await ch.close();
}

async function allProtocolsExchangeMessages(c) {
    const ch = await channelOf(c);
    await ch.assertQueue('shared');
    const options = { correlationId: 'c', headers: { n: 5, 'group-id': 'k' } };
    await publish(ch, '', 'shared', 'native', options);
    const native = JSON.parse(await mailroom('consume', 'shared', '--count', '1', '--format', 'json'));
    assert.deepEqual([native.body, native.key, native.headers], ['native', 'k', { 'correlation-id': 'c', n: '5' }]);
    await publish(ch, '', 'shared', 'one', options);
    const connection = rhea.create_container().connect({ host: '127.0.0.1', port: amqpPorts()[0], transport: 'tls',
        rejectUnauthorized: false, reconnect: false, ...login });
    connection.open_receiver('shared');
    const [{ message }] = await once(connection, 'message');
    assert.deepEqual([String(message.body.content), message.correlation_id, message.application_properties],
        ['one', 'c', options.headers]);
    connection.close();
    await mailroom('publish', 'shared', '--key', 'k2', '--header', 'message-id=7', '--header', 'size=big', 'tea');
    const [m] = await take(ch, 'shared', 1);
    assert.deepEqual([String(m.content), m.properties.messageId, m.properties.headers],
        ['tea', '7', { size: 'big', 'group-id': 'k2' }]);
    await ch.close();
}

// Malformed frames close only their own connection.
async function malformedFramesCloseOnlyTheirConnection(c) {
    const greeting = 'AMQP\x00\x00\x09\x01';
    for (const bytes of ['', '\x01\x00\x00\xff\xff\xff\xff', '\x01\x00\x00\x00\x00\x00\x04\x00\x0a\x00\x0b\xce',
        '\x01\x00\x01\x00\x00\x00\x05\x00\x14\x00\x0a\x00\xce', '\x03\x00\x01\x00\x00\x00\x01x\xce', '\x08\x00\x00\x00\x00\x00\x00\x00']) {
        const socket = connectTls({ host: '127.0.0.1', port: amqpPorts()[0], rejectUnauthorized: false });
        const closed = new Promise(resolve => socket.on('close', resolve));
        socket.on('error', () => {}); // the node may reset the connection
        socket.end(Buffer.from(greeting + bytes, 'latin1'));
        socket.resume();
        await closed;
    }
    const ch = await channelOf(c);
    await ch.checkQueue('shared');
    await ch.close();
}

async function python() {
    const script = new URL('./pika_client.py', import.meta.url).pathname;
    const { stdout } = await promisify(execFile)('/usr/bin/python3', [script, String(amqpPorts()[0]), login.username, login.password]);
    assert.equal(stdout, 'all is well\n');
}

async function celery() {
    const folder = new URL('.', import.meta.url).pathname;
    const options = { cwd: folder, env: { ...process.env, BROKER: url().replace(/\?.*/, '//') } };
    const worker = spawn('/usr/bin/python3', ['-m', 'celery', '-A', 'celery_tasks', 'worker', '--concurrency', '2'],
        { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
    let log = '';
    worker.stderr.on('data', text => { log += text; });
    try {
        const { stdout } = await promisify(execFile)('/usr/bin/python3', ['celery_tasks.py'], options);
        assert.equal(stdout, '5 [0, 2, 4, 6, 8] 2\n');
    } catch (e) {
        console.log(log);
        throw e;
    } finally {
        worker.kill('SIGTERM');
        await once(worker, 'exit');
    }
}

// If the node of a worker fails, the worker reconnects and gets its unacknowledged messages again. Exchanges and bindings remain.
async function clientsSurviveNodeFailures() {
    const first = await connect(0), ch = await channelOf(first);
    await ch.assertQueue('work');
    await ch.assertExchange('jobs', 'direct');
    await ch.bindQueue('work', 'jobs', 'do');
    await publish(ch, 'jobs', 'do', 'a job');
    const closed = new Promise(resolve => first.on('close', resolve)); // after an 'error'
    await take(ch, 'work', 1, () => {});
    await killNode('n1');
    await closed;
    const again = await channelOf(await connect(1));
    const [m] = await take(again, 'work', 1);
    assert.equal(String(m.content), 'a job');
    await startNode('n1');
    await mailroom('cluster', 'status', '--wait');
    const restarted = await eventually('the port', () => connect(0).catch(() => null));
    await publish(await channelOf(restarted), 'jobs', 'do', 'another');
    await take(again, 'work', 1);
}

let passed = false;
try {
    const { username, password } = new URL(await startCluster());
    login = { username, password };
    step('the cluster is up');
    const c = await eventually('the port', () => connect().catch(() => null)); // the cluster does not wait for it
    for (const check of [messagesAreDeliveredUnchanged, queuesCanBeDeclaredAgain, eachOutcomeSettles, failedDeliveriesAreCounted,
        prefetchLimitsAConsumer, refusalsReachThePublisher, requestsGetReplies,
        consumersAreCancelledIfTheirQueueIsDeleted, exchangesRouteOnAllNodes, allProtocolsExchangeMessages,
        malformedFramesCloseOnlyTheirConnection, python, celery, clientsSurviveNodeFailures]) {
        await check(c);
        step(check.name);
    }
    passed = true;
} finally {
    await endCluster(passed);
}
process.exit(0);
