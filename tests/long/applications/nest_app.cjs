// SPDX-License-Identifier: Apache-2.0
// A NestJS microservice ("work"), or a client that sends the job on each line of its input ("send").
require('reflect-metadata');
const { createInterface } = require('node:readline');
const { Controller, Module } = require('@nestjs/common');
const { NestFactory } = require('@nestjs/core');
const { ClientProxyFactory, Ctx, EventPattern, MessagePattern, Payload, RmqRecordBuilder, Transport } =
    require('@nestjs/microservices');
const { firstValueFrom, lastValueFrom } = require('rxjs');

const report = fields => console.log(JSON.stringify({ ...fields, at: Date.now() / 1000 }));
const options = {
    urls: process.env.BROKERS.split(' '),
    queue: 'nest',
    // a rejected job comes back through the default exchange
    queueOptions: { durable: true, maxPriority: 9, deadLetterExchange: '', deadLetterRoutingKey: 'nest' },
    persistent: true,
    socketOptions: { reconnectTimeInSeconds: 1 },
};

class Jobs {
    call(job, context) {
        const message = context.getMessage(), retries = message.properties.headers?.['x-death']?.[0].count ?? 0;
        if (retries < job.failures)
            return context.getChannelRef().nack(message, false, false);
        report({ done: job.name, retries });
        context.getChannelRef().ack(message);
        return job.name.toUpperCase();
    }

    event(job, context) {
        this.call(job, context);
    }
}
class App {}

// JavaScript has no syntax for decorators.
for (const [method, Pattern] of [['call', MessagePattern], ['event', EventPattern]]) {
    Payload()(Jobs.prototype, method, 0);
    Ctx()(Jobs.prototype, method, 1);
    Pattern(method)(Jobs.prototype, method, Object.getOwnPropertyDescriptor(Jobs.prototype, method));
}
Controller()(Jobs);
Module({ controllers: [Jobs] })(App);

async function work() {
    const app = await NestFactory.createMicroservice(App,
        { transport: Transport.RMQ, options: { ...options, noAck: false, prefetchCount: 1 }, logger: ['error'] });
    await app.listen();
}

async function send() {
    const client = ClientProxyFactory.create({ transport: Transport.RMQ, options });
    await client.connect();
    for await (const line of createInterface({ input: process.stdin })) {
        const job = JSON.parse(line), record = new RmqRecordBuilder(job).setOptions({ priority: job.priority }).build();
        const result = await (job.wait ? firstValueFrom(client.send('call', record))
            : lastValueFrom(client.emit('event', record), { defaultValue: null }));
        report({ sent: job.name, result });
    }
    await client.close();
}

({ work, send })[process.argv[2]]();
