// SPDX-License-Identifier: Apache-2.0
// Three real nodes on free loopback ports, with TLS and data in a temporary folder. They die with this process.
import { execFile, spawn } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { promisify } from 'node:util';

const PORTS_A_NODE = 5; // client, admin, amqp, cluster, one shard
const names = ['n1', 'n2', 'n3'];
const folder = mkdtempSync(`${tmpdir()}/mailroom-`);
const running = new Map();
let base;

const free = port => new Promise(resolve => {
    const server = createServer().once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
});

// Keeps tests that run at the same time out of a block, until this process ends.
const claim = first => new Promise(resolve => {
    const server = createServer().once('error', () => resolve(false));
    server.listen(`\0mailroom-test-ports-${first}`, () => resolve(true)).unref();
});

// A block below the range from which the system takes ports for outgoing connections.
async function findPorts() {
    const size = names.length * PORTS_A_NODE;
    for (base = 30000 + (process.pid % 100) * size; ; base += size) {
        const block = Array.from({ length: size }, (_, i) => base + i);
        if (await claim(base) && (await Promise.all(block.map(free))).every(Boolean))
            return;
    }
}

const port = (i, which) => base + i * PORTS_A_NODE + which;

function configure(name, i) {
    const initial = names.map((n, k) => `${n}: 127.0.0.1:${port(k, 3)}`).join(', ');
    writeFileSync(`${folder}/${name}.yaml`, `node: ${name}
data: ${folder}/${name}
listen: { client: 127.0.0.1:${port(i, 0)}, admin: 127.0.0.1:${port(i, 1)}, amqp: 127.0.0.1:${port(i, 2)}, cluster: 127.0.0.1:${port(i, 3)} }
shards: 1
cluster: { name: test, initial: { ${initial} } }
tls: { folder: ${folder}/secure/${name} }
`);
}

export function startNode(name) {
    const log = openSync(`${folder}/${name}.log`, 'a');
    const command = ['--pdeathsig', 'KILL', process.env.MAILROOMD, '--config', `${folder}/${name}.yaml`];
    running.set(name, spawn('setpriv', command, { stdio: ['ignore', log, log] }));
    closeSync(log);
}

export async function stopNode(name, signal) {
    const node = running.get(name);
    const exited = new Promise(resolve => node.once('exit', resolve));
    node.kill(signal);
    await exited;
    running.delete(name);
}

const servers = () => names.map((_, i) => `127.0.0.1:${port(i, 0)}`).join(',');

// A command that runs until it is killed. Its output is dropped.
export const background = (...parameters) => spawn('setpriv', ['--pdeathsig', 'KILL', process.env.MAILROOM, '--server', servers(), ...parameters],
    { stdio: ['pipe', 'ignore', 'inherit'] });

export async function mailroom(...parameters) {
    const { stdout } = await promisify(execFile)(process.env.MAILROOM, ['--server', servers(), '--timeout', '30s', ...parameters],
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

export const amqpPorts = () => names.map((_, i) => port(i, 2));

function dashboardOf(user) {
    const [, secret] = readFileSync(`${folder}/secure/${user}.credentials`, 'utf8').match(/^secret (.*)$/m);
    return `https://${user}:${secret}@127.0.0.1:${port(0, 1)}/`;
}

// These two return the address of n1's dashboard, with user and secret.
export async function createUser(name, ...rights) {
    await mailroom('user', 'create', name, ...rights, '--credentials', `${folder}/secure/${name}.credentials`);
    return dashboardOf(name);
}

export async function startCluster() {
    await findPorts();
    await mailroom('certificate', 'create', `${folder}/secure`, '--cluster', 'test',
        ...names.flatMap(name => ['--node', `${name}=127.0.0.1`]));
    process.env.MAILROOM_CREDENTIALS = `${folder}/secure/admin.credentials`;
    names.forEach(configure);
    names.forEach(startNode);
    await mailroom('cluster', 'status', '--wait');
    return dashboardOf('admin');
}

export async function endCluster(passed) {
    await Promise.all([...running.keys()].map(name => stopNode(name, 'SIGTERM')));
    for (const name of passed ? [] : names)
        console.log(`--- ${name}\n${readFileSync(`${folder}/${name}.log`, 'utf8').slice(-3000)}`);
    rmSync(folder, { recursive: true });
}
