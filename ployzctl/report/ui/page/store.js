// Reads the stream of events from ployzctl, and keeps what they say.
import { now, setClock, uncoloured } from './format.js';
/** @import { Head, Member, Region, Instances, Deploy, Line, Usage, Topics } from './model.js' */

const RETRY_MS = 1000;
const FIRST_RETRY_MS = 50; // the answer states why an open stream has ended
const SILENCE_MS = 5000; // ployzctl sends an event every second
const TOO_MANY_PAGES = 429;
const MOVING = 503;
export const LINES_MAX = 2000; // tail.c reads one more of a replica
const SAMPLES_MAX = 1800;

/** @typedef {{ schema: string, value: unknown }} Entry */
/**
 * @typedef {object} Feed The last entry of each subject of a stream.
 * @property {Map<string, Entry>} entries
 * @property {Map<string, Entry> | null} loading Replaces `entries` once it is complete.
 * @property {boolean} loaded
 * @property {string | null} error Why the entries may be out of date.
 */
/**
 * @typedef {object} Settings
 * @property {string | null} option With this option, a command reaches the same cluster.
 * @property {boolean} development
 * @property {Record<string, number>} lab_ports protocol → the port on this computer that leads to the gateway of a lab, or 0
 */
/** @typedef {{ ms: number, cpu: number | null, memory: number | null }} Sample */
/**
 * @typedef {{ type: 'hello', page: string, machine: string, operator: string | null, settings: Settings }
 *   | { type: 'beat' }
 *   | { type: 'feed', feed: FeedName, state: 'loading' | 'live' | 'lost', error: string | null }
 *   | { type: 'entry', feed: FeedName, subject: string } & Entry
 *   | { type: 'topic', key: string, value?: unknown, error?: string, next?: string | null }
 *   | { type: 'reach', unreachable: string[] }
 *   | LogEvent} Event
 * @typedef {{ key: string } & ({ type: 'line', value: Line } | { type: 'dropped', count: number }
 *   | { type: 'source', machine: string, error: string | null })} LogEvent
 * @typedef {'intent' | 'facts' | 'deploys'} FeedName
 */

/** @returns {Feed} */
function newFeed() {
	return { entries: new Map(), loading: null, loaded: false, error: null };
}

export const store = {
	/** @type {'connecting' | 'open' | 'lost' | 'moving' | 'refused'} While it is moving, ployzctl has lost its machine. */
	connection: 'connecting',
	/** The server's reason for refusing the stream. */
	refusal: '',
	lastEventMs: 0,
	machine: '',
	operator: '',
	/** @type {Settings} */
	settings: { option: null, development: false, lab_ports: {} },
	feeds: { intent: newFeed(), facts: newFeed(), deploys: newFeed() },
	/** @type {Map<string, { value?: unknown, error?: string, next?: string | null, ms: number }>} `ms` is the time of the last value. */
	topics: new Map(),
	/** @type {Set<string>} The machines that the session's machine cannot reach. */
	unreachable: new Set(),
	log: {
		/** @type {(Line & { number: number })[]} */
		lines: [],
		count: 0,
		/** The lines that ployzctl could not send in time. */
		dropped: 0,
		/** Whether older lines have made room for newer ones. */
		overflowed: false,
		/** @type {Map<string, string | null>} machine → why it sends no output */
		sources: new Map(),
		/** @type {Set<string>} The machines that have not answered at some time, so that lines may be lost. */
		interrupted: new Set(),
	},
	/** @type {Map<string, Sample[]>} NAMESPACE/SERVICE → its use since the page was opened */
	samples: new Map(),
};

/** @type {Map<string, { at_ms: number, cpu_usec?: number }>} instance → its last counters */
const counters = new Map();
let token = '';
let page = '';
/** @type {string[]} */
let watched = [];
let watching = Promise.resolve();
/** @type {() => void} */
let changed = () => {};
/** @type {AbortController | null} */
let stream = null;

