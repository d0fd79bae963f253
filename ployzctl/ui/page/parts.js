// The pieces that several views have.
import { h } from './dom.js';
import { relative } from './format.js';
/** @import { Child } from './dom.js' */
/** @import { Cluster, Problem, State, Tone } from './model.js' */

/** @param {(string | number)[]} path @param {Record<string, string>} [query] */
export function address(path, query) {
	return `#/${path.map(encodeURIComponent).join('/')}${query ? `?${new URLSearchParams(query)}` : ''}`;
}

/** @param {(string | number)[]} path @param {Child} text */
export function link(path, text) {
	return h('a', { href: address(path) }, text);
}

/** The shape of a tone. @param {Tone} tone @param {string} [title] */
export function mark(tone, title) {
	return h('i', { class: `mark ${tone}`, title });
}

/** @param {State} state */
export function badge({ label, tone }) {
	return h('span', { class: `badge ${tone}` }, mark(tone), label);
}

/** @param {Child[]} text */
export function muted(...text) {
	return h('span', { class: 'muted' }, text);
}

/** @param {string | number | undefined} when RFC 3339, or milliseconds since the epoch */
export function time(when) {
	const date = new Date(when ?? NaN);

	if (Number.isNaN(date.getTime())) return muted('unknown');
	return h('time', { datetime: date.toISOString(), title: date.toString() }, relative(date.getTime()));
}

/** A button that copies its text. @param {string} text */
export function command(text) {
	return h('button', { type: 'button', class: 'command', 'data-copy': true, title: 'Copy the command' }, h('code', {}, text));
}

/** A next step, whose commands are between backquotes. @param {string} text */
export function step(text) {
	return text.split(/`([^`]+)`/).map((part, i) => i % 2 ? command(part) : part);
}

/** @param {string} title @param {Child} summary @param {Child} [aside] */
export function heading(title, summary, aside) {
	return h('div', { class: 'heading' }, h('div', {}, h('h1', { tabindex: -1 }, title), h('p', {}, summary)), aside);
}

/** @param {string} title @param {Child[]} content */
export function section(title, ...content) {
	return h('section', { 'data-key': title }, h('h2', {}, title), content);
}

/** @param {Child[]} content */
export function empty(...content) {
	return h('p', { class: 'card empty' }, content);
}

/** @param {Tone} tone @param {Child[]} content */
export function notice(tone, ...content) {
	return h('div', { class: `notice ${tone}` }, mark(tone), h('p', {}, content));
}

/**
 * Draws a topic's value, after the reason why it is missing or out of date.
 * @template T @param {Cluster} cluster @param {{ value?: T, error?: string, ms: number }} topic @param {(value: T) => Child} draw
 * @returns {Child}
 */
export function loaded(cluster, { value, error, ms }, draw) {
	if (value === undefined && !error) return h('p', { class: 'card empty', 'data-loading': true }, 'Loading…');
	return [
		error && notice('warn', step(cluster.named(error)), value !== undefined && [' The data below was read ', time(ms), '.']),
		value !== undefined && draw(value),
	];
}

/** On a narrow screen, each row becomes a block. @param {string[]} columns @param {{ key: string, cells: Child[], current?: boolean }[]} rows */
export function table(columns, rows) {
	return h('div', { class: 'card table' }, h('table', {},
		h('thead', {}, h('tr', {}, columns.map(column => h('th', { scope: 'col' }, column)))),
		h('tbody', {}, rows.map(({ key, cells, current }) => h('tr', { 'data-key': key, 'aria-current': current && 'true' },
			cells.map((cell, i) => h('td', { 'data-label': columns[i] }, h('div', {}, cell))))))));
}

/** Shows the first items, and the others on request. @template T @param {T[]} items @param {number} shown @param {(items: T[]) => Child} draw */
export function folded(items, shown, draw) {
	const rest = items.slice(shown);

	return [draw(items.slice(0, shown)), rest.length > 0 && h('details', {}, h('summary', {}, `${rest.length} more`), draw(rest))];
}

/** @param {Cluster} cluster @param {Problem[]} problems */
export function problemList(cluster, problems) {
	return folded(problems, 5, some => h('ul', { class: 'card problems' }, some.map(({ what, next, since }) => h('li', {},
		mark('bad'),
		h('div', {},
			h('p', { class: 'what' }, cluster.named(what)),
			next && h('p', {}, muted('Next: '), step(cluster.named(next)))),
		since && muted(time(since))))));
}

/** A choice between addresses. @param {string} label @param {{ text: string, href: string, current: boolean }[]} options */
export function choice(label, options) {
	const key = options.find(option => option.current)?.href;

	return h('label', { 'data-key': label }, label, h('select', { 'data-value': key },
		options.map(({ text, href, current }) => h('option', { value: href, selected: current }, text))));
}

/** @param {string} namespace */
export function unknownNamespace(namespace) {
	return { title: namespace, content: [heading(namespace, 'The cluster has no such namespace.'), empty(link(['namespaces'], 'List the namespaces'))] };
}
