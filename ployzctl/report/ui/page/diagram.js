// Draws columns of boxes, with a line from a box to each box that it uses in the next column.
import { h, svg } from './dom.js';
import { outside } from './parts.js';

const WIDTH = 264, HEIGHT = 56, GAP_X = 96, GAP_Y = 14, TOP = 30, TEXT_X = 22, CHARACTERS = 38;
const NARROW = 720; // as in style.css

/** @typedef {{ key: string, title: string, detail: string, tail?: string, href?: string, tone: import('./model.js').Tone, to?: string[] }} Box */
/** @typedef {{ title: string, boxes: Box[] }} Column */

/** A tail that is too long loses its beginning, because an image's name and tag are at its end. @param {Box} box */
function detailOf({ detail, tail }) {
	const left = Math.max(CHARACTERS - detail.length - 3, 2);

	if (!tail) return detail;
	const name = tail.replace(/(@sha256:[0-9a-f]{7})[0-9a-f]+$/, '$1');
	return `${detail} · ${name.length > left ? `…${name.slice(1 - left)}` : name}`;
}

/** Unlike the text of SVG, that of HTML can end at the edge of its box. @param {Box} box */
function textOf(box) {
	return svg('foreignObject', { x: TEXT_X, y: 8, width: WIDTH - TEXT_X - 8, height: HEIGHT - 12 },
		h('div', { class: 'name' }, box.href ? h('a', outside(box.href), box.title) : box.title),
		h('div', { class: 'detail' }, detailOf(box)));
}

/** @param {Column[]} columns */
function drawing(columns) {
	const rows = Math.max(...columns.map(column => column.boxes.length));
	const width = columns.length * (WIDTH + GAP_X) - GAP_X + 2, height = TOP + rows * (HEIGHT + GAP_Y) - GAP_Y + 2;
	const placed = new Map(columns.flatMap(({ boxes }, column) => boxes.map((box, row) => [box.key, {
		...box,
		x: 1 + column * (WIDTH + GAP_X),
		y: TOP + (row + (rows - boxes.length) / 2) * (HEIGHT + GAP_Y),
	}])));
	const edges = [...placed.values()].flatMap(from => (from.to ?? []).flatMap(key => {
		const to = placed.get(key);

		return to ? [svg('path', { d: `M${from.x + WIDTH} ${from.y + HEIGHT / 2}c${GAP_X / 2} 0 ${GAP_X / 2} ${to.y - from.y} ${GAP_X} ${to.y - from.y}` })] : [];
	}));

	return svg('svg', { class: 'diagram', width, height, viewBox: `0 0 ${width} ${height}` },
		columns.map(({ title }, column) => svg('text', { class: 'column', x: 1 + column * (WIDTH + GAP_X), y: 14 }, title)),
		edges,
		[...placed.values()].map(box => svg('g', { class: box.tone, 'data-key': box.key, transform: `translate(${box.x} ${box.y})` },
			svg('title', {}, `${box.title}: ${[box.detail, box.tail].filter(Boolean).join(' · ')}`),
			svg('rect', { class: 'box', width: WIDTH, height: HEIGHT, rx: 8 }),
			svg('rect', { class: 'edge', x: 8, y: 10, width: 4, height: HEIGHT - 20, rx: 2 }),
			textOf(box))));
}

/** On a narrow screen, the columns are below each other, without lines. @param {string} label @param {Column[]} all */
export function diagram(label, all) {
	const columns = all.filter(column => column.boxes.length);

	return h('div', { class: 'card scrolls', tabindex: 0, role: 'group', 'aria-label': label },
		innerWidth <= NARROW ? columns.map(column => drawing([column])) : drawing(columns));
}
