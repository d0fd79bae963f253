// Chooses the view from the address, draws it within the frame, and handles the keyboard and the mouse.
import { certificatesView } from './certificates.js';
import { clusterView, verdict } from './cluster.js';
import { dataView } from './data.js';
import { deploysView } from './deploys.js';
import { h, update } from './dom.js';
import { counted, now } from './format.js';
import { logsView } from './logs.js';
import { cluster } from './model.js';
import { namespaceView } from './namespace.js';
import { badge, command, empty, failure, heading, link, notice, step, time } from './parts.js';
import { schedulesView } from './schedules.js';
import { start, store, topic, watch } from './store.js';
/** @import { Address, Cluster, State, View } from './model.js' */

const DRAW_MS = 200; // the least time between two drawings that events cause
const NOTE_MS = 2000;
const STALE_MS = 20000; // age at which an observation counts as out of date

/** @type {Map<string, { label: string, view: (cluster: Cluster, address: Address) => View }>} */
const VIEWS = new Map([
	['cluster', { label: 'Cluster', view: clusterView }],
	['namespaces', { label: 'Namespaces', view: namespaceView }],
	['deploys', { label: 'Deploys', view: deploysView }],
	['data', { label: 'Data', view: dataView }],
	['logs', { label: 'Logs', view: logsView }],
	['schedules', { label: 'Schedules', view: schedulesView }],
	['certificates', { label: 'Certificates', view: certificatesView }],
]);
const root = /** @type {HTMLElement} */ (document.getElementById('page'));
/** @type {Map<string, number>} entry of the browser's history → how far its view was scrolled */
const positions = new Map();
let timer = 0, noteTimer = 0, drawnMs = 0;
let entry = '';
/** @type {number | undefined} The position to which the view returns as soon as it is long enough. */
let pendingPosition;

// --- the address

function here() {
	const [path, query] = location.hash.slice(1).split('?');
	const [name = 'cluster', ...words] = path.split('/').filter(Boolean);
	const valid = words.every((word, i) => /^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$/.test(word) || (name === 'logs' && i === 2 && /^\d{1,4}$/.test(word)));

	return { name, valid, path: words, query: new URLSearchParams(query) };
}

// The token leaves the address at once, so that the address of a view can be shown to others. Each port has its own storage.
function takeToken() {
	const given = /^#token=(\w+)$/.exec(location.hash)?.[1];

	if (given) {
		localStorage.setItem('token', given);
		history.replaceState(history.state, '', '#/');
	}
	return localStorage.getItem('token') ?? '';
}

// A link makes an entry without a state, so one that has a state was reached with Back or Forward.
function enterEntry() {
	positions.set(entry, pendingPosition ?? scrollY);
	if (!history.state) history.replaceState(crypto.randomUUID(), '');
	entry = history.state;
	pendingPosition = positions.get(entry);
}

function restorePosition() {
	if (pendingPosition === undefined) return;
	scrollTo(0, pendingPosition);
	if (!root.querySelector('[data-loading]')) pendingPosition = undefined;
}

// --- the frame

/** Returns why the page may show an old state. @param {Cluster} state @returns {import('./dom.js').Child} */
function staleness(state) {
	const { value, error, next, ms } = topic('status');
	const lost = store.feeds.intent.error ?? store.feeds.facts.error;

	if (store.connection === 'lost') {
		return ['There is no connection to ployzctl. ', store.lastEventMs > 0 && ['This is the state of ', time(store.lastEventMs), '. '],
			'If the command has ended, run it again, and open its new address: ', command('ployzctl ui')];
	}
	if (store.connection === 'moving') return ['ployzctl ', store.refusal, '. It keeps trying. ', store.lastEventMs > 0 && ['This is the state of ', time(store.lastEventMs), '.']];
	if (value?.mirror) return `The store does not answer. This is the last state that machine ${state.nameOf(store.machine)} knows.`;
	if (error) return [`The cluster cannot be checked through machine ${state.nameOf(store.machine)}: `, failure(state, error, next)];
	if (lost) return `Changes do not reach this page: ${state.named(lost)}.`;
	return value && now() - ms > STALE_MS && ['The machines were last checked ', time(ms), '.'];
}

/** @param {Cluster} state @param {ReturnType<typeof here>} address @returns {View} */
function viewOf(state, address) {
	const view = address.valid && VIEWS.get(address.name)?.view;

	if (store.connection === 'refused') return { title: 'No access', content: [heading('No access', 'ployzctl has refused this page.'), empty(step(store.refusal))] };
	if (!view) return { title: 'Not found', content: [heading('Not found', 'No view has this address.'), empty(link([], 'Show the cluster'))] };
	if (!store.feeds.intent.loaded || !store.feeds.facts.loaded) return { title: 'Loading', content: h('div', { 'data-loading': true }, heading('Loading…', 'Reading the log of the cluster.')) };
	return view(state, address);
}