/** @typedef {{ head: Head, member: Member, region: Region, instances: Instances, deploy: Deploy, route_pause: { namespace: string, paused: boolean } }} Schemas */
/** @template {keyof Schemas} S @param {FeedName} feed @param {S} schema */
export function entries(feed, schema) {
	const matching = [...store.feeds[feed].entries.values()].filter(entry => entry.schema === schema);

	return /** @type {Schemas[S][]} */ (matching.map(entry => entry.value));
}

/** @template {keyof Topics} T @param {T} name @param {(string | number)[]} words */
export function topic(name, ...words) {
	const found = store.topics.get([name, ...words].join('/'));

	return { value: /** @type {Topics[T] | undefined} */ (found?.value), error: found?.error, next: found?.next, ms: found?.ms ?? 0 };
}

/** Adds one sample to each service. CPU is in cores; null means that no engine has reported a value. @param {Usage[]} machines */
function takeUsage(machines) {
	/** @type {Map<string, Sample>} */
	const sums = new Map();

	for (const { instance, namespace, service, usage } of machines.flatMap(machine => machine.instances ?? [])) {
		const key = `${namespace}/${service}`;
		const sum = sums.get(key) ?? { ms: Date.now(), cpu: null, memory: null };
		const before = counters.get(instance);

		if (before?.cpu_usec !== undefined && usage.cpu_usec !== undefined && usage.at_ms > before.at_ms) {
			sum.cpu = (sum.cpu ?? 0) + Math.max(usage.cpu_usec - before.cpu_usec, 0) / 1000 / (usage.at_ms - before.at_ms);
		}
		if (usage.memory_bytes !== undefined) sum.memory = (sum.memory ?? 0) + usage.memory_bytes;
		counters.set(instance, usage);
		sums.set(key, sum);
	}
	for (const [key, sum] of sums) store.samples.set(key, [...store.samples.get(key) ?? [], sum].slice(-SAMPLES_MAX));
}

/** @param {Feed} feed @param {'loading' | 'live' | 'lost'} state @param {string | null} error */
function takeState(feed, state, error) {
	if (state === 'loading') {
		feed.loading = new Map();
	} else if (state === 'lost') {
		feed.error = error;
	} else {
		Object.assign(feed, { entries: feed.loading ?? feed.entries, loading: null, loaded: true, error: null });
	}
}

/** A mirror has no records of deploys and runs, so the last known ones stay. @param {Topics['status']} status */
function takeStatus(status) {
	const { failed, schedules } = topic('status').value ?? status;

	setClock(status.time);
	if (status.mirror) Object.assign(status, { failed, schedules });
}

function clearLog() {
	Object.assign(store.log, { lines: [], dropped: 0, overflowed: false, sources: new Map(), interrupted: new Set() });
}

/** @param {Event} event */
function take(event) {
	switch (event.type) {
	case 'hello':
		page = event.page;
		Object.assign(store, { connection: 'open', machine: event.machine, operator: event.operator ?? '', settings: event.settings, unreachable: new Set() });
		clearLog();
		sendWatched();
		break;
	case 'feed':
		takeState(store.feeds[event.feed], event.state, event.error);
		break;
	case 'entry':
		(store.feeds[event.feed].loading ?? store.feeds[event.feed].entries).set(event.subject, event);
		break;
	case 'topic':
		if (event.key === 'status' && event.value) takeStatus(/** @type {Topics['status']} */ (event.value));
		store.topics.set(event.key, event.error === undefined ? { value: event.value, ms: now() }
			: { ms: 0, ...store.topics.get(event.key), error: event.error, next: event.next });
		if (event.key.startsWith('usage/') && event.value) takeUsage(/** @type {Usage[]} */ (event.value));
		break;
	case 'reach':
		store.unreachable = new Set(event.unreachable);
		for (const machine of event.unreachable) if (store.log.sources.has(machine)) store.log.interrupted.add(machine);
		break;
	case 'line':
	case 'dropped':
	case 'source':
		if (watched.includes(event.key)) takeLog(event);
		break;
	}
}

