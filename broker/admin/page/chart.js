// SPDX-License-Identifier: Apache-2.0
// A line chart of the last minutes with its own legend: the last values, or those under the pointer.
import { Component, html } from './html.js';
import { clock, rate } from './format.js';

const SPAN_S_MIN = 180;

// In rem, as all text: the page grows with the screen.
const AXIS_TEXT = 0.8, X_SIZE = 1.6, Y_SIZE = 4.2;

// Whole ones: uPlot scales a font for a dense screen only if its size has no fraction.
const pixels = rem => Math.round(rem * parseFloat(getComputedStyle(document.documentElement).fontSize));
const dark = matchMedia('(prefers-color-scheme: dark)');

const colour = name => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

// The distances between the labels of an axis, without those that the format would round away.
function stepsFor(format) {
    const powers = Array.from({ length: 20 }, (_, i) => 10 ** (i - 4));
    return powers.filter(power => format(power) !== format(2 * power)).flatMap(power => [power, 2 * power, 5 * power]);
}

// A thin vertical line at each failure, so that a dip explains itself.
function markFailures(plot, times) {
    const { ctx, bbox, scales } = plot;
    ctx.save();
    ctx.strokeStyle = colour('--bad');
    ctx.globalAlpha = 0.6;
    ctx.lineWidth = devicePixelRatio;
    ctx.setLineDash([3 * devicePixelRatio, 3 * devicePixelRatio]);
    for (const time of times.filter(t => t > scales.x.min && t < scales.x.max)) {
        const x = Math.round(plot.valToPos(time, 'x', true));
        ctx.beginPath();
        ctx.moveTo(x, bbox.top);
        ctx.lineTo(x, bbox.top + bbox.height);
        ctx.stroke();
    }
    ctx.restore();
}

// A line cannot show a value between two unknown ones, so that value gets a point.
function loneValues({ data }, series) {
    const values = data[series];
    return [...values.keys()].filter(i => values[i] != null && values[i - 1] == null && values[i + 1] == null);
}

class Chart extends Component {
    state = { index: null };

    // props: title, times [s], lines [{label, colour, values, medians}], format, marks [s]
    options() {
        const axis = { stroke: colour('--quiet'), font: `${pixels(AXIS_TEXT)}px system-ui, sans-serif`, ticks: { show: false } };
        const grid = { stroke: colour('--line'), width: 1 };
        return {
            width: this.frame.clientWidth,
            height: this.frame.clientHeight,
            padding: [8, pixels(X_SIZE), 0, 0],
            legend: { show: false },
            cursor: { y: false, drag: { x: false, y: false }, points: { size: 7 } },
            scales: { x: { range: (plot, low, high) => [Math.min(this.start, high - SPAN_S_MIN), high] },
                y: { range: (plot, low, high) => [0, high > 0 ? Math.max(high * 1.15, stepsFor(this.props.format)[0]) : 1] } },
            axes: [
                { ...axis, grid: { show: false }, space: 80, incrs: [60, 120, 300, 600], size: pixels(X_SIZE),
                    values: (plot, splits) => splits.map(s => clock(s * 1000).slice(0, 5)) },
                { ...axis, grid, size: pixels(Y_SIZE), space: 18, incrs: stepsFor(this.props.format),
                    values: (plot, splits) => splits.map(this.props.format) },
            ],
            series: [{}, ...this.props.lines.map((line, i) => ({
                stroke: colour(line.colour), fill: i ? undefined : `${colour(line.colour)}1c`, width: 2,
                points: { show: false, filter: loneValues, size: 4, fill: colour(line.colour) },
            }))],
            hooks: {
                draw: [plot => markFailures(plot, this.props.marks)],
                setCursor: [plot => plot.cursor.idx !== this.state.index && this.setState({ index: plot.cursor.idx })],
            },
        };
    }

    // The time of the first value, so that a young chart fills its frame.
    get start() {
        const { times, lines } = this.props;
        return times.find((_, i) => lines.some(line => line.values[i] !== null)) ?? times[0];
    }

    get data() {
        return [this.props.times, ...this.props.lines.map(line => line.values)];
    }

    draw = () => {
        this.plot?.destroy();
        this.plot = new uPlot(this.options(), this.data, this.frame);
    };

    componentDidMount() {
        this.draw();
        dark.addEventListener('change', this.draw);
        this.resizes = new ResizeObserver(() => this.plot.setSize({ width: this.frame.clientWidth, height: this.frame.clientHeight }));
        this.resizes.observe(this.frame);
    }

    componentDidUpdate(before) {
        if (before.times !== this.props.times)
            this.plot.setData(this.data);
    }

    componentWillUnmount() {
        dark.removeEventListener('change', this.draw);
        this.resizes.disconnect();
        this.plot.destroy();
    }

    render({ title, times, lines, format }, { index }) {
        const at = index ?? times.length - 1;
        return html`
            <figure class="chart card">
                <figcaption>
                    <h3>${title}</h3>
                    <span class="quiet">${index == null ? 'now' : clock(times[at] * 1000)}</span>
                </figcaption>
                <dl class="legend">${lines.map(line => html`
                    <div key=${line.label}>
                        <dt><i class=${`key ${line.colour.slice(2)}`}></i>${line.label}</dt>
                        <dd>${format(line.values[at])}
                            ${line.medians && html`<small>median ${format(line.medians[at])}</small>`}</dd>
                    </div>`)}
                </dl>
                <div class="plot" aria-hidden="true" ref=${element => { this.frame = element; }}></div>
            </figure>`;
    }
}

// title, format, lines: label, colour, series, series of the medians
export const ratesChart = ['Messages per second', rate, [['Published', '--blue', 'published_per_s'],
    ['Delivered', '--green', 'delivered_per_s'], ['Acknowledged', '--amber', 'acked_per_s']]];

// history: a reply of the API. marks: times [s] of failures.
export function Charts({ charts, history, marks = [] }) {
    history.times ??= history.series.ready.map((_, i) => history.from + i * history.step_s);
    const known = charts.filter(([, , lines]) => lines.some(([, , name]) => history.series[name]?.some(v => v !== null)));
    if (!known.length)
        return html`<p class="empty">The charts begin in a few seconds.</p>`;
    return html`<div class="charts">${known.map(([title, format, lines]) => html`
        <${Chart} key=${title} title=${title} format=${format} times=${history.times} marks=${marks}
            lines=${lines.map(([label, colour, name, median]) => ({ label, colour, values: history.series[name],
                medians: history.series[median] }))} />`)}
    </div>`;
}