/** @param {string} current @param {State} overall @param {string | undefined} clusterName */
function header(current, overall, clusterName) {
	return h('header', {},
		h('button', { type: 'button', class: 'skip' }, 'Skip to the content'),
		h('a', { class: 'brand', href: '#/' }, h('img', { src: 'icon.svg', alt: '', width: 24, height: 24 }), 'Ployz',
			clusterName && h('span', { class: 'tag', title: 'The name of the cluster' }, clusterName)),
		h('nav', { 'aria-label': 'Views' }, [...VIEWS].map(([name, { label }]) =>
			h('a', { href: name === 'cluster' ? '#/' : `#/${name}`, 'aria-current': name === current && 'page' }, label))),
		h('a', { class: 'overall', href: '#/' }, badge(overall)));
}

/** @param {Cluster} state */
function silentMachines(state) {
	const names = [...state.machines.values()].filter(machine => machine.state.tone === 'bad').map(machine => machine.name);

	if (names.length === 1) return notice('bad', `Machine ${names[0]} does not answer, so the state of its instances is unknown.`);
	return names.length > 0 && notice('bad', `${counted(names.length, 'machine')} do not answer, so the state of their instances is unknown. `, link([], 'Show them'));
}

function draw() {
	const known = cluster(), address = here();
	const stale = staleness(known);
	const state = { ...known, stale: Boolean(stale) };
	const view = viewOf(state, address), overall = verdict(state);
	const log = root.querySelector('.log');
	const atEnd = !log || log.scrollHeight - log.scrollTop - log.clientHeight < 30;

	clearTimeout(timer);
	timer = 0;
	watch(['status', ...view.topics?.filter(Boolean) ?? []]);
	document.title = [view.title, state.status?.cluster, 'Ployz'].filter(Boolean).join(' · ');
	update(root, [
		header(address.name, overall, state.status?.cluster),
		h('main', { class: stale ? 'stale' : null },
			h('div', { class: 'alerts', 'data-key': 'alerts' }, stale && notice('warn', h('b', {}, 'Out of date. '), stale), address.name !== 'cluster' && silentMachines(state)),
			h('div', { 'data-key': address.name }, view.content)),
		h('footer', {}, 'This page only reads', store.machine && `, through machine ${state.nameOf(store.machine)}`, store.operator && ` as operator ${state.nameOf(store.operator)}`, '.'),
	]);
	for (const field of root.querySelectorAll('select, input')) {
		const wanted = field.getAttribute('data-value');

		if ('value' in field && wanted !== null && field.value !== wanted) field.value = wanted;
	}
	if (atEnd) root.querySelector('.log')?.scrollTo(0, 1e9);
	restorePosition();
	announce(overall.label);
	drawnMs = performance.now();
}

function drawSoon() {
	timer ||= window.setTimeout(draw, Math.max(drawnMs + DRAW_MS - performance.now(), 0));
}

/** Announces a change to a screen reader. @param {string} text */
function announce(text) {
	const region = document.getElementById('announcement');

	if (region && region.textContent !== text) region.textContent = text;
}

// --- input

/** @param {Element} button */
async function copy(button) {
	const note = /** @type {HTMLElement} */ (document.getElementById('copied'));

	getSelection()?.selectAllChildren(button);
	note.textContent = await navigator.clipboard.writeText(button.textContent ?? '').then(() => 'Copied', () => 'Selected; copy it with the keyboard');
	clearTimeout(noteTimer);
	noteTimer = window.setTimeout(() => note.replaceChildren(), NOTE_MS);
}

root.addEventListener('click', ({ target }) => {
	const button = target instanceof Element && target.closest('button');

	if (!button) return;
	if (button.hasAttribute('data-copy')) copy(button);
	else root.querySelector('h1')?.focus();
});

root.addEventListener('input', ({ target }) => {
	if (target instanceof HTMLSelectElement) {
		location.hash = target.value;
	} else if (target instanceof HTMLInputElement) {
		history.replaceState(history.state, '', `${location.hash.split('?')[0]}?${new URLSearchParams({ filter: target.value })}`);
		draw();
	}
});

window.addEventListener('hashchange', ({ oldURL, newURL }) => {
	const isChoosing = document.activeElement instanceof HTMLSelectElement;

	enterEntry();
	const returns = pendingPosition !== undefined;
	start(takeToken(), drawSoon);
	draw();
	if (oldURL.split('?')[0] === newURL.split('?')[0] || (isChoosing && document.activeElement instanceof HTMLSelectElement)) return;
	if (!returns) scrollTo(0, 0);
	root.querySelector('h1')?.focus({ preventScroll: true });
});

window.addEventListener('resize', drawSoon);

history.scrollRestoration = 'manual';
enterEntry();
start(takeToken(), drawSoon);
draw();
setInterval(drawSoon, 1000);