/** @param {LogEvent} event */
function takeLog(event) {
	const { log } = store;

	if (event.type === 'line') {
		log.lines.splice(placeOf(event.value.written), 0, { ...event.value, message: uncoloured(event.value.message ?? ''), number: log.count++ });
		log.overflowed ||= log.lines.length > LINES_MAX;
		if (log.lines.length > LINES_MAX) log.lines.shift();
	} else if (event.type === 'dropped') {
		log.dropped += event.count;
	} else {
		log.sources.set(event.machine, event.error);
		if (event.error) log.interrupted.add(event.machine);
	}
}

/** Each machine sends its lines by itself. @param {string | undefined} written @returns {number} the index for a line of that time */
function placeOf(written) {
	let place = store.log.lines.length;

	while (written && place > 0 && (store.log.lines[place - 1].written ?? '') > written) place--;
	return place;
}

/** @param {string} path @param {AbortSignal} [signal] */
function get(path, signal) {
	return fetch(path, { headers: { Authorization: `Bearer ${token}` }, signal });
}

// The requests are sent in turn, so that the last one wins. After a failure, a new stream repeats the request.
function sendWatched() {
	watching = watching.then(async () => {
		if (store.connection !== 'open') return;
		const response = await get(`watch?${new URLSearchParams([['page', page], ...watched.map(key => ['topic', key])])}`);
		if (!response.ok) throw new Error(await response.text());
	}).catch(() => stream?.abort());
}

/** Replaces the topics that ployzctl gathers for this page. @param {string[]} keys */
export function watch(keys) {
	const dropped = watched.filter(key => !keys.includes(key));

	if (!dropped.length && keys.length === watched.length) return;
	for (const key of dropped) {
		store.topics.delete(key);
		if (key.startsWith('logs/') || key.startsWith('output/')) clearLog();
		if (key.startsWith('deploys/')) store.feeds.deploys = newFeed();
		if (key.startsWith('usage/')) counters.clear();
	}
	watched = keys;
	sendWatched();
}

/** Resolves to the status of a refusal. @param {AbortController} controller */
async function read(controller) {
	const response = await get('stream', controller.signal);
	if (!response.ok || !response.body) {
		Object.assign(store, { connection: response.status === MOVING ? 'moving' : 'refused', refusal: (await response.text()).trim() });
		return response.status;
	}
	const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
	for (let rest = ''; ;) {
		const silence = setTimeout(() => controller.abort(), SILENCE_MS);
		const { value } = await reader.read().finally(() => clearTimeout(silence));
		if (value === undefined) throw new Error('the stream has ended');
		const lines = (rest + value).split('\n');
		rest = lines.pop() ?? '';
		store.lastEventMs = now();
		for (const line of lines) take(JSON.parse(line));
		changed();
	}
}

// A page that nobody can see has no stream, so it costs the cluster nothing.
async function connect() {
	if (stream || document.hidden) return;
	stream = new AbortController();
	const beganMs = performance.now();
	let delayMs = RETRY_MS;
	const status = await read(stream).catch(() => {
		if (store.connection === 'open' && performance.now() - beganMs > RETRY_MS) delayMs = FIRST_RETRY_MS;
		store.connection = document.hidden ? 'connecting' : 'lost';
	});
	stream.abort();
	stream = null;
	changed();
	if (store.connection !== 'refused' || status === TOO_MANY_PAGES) setTimeout(connect, delayMs);
}

/** Opens the stream, or opens it again with another token. @param {string} secret @param {() => void} onChange */
export function start(secret, onChange) {
	token = secret;
	changed = onChange;
	connect();
}

document.addEventListener('visibilitychange', () => document.hidden ? stream?.abort() : connect());
