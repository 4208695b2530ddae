// SPDX-License-Identifier: Apache-2.0
// Values of the HTTP API, each with the time when it was fetched: an old value is never taken for a current one.
import { duration } from './format.js';
import { request } from './request.js';

const REPLY_MS_MAX = 8000;
const DENIED_EVERY_MS = 30000;
const CURRENT_MS_MAX = 8000; // a value that has not been replaced for so long is old

let clockAhead = 0; // of this browser, compared with the node, in ms

let lastReply = 0;

export const nodeNow = () => Date.now() - clockAhead;
export const repliedAt = () => lastReply;
export const connected = () => Date.now() - lastReply < CURRENT_MS_MAX;
export const since = time => (time ? duration((nodeNow() - Date.parse(time)) / 1000) : '');

export class Feed {
    value = null;
    at = 0; // when `value` arrived; 0: never
    error = null; // of the last request: {code, text}; "offline": the node gave no reply at all

    constructor(path, every = 0) {
        this.path = path;
        this.every = every; // ms between two requests; 0: in each round
        this.asked = 0;
    }

    get due() {
        if (this.error?.code === 'DENIED') // each refusal is an event, so a forgotten tab does not ask
            return !document.hidden && Date.now() - this.asked >= DENIED_EVERY_MS;
        return this.error !== null || Date.now() - this.asked >= this.every;
    }

    get old() {
        return !this.value || this.error !== null || Date.now() - this.at > CURRENT_MS_MAX + this.every;
    }

    // False: the node gave no reply.
    async fetch(abort = new AbortController().signal) {
        this.asked = Date.now();
        try {
            const { value, error, date } = await request(this.path, { signal: AbortSignal.any([abort, AbortSignal.timeout(REPLY_MS_MAX)]) });
            lastReply = Date.now();
            if (Math.abs(Date.now() - date - clockAhead) > 2000)
                clockAhead = Date.now() - date; // the header counts whole seconds
            Object.assign(this, { error }, !error && { value, at: Date.now() }, ['SITE', 'DENIED'].includes(error?.code) && { value: null });
            return true;
        } catch (error) {
            if (abort.aborted)
                this.asked = 0;
            else
                this.error = { code: 'offline', text: String(error) };
            return abort.aborted;
        }
    }
}
