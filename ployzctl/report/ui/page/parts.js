// The pieces that several views have.
import { h } from './dom.js';
import { date, relative } from './format.js';
import { failedRelease } from './model.js';
import { store, topic } from './store.js';
/** @import { Child } from './dom.js' */
/** @import { Cluster, Head, Item, State, Tone } from './model.js' */

/** @param {(string | number)[]} path @param {Record<string, string>} [query] */
export function address(path, query) {
	return `#/${path.map(encodeURIComponent).join('/')}${query && Object.keys(query).length ? `?${new URLSearchParams(query)}` : ''}`;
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
	const moment = new Date(when ?? NaN);

	if (Number.isNaN(moment.getTime())) return muted('unknown');
	return h('time', { datetime: moment.toISOString(), title: moment.toString() }, relative(moment.getTime()));
}

/** The date on which a branch is deleted. @param {Head} head */
export function expiry({ expires }) {
	return expires && h('span', { class: 'expiry' }, `deleted with its data on ${date(expires)}, unless it is deployed again`);
}

/** Links to the namespace's last release, if that has failed. @param {Cluster} cluster @param {string} namespace */
export function failedMark({ status }, namespace) {
	const failed = failedRelease(status, namespace);

	return failed && h('a', { class: 'failed', href: address(['deploys', namespace, failed.deploy]) }, badge({ label: `last ${failed.verb ?? 'deploy'} failed`, tone: 'warn' }));
}

/** The same with an explanation. @param {Cluster} cluster @param {Head} head */
export function failedNotice({ status }, { namespace, services, revision }) {
	const failed = failedRelease(status, namespace);

	return failed && notice('warn', `The last ${failed.verb ?? 'deploy'} of namespace ${namespace} failed `, time(failed.time),
		services ? `; revision ${revision} stays in use. ` : '; nothing runs. ', link(['deploys', namespace, failed.deploy], services ? 'Show its changes and its output' : 'Show its output'));
}

/** A button that copies its text. @param {string} text */
export function copyable(text) {
	return h('button', { type: 'button', class: 'command', 'data-copy': true, title: 'Copy the command' }, h('code', {}, text));
}

/** A command that acts on the cluster of this page, whatever the default context of the terminal is. @param {string} text */
export function command(text) {
	const option = store.settings.option ?? '';
	const quoted = /^[\w@+=:,./-]+$/.test(option) ? option : `'${option.replaceAll("'", "'\\''")}'`;

	return copyable(option ? text.replace(/^ployzctl /, () => `ployzctl ${quoted} `) : text);
}

/** A next step, whose commands are between backquotes. A command that runs elsewhere uses the context there. @param {string} text */
export function step(text) {
	return text.split(/`([^`]+)`/).map((part, i, parts) => {
		if (i % 2 === 0) return part;
		return /^ (there|on)\b/.test(parts[i + 1]) ? copyable(part) : command(part);
	});
}

/** A message may quote any text, so only the next step has commands. @param {Cluster} cluster @param {string} message @param {string | null} [next] */
export function failure(cluster, message, next) {
	return [cluster.named(message), next && ['; ', step(cluster.named(next))]];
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
 * @template T @param {Cluster} cluster @param {{ value?: T, error?: string, next?: string | null, ms: number }} topic @param {(value: T) => Child} draw
 * @returns {Child}
 */
export function loaded(cluster, { value, error, next, ms }, draw) {
	if (value === undefined && !error) return h('p', { class: 'card empty', 'data-loading': true }, 'Loading…');
	return [
		error && notice('warn', failure(cluster, error, next), value !== undefined && ['. The data below was read ', time(ms), '.']),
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

/** @param {Cluster} cluster @param {string[]} clauses */
function steps(cluster, clauses) {
	const parts = clauses.map(clause => step(cluster.named(clause)));

	if (parts.length < 2) return parts.map(part => h('p', {}, muted('Next: '), part));
	return [h('p', {}, muted('Next:')), h('ol', { class: 'steps' }, parts.map(part => h('li', {}, part)))];
}

/** @type {Record<Item['harm'], { tone: Tone, tag?: string }>} */
const HARMS = { site: { tone: 'bad', tag: 'visitors' }, data: { tone: 'warn', tag: 'data at risk' }, other: { tone: 'unknown' }, branch: { tone: 'idle' } };

/** @param {Cluster} cluster @param {Item} item */
function problemItem(cluster, item) {
	const { tone, tag } = HARMS[item.harm];
	const rest = item.others;

	return h('li', { class: `harm-${item.harm}` },
		mark(tone),
		h('div', {},
			h('p', { class: 'what' }, cluster.named(item.what), tag && [' ', h('span', { class: 'tag' }, tag)]),
			item.cause && h('p', { class: 'cause' }, muted(`${item.cause_label}: `), cluster.named(item.cause)),
			steps(cluster, item.steps),
			rest.length > 0 && h('details', {},
				h('summary', {}, `${rest.length} more`),
				h('ul', { class: 'steps' }, rest.map(what => h('li', {}, cluster.named(what)))))),
		item.root.since && muted(time(item.root.since)));
}

/** @param {Cluster} cluster @param {Item[]} items */
export function problemList(cluster, items) {
	return folded(items, 5, some => h('ul', { class: 'card problems' }, some.map(item => problemItem(cluster, item))));
}

/** Returns the address of a route for a browser, unless it has no single host. Needs the topic `urls`. @param {string} namespace @param {string} key */
export function routeUrl(namespace, key) {
	const url = URL.parse(topic('urls').value?.routes[`${namespace}/${key}`] ?? '');

	if (!url || !/^https?:$/.test(url.protocol) || !/^[a-z0-9]/.test(url.hostname)) return undefined;
	if (url.hostname.endsWith('.localhost') && store.settings.lab_ports[url.protocol]) url.port = `${store.settings.lab_ports[url.protocol]}`;
	return url.href;
}

/** The attributes of a link to a site, which learns nothing of this page. @param {string} href */
export function outside(href) {
	return { href, target: '_blank', rel: 'noopener noreferrer' };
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
