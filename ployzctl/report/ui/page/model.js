// The objects that ployzctl sends, and the state of the cluster that follows from them. ployz-wire(7) has all fields.
import { compare } from './format.js';
import { entries, store, topic } from './store.js';

/**
 * @typedef {{ slot: number, instance: string, machine: string, deploy: string }} Slot
 * @typedef {{ name: string, slots?: Slot[], schedule?: object }} Service
 * @typedef {{ key: string, service: string, options?: { tls?: unknown, redirect?: string } }} Route
 * @typedef {{ namespace: string, service: string, label: string, machines?: string[] }} Port
 * @typedef {{ name: string, machine: string, mode?: string, unsaved?: boolean, standbys?: string[] }} Volume
 * @typedef {{ source: string, revision?: number, operator?: string, at?: string, volumes?: object[] }} Lineage
 * @typedef {{ namespace: string, revision?: number, deploy?: string, verb?: string, operator?: string, why?: string, at?: string,
 *   services?: Service[], routes?: Route[], volumes?: Volume[], lineage?: Lineage, expires?: string, open?: { deploy: string, verb?: string } }} Head
 * @typedef {{ id: string, name?: string, region?: string, zone?: string, life_cycle: string, seat?: boolean }} Member
 * @typedef {{ name: string, role: string, removed?: boolean }} Region
 * @typedef {{ id: string, service: string, slot: number, deploy: string, state: string, reason?: string, finished?: boolean, job?: boolean,
 *   restarts?: number, recent_exits?: number, ended?: string, since?: string }} Instance
 * @typedef {{ machine: string, namespace: string, instances?: Instance[] }} Instances
 * @typedef {{ service: string, slot: number, machine: string, placed?: boolean, why?: string, started_ms?: number, ready_ms?: number }} Start
 * @typedef {{ deploy: string, namespace: string, verb?: string, operator?: string, why?: string, phase: string, revision?: number,
 *   changed?: boolean, time?: string, own_phases?: number, changes?: { revision: number, differences?: Difference[], omitted?: number },
 *   phases?: { phase: string, at: string, elapsed_ms: number, note?: string }[], starts?: Start[],
 *   machine?: string, aborted?: string[], effects?: { kind: string }[], effect_lines?: string[], failure?: { message: string, hint?: string } }} Deploy
 * @typedef {{ namespace: string, service?: string, slot?: number, message?: string, stream?: string, written?: string }} Line
 * @typedef {{ error?: string, instances?: { instance: string, namespace: string, service: string,
 *   usage: { at_ms: number, cpu_usec?: number, memory_bytes?: number } }[] }} Usage
 * @typedef {{ what: string, next?: string, since?: string, kind?: string, object?: string, cause?: { kind: string, object?: string } }} Problem
 * @typedef {{ harm: 'site' | 'data' | 'other' | 'branch', what: string, cause: string | null, cause_label: string, steps: string[],
 *   others: string[], root: Problem }} Item Problems with one cause or one step.
 * @typedef {{ outcome: string, due_s: number, took?: string, reason?: string, exit_code?: number, machine?: string }} Run
 * @typedef {{ name: string, times?: { cron?: string, every?: string, zone?: string }, command?: string[], paused: boolean, next_s?: number,
 *   runs: Run[] }} Schedule
 * @typedef {{ host: string, namespace: string, kind: string, state: string, usable?: boolean, renew_s?: number, problem?: string,
 *   certificate?: { issuer?: string, not_after_s?: number } }} Certificate
 * @typedef {{ mirror: boolean, problems: Problem[], groups: Item[], machines: Record<string, { answering: string[], silent: string[], blind?: string }>,
 *   links: [string, string][], schedules: Schedule[], certificates: Certificate[], store?: string, schedules_error?: string,
 *   certificates_error?: string, offsite_error?: string, cluster?: string, time?: string, earlier_backups: string[],
 *   outages: { certain: string[], doubtful: string[] }, failed: Record<string, { deploy: string, verb: string | null, time: string }>,
 *   offsite?: { saved?: { namespace: string, at_s: number, volumes?: string[], copies?: { name: string, at_s: number }[] }[] } }} Status
 * @typedef {{ namespace: string, volume: string, machine: string, state: string, unrelated?: string, remark?: string, next?: string | null,
 *   copy?: { absent?: boolean, capture?: { name?: string, taken?: string } } }} Copy
 * @typedef {{ part: string, field?: string | null, hidden?: boolean, from?: string, to?: string }} Difference
 * @typedef {{ revision: number, verb?: string, deploy?: string, operator?: string, why?: string, at?: string }} Revision
 * @typedef {{ what: string, outcome: string, figures?: string, proof?: string, deploy?: string, operator?: string, at?: string }} Move
 * @typedef {{ at: string, until: string, revision: number, machine: string, remark?: string }} EarlierState
 * @typedef {[ageMs: number, requests: number, errors: number, slow: number]} Point
 * @typedef {{ point_ms: number, routes: { keys: string[], points: Point[] }[], errors: string[] }} Traffic
 * @typedef {{ machines: string[], changes: boolean, complete: boolean, commands?: string[],
 *   services?: { namespace: string, service: string, routes?: string[], ports?: Port[], left: number, needs?: string }[],
 *   volumes?: { namespace: string, volume: string, copy: string, taken?: string, refused?: string[] }[] }} Loss
 * @typedef {{ status: Status, usage: Usage[], traffic: Traffic, layout: Record<string, { image: string, volumes: string[] }>, history: Revision[],
 *   diff: Difference[], copies: { copies: Copy[], silent: string[] }, moves: Move[], states: { states: EarlierState[], silent: string[] },
 *   risk: { losses?: Loss[] }, ports: { ports?: Port[] }, urls: { http: string | null, https: string | null, routes: Record<string, string> } }} Topics
 */
