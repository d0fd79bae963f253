// Plots one measurement over time.
import { h, svg } from './dom.js';
import { span } from './format.js';

const WIDTH = 300, HEIGHT = 60;
const WINDOW_MIN_MS = 60000;
const GAP_MS = 15000; // nothing was measured in between, so the line ends

/**
 * @param {string} label @param {{ ms: number, value: number }[]} points @param {(value: number) => string} format
 * @param {number} floor The least value at the top, so that noise stays small.
 * @param {number} [fromMs] The start of the time axis, if plots share it.
 */
export function plot(label, points, format, floor, fromMs = points[0]?.ms) {
	const now = Date.now(), last = points.at(-1);
	const window = Math.max(now - (fromMs ?? now), WINDOW_MIN_MS);
	const peak = Math.max(0, ...points.map(point => point.value)), top = Math.max(peak * 1.2, floor);
	/** @type {[number, number][][]} */
	const runs = [];

	points.forEach(({ ms, value }, i) => {
		if (!i || ms - points[i - 1].ms > GAP_MS) runs.push([]);
		runs[runs.length - 1].push([Math.round(WIDTH * (1 - (now - ms) / window)), Math.round(10 * HEIGHT * (1 - value / top)) / 10]);
	});
	return h('figure', { class: 'plot' },
		h('figcaption', {}, label, h('b', {}, last && now - last.ms < GAP_MS ? format(last.value) : 'no value')),
		svg('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${label}: ${last ? `at most ${format(peak)}` : 'no value'}` },
			runs.map(run => [
				svg('path', { class: 'area', d: `M${run[0][0]} ${HEIGHT}L${run.join(' ')}V${HEIGHT}z` }),
				svg('path', { class: 'line', d: `M${run[0]}L${run.join(' ')}` }),
			])),
		h('div', { class: 'axis' }, h('span', {}, `${span(window)} ago`), h('span', {}, last && `peak ${format(peak)}`), h('span', {}, 'now')));
}
