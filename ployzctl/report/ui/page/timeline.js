// Draws the phases and the new instances of one deploy on a common time axis.
import { h, svg } from './dom.js';
import { duration, now } from './format.js';
import { instanceState, isRestarting } from './model.js';
import { badge, folded, muted, time } from './parts.js';
/** @import { Cluster, Deploy, Start, State } from './model.js' */

const RUNNING = ['planning', 'starting', 'committing', 'cleaning'];
/** @type {Record<string, State>} How a phase has ended if one of these follows it. */
const ENDS = { cleanup_pending: { label: 'incomplete', tone: 'warn' }, unknown: { label: 'unknown', tone: 'unknown' } };

/** @param {Deploy} deploy */
export function isRunning(deploy) {
	return RUNNING.includes(deploy.phase);
}

/** Returns the problem of a deploy that nothing executes. @param {Cluster} cluster @param {Deploy} deploy */
export function stoppage({ status }, { namespace, deploy }) {
	return status?.problems.find(({ kind, object }) => (kind === 'deploy-stopped' || kind === 'deploy-lease-lost') && object === `${namespace}/${deploy}`);
}

/** The record of an interrupted deploy keeps its last phase. @param {Cluster} cluster @param {Deploy} deploy @returns {State | undefined} */
export function halt(cluster, deploy) {
	if (stoppage(cluster, deploy)) return { label: 'stopped', tone: 'bad' };
	if ((cluster.machines.get(deploy.machine ?? '')?.state.tone ?? 'bad') === 'bad') return { label: 'unknown', tone: 'unknown' };
	return undefined;
}

/** @typedef {{ key: string, label: import('./dom.js').Child, from?: number, to: number, state: State }} Bar */

/** The record has the times only after a change of phase. Until then, the machine's report has the state.
 * @param {Cluster} cluster @param {Deploy} deploy @param {Start} start @param {number} end @returns {Bar} */
function slotBar(cluster, deploy, start, end) {
	const key = `${start.service}/${start.slot}`;
	const label = [key, muted(` on ${cluster.nameOf(start.machine)}`)];
	const fact = cluster.facts.get(`${deploy.namespace}.${start.service}.${start.slot}.${deploy.deploy}`);
	const last = deploy.phases?.at(-1);

	if (start.ready_ms !== undefined) {
		return { key, label, from: start.started_ms, to: start.ready_ms, state: fact && isRestarting(fact) ? instanceState(fact) : { label: 'ready', tone: 'good' } };
	}
	if (!isRunning(deploy) && !deploy.changed && start.started_ms !== undefined) return { key, label, from: start.started_ms, to: end, state: { label: 'never ready', tone: 'bad' } };
	if (deploy.changed && !isRunning(deploy)) return { key, label, to: end, state: { label: 'not recorded', tone: 'unknown' } };
	if (!isRunning(deploy) || !fact || !last) return { key, label, to: end, state: { label: isRunning(deploy) ? 'waiting' : 'not started', tone: 'idle' } };
	const reached = last.elapsed_ms + Date.parse(fact.since ?? '') - Date.parse(last.at);
	return { key, label, from: last.elapsed_ms, to: fact.state === 'ready' && reached < end ? reached : end, state: instanceState(fact) };
}

/** @param {Bar} bar @param {number} end */
function row({ key, label, from, to, state }, end) {
	const took = from === undefined ? 0 : Math.max(to - from, 0);
	const width = Math.max(100 * took / end, 0.5);

	return h('li', { 'data-key': key },
		h('span', {}, label),
		svg('svg', { class: state.tone, 'aria-hidden': 'true' }, from !== undefined &&
			svg('rect', { x: `${Math.min(100 * from / end, 100 - width).toFixed(2)}%`, width: `${width.toFixed(2)}%`, height: '100%', rx: 3 })),
		h('span', { class: 'number' }, from !== undefined && duration(took)),
		badge(state));
}

/** @param {Cluster} cluster @param {Deploy} deploy */
export function timeline(cluster, deploy) {
	const { starts = [] } = deploy;
	const phases = deploy.phases?.slice(0, deploy.own_phases) ?? [], later = deploy.phases?.slice(phases.length) ?? [];
	const last = phases.at(-1);
	if (!last) return muted('The record has no phases.');
	/** @type {State | undefined} */
	const halted = later.length ? { label: 'interrupted', tone: 'unknown' } : halt(cluster, deploy);
	const end = Math.max(last.elapsed_ms + (isRunning(deploy) && !halted ? Math.max(now() - Date.parse(last.at), 0) : 0), 1);
	/** @type {Bar[]} */
	const bars = phases.flatMap(({ phase, elapsed_ms: from }, i) => {
		const next = phases[i + 1];
		/** @type {State} */
		let state = halted ?? { label: 'running', tone: 'busy' };

		if (next) state = RUNNING.includes(next.phase) || next.phase === 'done' ? { label: 'done', tone: 'good' } : ENDS[next.phase] ?? { label: 'failed', tone: 'bad' };
		return RUNNING.includes(phase) ? [{ key: `${i}`, label: phase, from: !next && later.length ? undefined : from, to: next?.elapsed_ms ?? end, state }] : [];
	});
	/** @param {Bar[]} some */
	const list = some => h('ul', { class: 'timeline' }, some.map(bar => row(bar, end)));

	return [
		h('h3', {}, 'Phases ', muted(duration(end))), list(bars),
		later.map(({ at, note }) => h('p', { class: 'muted later' }, 'Later, ', time(at), note && `: ${cluster.named(note)}`)),
		starts.length > 0 && [h('h3', {}, 'New instances'), folded(starts.map(start => slotBar(cluster, deploy, start, end)), 20, list)],
	];
}