/**
 * @typedef {'good' | 'busy' | 'warn' | 'bad' | 'unknown' | 'idle'} Tone Each has its own colour and its own shape.
 * @typedef {{ label: string, tone: Tone, reason?: string }} State
 * @typedef {Slot & { namespace: string, service: string, state: State, fact?: Instance }} Replica
 * @typedef {Member & { name: string, state: State, replicas: Replica[] }} Machine
 * @typedef {{ path: string[], query: URLSearchParams }} Address What follows the name of the view.
 * @typedef {{ title: string, topics?: string[], content: import('./dom.js').Child }} View
 */

/** @type {Record<string, Tone>} */
const TONES = { ready: 'good', pulling: 'busy', created: 'busy', starting: 'busy', draining: 'busy', unready: 'warn' };
const LOOP_EXITS = 3; // INSTANCE_LOOP_EXITS

/** Such an instance is often ready for a moment. @param {Instance} fact */
export function isRestarting({ state, finished, recent_exits: exits = 0 }) {
	return exits >= LOOP_EXITS && !finished && state !== 'gone' && state !== 'failed';
}

/** @param {Instance | undefined} fact @returns {State} */
export function instanceState(fact) {
	if (!fact) return { label: 'missing', tone: 'bad', reason: 'its machine reports no such instance' };
	if (fact.state === 'ready' && fact.finished) return { label: fact.job ? 'job' : 'finished', tone: 'idle' };
	if (isRestarting(fact)) {
		return { label: 'restarting', tone: 'bad', reason: [`${fact.recent_exits} exits in a row`, fact.ended].filter(Boolean).join('; the last time, ') };
	}
	return { label: fact.state === 'pulling' ? 'creating' : fact.state, tone: TONES[fact.state] ?? 'bad', reason: fact.reason };
}

/** @param {Member} member @param {Status | undefined} status @returns {State} */
function machineState(member, status) {
	const observed = status?.machines[member.id];

	if (store.unreachable.has(member.id)) return { label: 'no answer', tone: 'bad' };
	if (!status || !observed) return { label: 'not asked yet', tone: 'unknown' };
	if (!observed.answering.length && status.mirror) return { label: 'unknown', tone: 'unknown', reason: 'the store does not answer' };
	if (!observed.answering.length) return { label: 'no answer', tone: 'bad' };
	if (observed.silent.length) return { label: 'partly down', tone: 'warn', reason: `no answer from ${observed.silent.join(', ')}` };
	if (observed.blind) return { label: 'partly down', tone: 'warn', reason: observed.blind };
	return { label: member.life_cycle, tone: member.life_cycle === 'active' ? 'good' : 'idle' };
}

