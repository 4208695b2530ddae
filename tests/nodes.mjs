// SPDX-License-Identifier: Apache-2.0
// Three real nodes with TLS, which support/remote.py runs. They end with this process.
import { execFile, spawn } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';

let harness, ended, lines, cluster;

// The harness learns at the end which programs a signal has ended, wherever the test has started them.
const signalled = [];
subscribe('child_process', ({ process: child }) => child.on('exit', (code, signal) => {
    if (signal)
        signalled.push(`signalled ${signal} ${JSON.stringify(child.spawnargs)}\n`);
}));

const reply = async () => JSON.parse((await lines.next()).value);

function order(line) {
    harness.stdin.write(`${line}\n`);
    return reply();
}

export const startNode = name => order(`start ${name}`);
export const killNode = name => order(`kill ${name}`);
// Without this, endCluster fails after a crash, an erasure or a quarantine (support/mishaps.py).
export const allow = mishap => order(`allow ${mishap}`);

// A command that runs until it is killed. Its output is dropped.
export const background = (...parameters) => spawn('setpriv', ['--pdeathsig', 'KILL', process.env.MAILROOM, '--server', cluster.server, ...parameters],
    { stdio: ['pipe', 'ignore', 'inherit'] });

export async function mailroom(...parameters) {
    const { stdout } = await promisify(execFile)(process.env.MAILROOM, ['--server', cluster.server, '--timeout', '30s', ...parameters],
        { maxBuffer: Infinity });
    return stdout;
}

// Prints the time since the test began.
const started = Date.now();
export const step = text => console.log(`${((Date.now() - started) / 1000).toFixed(1)} s  ${text}`);

export const WAIT_MS = 20000;

// Waits for something that has no event. Returns the first result that is true.
export async function eventually(what, check) {
    for (const end = Date.now() + WAIT_MS; ;) {
        const result = await check();
        if (result)
            return result;
        if (Date.now() >= end)
            throw new Error(`waited in vain for: ${what}`);
        await new Promise(resolve => setTimeout(resolve, 50));
    }
}

export const amqpPorts = () => cluster.amqp;

function dashboardOf(user) {
    const [, secret] = readFileSync(`${cluster.secure}/${user}.credentials`, 'utf8').match(/^secret (.*)$/m);
    return `https://${user}:${secret}@127.0.0.1:${cluster.admin}/`;
}

// These two return the address of n1's dashboard, with user and secret.
export async function createUser(name, ...rights) {
    await mailroom('user', 'create', name, ...rights, '--credentials', `${cluster.secure}/${name}.credentials`);
    return dashboardOf(name);
}

export async function startCluster() {
    harness = spawn('/usr/bin/python3', ['-B', process.env.HARNESS], { stdio: ['pipe', 'pipe', 'inherit'] });
    ended = once(harness, 'exit');
    lines = createInterface(harness.stdout)[Symbol.asyncIterator]();
    cluster = await reply();
    process.env.MAILROOM_CREDENTIALS = `${cluster.secure}/admin.credentials`;
    return dashboardOf('admin');
}

export async function endCluster(passed) {
    harness.stdin.end(signalled.join('') + (passed ? '' : 'logs\n'));
    const [code] = await ended;
    if (code !== 0)
        throw new Error('the harness has failed');
}
