// SPDX-License-Identifier: Apache-2.0
// The fields of forms. Each starts with its `value` and then belongs to the user, although the page is drawn again.
import { nameText, printable } from './format.js';
import { html } from './html.js';

export const Field = ({ label, value, ...input }) => html`<label>${label}<input autocomplete="off" defaultValue=${value ?? ''} ...${input} /></label>`;

export const Check = ({ label, name, value }) => html`<label class="check"><input type="checkbox" name=${name} defaultChecked=${value} />${label}</label>`;

// options: values, or pairs of value and text. A value that they lack is added, or the first option would replace it.
export function Choice({ label, options, value, ...select }) {
    const texts = new Map(options.map(option => (Array.isArray(option) ? option : [option, option])));
    if (value && !texts.has(value))
        texts.set(value, value);
    return html`<label>${label}<select ...${select}>${[...texts].map(([choice, text]) => html`
        <option key=${choice} value=${choice} defaultSelected=${choice === value}>${nameText(text)}</option>`)}</select></label>`;
}

export const HostChoice = ({ hosts, place }) => html`<${Choice} label="In virtual host" name="vhost" options=${hosts} value=${place.vhost} />`;

// ---- times ----

const DATE_AND_TIME = /^(\d{4})[-/](\d\d?)[-/](\d\d?)(?:(?:\s*T|\s+)(\d\d?):(\d\d?)(:\d\d?(?:[.,]\d+)?)?)?$/i, TIME_OF_DAY = /^(\d\d?):(\d\d)(:\d\d)?$/;
const two = number => String(number).padStart(2, '0');
const dayOf = date => `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`;

function offsetOf(date) {
    const minutes = Math.abs(date.getTimezoneOffset());
    return `${date.getTimezoneOffset() > 0 ? '-' : '+'}${two(Math.floor(minutes / 60))}:${two(minutes % 60)}`;
}

// In the browser's zone, and in a form that can be typed again.
export const localTime = date => `${dayOf(date)} ${date.toLocaleTimeString('en-GB')}${offsetOf(date)}`;

// Adds the browser's zone to a time that has none, and the latest such day to a time of day. Other texts stay, and the node checks all.
export function withZone(text) {
    const time = text.match(TIME_OF_DAY), day = new Date();
    if (time && new Date().setHours(time[1], time[2], 0, 0) > day)
        day.setDate(day.getDate() - 1);
    const [, year, month, date, hour = 0, minute = 0, seconds = ''] = (time ? `${dayOf(day)} ${text}` : text).match(DATE_AND_TIME) ?? [];
    const offset = offsetOf(new Date(year, month - 1, date, hour, minute));
    return year ? `${year}-${two(month)}-${two(date)}T${two(hour)}:${two(minute)}${seconds}${offset}` : text;
}

// ---- NAME=VALUE, one in each line ----

export const pairsOf = text => text.split(/\r?\n/).filter(line => line.trim()).map(line => {
    const at = line.indexOf('=');
    if (at < 1)
        throw new Error(`"${line}": expected NAME=VALUE`);
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
});

// 5 is a number, and "5" and five are texts. So is 1.10, because its number would be written otherwise.
function typed(text) {
    try {
        const value = JSON.parse(text);
        return typeof value === 'number' && String(value) !== text ? text : value;
    } catch {
        return text;
    }
}

export const tableOf = text => Object.fromEntries(pairsOf(text).map(([name, value]) => [name, typed(value)]));

export const valueText = value => (typeof value === 'string' && typed(printable(value).trim()) === value ? value : JSON.stringify(value));

export const Lines = ({ label, name, value = {}, example = 'NAME=VALUE', rows = 2 }) => html`<label>${label}<textarea name=${name} rows=${rows}
    placeholder=${`${example}, one in each line`}
    defaultValue=${Object.entries(value).map(([key, item]) => `${key}=${valueText(item)}`).join('\n')} /></label>`;