/** Returns the namespace's last release if that has failed. @param {Status | undefined} status @param {string} namespace */
export function failedRelease(status, namespace) {
	return status && Object.hasOwn(status.failed, namespace) ? status.failed[namespace] : undefined;
}

/** Joins intent, facts and observations. */
export function cluster() {
	const status = topic('status').value;
	const members = entries('intent', 'member');
	const facts = new Map(entries('facts', 'instances').flatMap(list => list.instances ?? []).map(fact => [fact.id, fact]));
	const heads = entries('intent', 'head').sort((a, b) => compare(a.namespace, b.namespace));
	/** @type {Map<string, Machine>} */
	const machines = new Map(members.filter(member => member.life_cycle !== 'removed')
		.map(member => ({ ...member, name: member.name ?? member.id, state: machineState(member, status), replicas: [] }))
		.sort((a, b) => compare(a.name, b.name)).map(machine => [machine.id, machine]));
	const names = new Map(members.map(({ id, name = id }) => [id, machines.has(id) ? name : `${name} (removed)`]));
	const lastRuns = new Map(status?.schedules.map(({ name, runs }) => [name, runs.findLast(run => run.outcome === 'succeeded' || run.outcome === 'failed')]));
	/** Replaces the ids of current machines in a message, as ployzctl does. @param {string} text */
	const named = text => text.replace(/(?<![\w./-])[a-z][a-z0-9]{11}(?![\w/-]|\.\w)/g, word => machines.get(word)?.name ?? word);

	/** @param {Slot} slot @param {Run | undefined} run The last one that has ended, if the service is a job. @returns {State} */
	function slotState(slot, run) {
		if (!machines.has(slot.machine)) return { label: 'lost', tone: 'bad', reason: 'its machine was removed' };
		if (store.unreachable.has(slot.machine) || status?.machines[slot.machine]?.blind) {
			return { label: 'unknown', tone: 'unknown', reason: 'its machine cannot report it' };
		}
		if (run?.outcome === 'failed') return { label: 'last run failed', tone: 'bad', reason: run.reason ?? `exit code ${run.exit_code}` };
		return instanceState(facts.get(slot.instance));
	}

	/** @type {Map<string, Replica[]>} */
	const replicas = new Map(heads.map(head => [head.namespace, (head.services ?? []).flatMap(service => (service.slots ?? []).map(
		slot => ({ ...slot, namespace: head.namespace, service: service.name, fact: facts.get(slot.instance),
			state: slotState(slot, lastRuns.get(`${head.namespace}/${service.name}`)) })))]));
	for (const replica of [...replicas.values()].flat()) machines.get(replica.machine)?.replicas.push(replica);
	return {
		status,
		/** Whether all this may be out of date. */
		stale: false,
		machines,
		facts,
		replicas,
		/** Without those that were removed, but with those whose first deploy has failed. */
		heads: heads.filter(head => head.services || head.volumes || head.open || failedRelease(status, head.namespace)),
		/** A machine is also an operator, and the name of a schedule's operator has the machine of the run. @param {string} [id] */
		nameOf: (id = 'unknown') => names.get(id) ?? named(id),
		named,
	};
}

/** @typedef {ReturnType<typeof cluster>} Cluster */

/** @param {Replica[]} replicas @returns {State} */
export function readiness(replicas) {
	const ready = replicas.filter(({ state }) => state.tone === 'good' || state.tone === 'idle').length;
	const label = `${ready.toLocaleString('en')} of ${replicas.length.toLocaleString('en')} ready`;

	if (!replicas.length) return { label: 'no replicas', tone: 'idle' };
	if (ready === replicas.length) return { label, tone: 'good' };
	if (replicas.every(({ state }) => state.tone === 'unknown')) return { label: 'readiness unknown', tone: 'unknown' };
	return { label, tone: ready ? 'warn' : 'bad' };
}
