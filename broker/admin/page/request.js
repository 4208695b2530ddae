// SPDX-License-Identifier: Apache-2.0
// Requests to the node's two APIs: its own below api/v1/, and RabbitMQ's below api/.

const CHANGE_MS_MAX = 120000;
const ALIVE_MS_MAX = 2000;

// The page's own address may contain user and secret, with which fetch refuses to work.
export const address = path => new URL(path, location.origin + location.pathname);

// api`queues/${vhost}/${name}`
export const api = (parts, ...names) => `api/${String.raw(parts, ...names.map(encodeURIComponent))}`;

// RabbitMQ's routes need the bytes of a name. escaped: the node has written those that are not UTF-8 like \xff.
export const exact = (path, escaped) => (escaped ? path.replace(/%5Cx([89a-f][0-9a-f])/g, '%$1') : path);

// ---- virtual hosts whose stored names are shortened ----

const SHORTENED = /(?<="(?:target_)?vhost":")[\w-]{36}_7f-[0-9a-f]{24}(?=")/g;
const fullNames = new Map(); // by the shortened name

// Replies show a host as the stored names have it. The cluster knows its full name, unless nobody has ever given that.
async function withFullHosts(text, signal) {
    if (text.match(SHORTENED)?.some(name => !fullNames.has(name))) {
        const { value } = await request('api/v1/vhosts', { signal });
        for (const [name, full] of Object.entries(value?.shortened ?? {}))
            fullNames.set(name, full);
    }
    return text.replace(SHORTENED, name => JSON.stringify(fullNames.get(name) ?? name).slice(1, -1));
}

// ---- requests ----

function errorOf({ status, ok }, value) {
    if (typeof value?.error === 'object')
        return value.error;
    return ok ? null : { code: { 403: 'DENIED', 404: 'NOT_FOUND' }[status] ?? String(status), text: value?.reason ?? value ?? `status ${status}` };
}

// Gives {value, error, date}, and throws only if there is no reply.
export async function request(path, options) {
    if (path.split('/').some(part => /^\.\.?(\?|$)/.test(part))) // the browser would go to another path
        return { error: { code: 'INVALID', text: 'A browser cannot ask for the names "." and "..". Use the command line.' } };
    const reply = await fetch(address(path), { ...options, headers: { 'Content-Type': 'application/json', 'X-Mailroom-Dashboard': '1' } });
    const text = await reply.text();
    const value = reply.headers.get('Content-Type') === 'application/json' ? JSON.parse(await withFullHosts(text, options.signal)) : text.trim() || null;
    return { value, text, error: errorOf(reply, value), date: Date.parse(reply.headers.get('Date')) };
}

// Needs no login. After a refused login, the browser holds other requests back while it asks for a new one.
export const isAlive = () => fetch(address('healthz'), { credentials: 'omit', signal: AbortSignal.timeout(ALIVE_MS_MAX) }).then(() => true, () => false);

async function answered(method, path, input) {
    const reply = await request(path, { method, body: JSON.stringify(input), signal: AbortSignal.timeout(CHANGE_MS_MAX) }).catch(() => {
        throw new Error(method === 'GET' ? 'The node does not reply.' : 'No reply: the change may or may not have been made.');
    });
    const { error, value } = reply;
    if (error)
        throw Object.assign(new Error(error.text, { cause: error.code }), { value });
    return reply;
}

export const send = async (method, path, input) => (await answered(method, path, input)).value;
export const post = (path, input = {}) => send('POST', path, input);
// As it was sent: JavaScript would round large numbers.
export const textAt = async path => (await answered('GET', path)).text;

// A PUT replaces what exists, which a form for something new must not do.
export async function expectMissing(path) {
    const exists = await send('GET', path).catch(error => error.cause !== 'NOT_FOUND' && Promise.reject(error));
    if (exists)
        throw new Error('This name is taken.');
}

export function saveFile(name, pieces) {
    const href = URL.createObjectURL(new Blob(pieces, { type: 'application/octet-stream' }));
    Object.assign(document.createElement('a'), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), CHANGE_MS_MAX);
}

// Replaces the login that the browser keeps, which only XMLHttpRequest can do. Gives the status of the reply; 0: none.
const askAs = (path, user, password) => new Promise(resolve => {
    const asking = new XMLHttpRequest();
    asking.open('GET', address(path), true, user, password);
    asking.timeout = CHANGE_MS_MAX;
    asking.onloadend = () => resolve(asking.status);
    asking.send();
});

export const logIn = (user, password) => askAs('api/v1/user', encodeURIComponent(user), encodeURIComponent(password));

// The new login opens nothing.
export async function logOut() {
    if (await askAs('logout', 'logged-out', '') !== 401)
        throw new Error('The node does not reply. Close the browser to log out.');
}
