// SPDX-License-Identifier: Apache-2.0
// Numbers, times, names and the broker's words as people read them.
import { html } from './html.js';
import { labels } from './states.js';

const grouped = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

export const count = n => (n == null ? '–' : grouped.format(n));

// 12,345 in full, then 123K, 1.23M
export const brief = n => (n == null ? '–' : n < 100000 ? grouped.format(n) : short.format(n));

export const rate = n => (n == null ? '–' : n === 0 ? '0' : n < 10 ? n.toFixed(1) : brief(n));

export function size(bytes) {
    const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
    let i = 0;
    for (; bytes >= 1024 && i < units.length - 1; i++)
        bytes /= 1024;
    return `${bytes < 10 && i ? bytes.toFixed(1) : Math.round(bytes)} ${units[i]}`;
}

// "42 min"
export function duration(seconds) {
    for (const [unit, length] of [['d', 86400], ['h', 3600], ['min', 60]])
        if (seconds >= 2 * length || (unit === 'min' && seconds >= 60))
            return `${Math.floor(seconds / length)} ${unit}`;
    return `${Math.max(0, Math.floor(seconds))} s`;
}

export function latency(seconds) {
    if (seconds == null)
        return '–';
    const ms = seconds * 1000;
    return ms >= 1000 ? `${(ms / 1000).toFixed(1)} s` : `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;
}

// Times are in the browser's zone.
export const clock = at => new Date(at).toLocaleTimeString('en-GB');

// "31 Jan 2026, 13:00:00 CET"
export const moment = at => new Date(at).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'long' });

// The node's sentences have their times in UTC.
export const withLocalTimes = sentence => sentence.replace(/(?<= )(\d{4}-\d\d-\d\d)(?:T(\d\d:\d\d:\d\d)Z| (\d\d:\d\d) UTC)(?![\w'"])/g,
    (text, day, seconds, minutes) => {
        const at = Date.parse(`${day}T${seconds ?? minutes}Z`);
        return Number.isNaN(at) ? text : moment(at);
    });

export function list(names) {
    return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
}

export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

export const reason = code => labels[code] ?? code.replaceAll('-', ' ');

// In these states, the node gives advice without a need for attention only if a backlog waits for busy consumers.
const isBacklog = ({ state, level, advice }) => ['moving', 'no-credit'].includes(state) && level === 'ok' && Boolean(advice);

// The label and the class of a verdict.
export const status = verdict => reason(isBacklog(verdict) ? 'no-credit' : verdict.state);
export const tone = verdict => (isBacklog(verdict) ? 'note' : { ok: 'ok', attention: 'warn' }[verdict.level] ?? 'note');

// ---- queues and exchanges by the names that their clients declared ----

function escaped(character) {
    const code = character.codePointAt(0).toString(16);
    return code.length > 2 ? `\\u${code.padStart(4, '0')}` : `\\x${code.padStart(2, '0')}`;
}

// Controls are invisible, and some reverse the text around them.
export const printable = text => text.replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, escaped);

// Names that differ must look different, so the only blank that stays is a plain space between two words.
export const nameText = name => printable(name).replace(/^ | $|(?<= ) |(?! )[\p{Zs}\u00ad\u200b\u2060\ufeff]/gu, escaped);

const elsewhere = vhost => vhost && vhost !== '/';

// For a question in a dialog. stored: the name of the mailbox.
export const queueText = (stored, { queue, vhost }) => `${nameText(queue ?? stored)}${elsewhere(vhost) ? ` in ${nameText(vhost)}` : ''}`;

export const Name = ({ text }) => html`<bdi>${nameText(text)}</bdi>`;

const RIGHT_TO_LEFT = String.raw`[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]+`;
const reversedWords = new RegExp(`(${RIGHT_TO_LEFT}(?: ${RIGHT_TO_LEFT})*)`, 'u');

// A sentence with names in it. Words that run from right to left would take the numbers and signs after them along.
export const Text = ({ text }) => printable(text).split(reversedWords).map((part, i) => (i % 2 ? html`<bdi>${part}</bdi>` : part));

// Follows a name; the default virtual host is not mentioned.
export const Host = ({ vhost }) => (elsewhere(vhost) ? html` <span class="quiet" title="Virtual host">in <${Name} text=${vhost} /></span>` : null);
