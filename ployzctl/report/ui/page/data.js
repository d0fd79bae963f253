// The view `data`: the copies of each volume and what a loss of its machine would cost, the branches, and the moves.
import { h } from './dom.js';
import { CLOCK_MS, counted, date, now, span } from './format.js';
import { badge, command, empty, expiry, failure, folded, heading, link, loaded, muted, notice, problemList, section, table, time } from './parts.js';
import { topic } from './store.js';
/** @import { Child } from './dom.js' */
/** @import { Address, Cluster, Copy, State, Topics, View, Volume } from './model.js' */

const OLD_COPY_MS = 26 * 3600 * 1000; // a nightly copy is younger
const STATES_SHOWN = 8;

/** @param {Copy} copy */
function takenMs(copy) {
	return Date.parse(copy.copy?.capture?.taken ?? '');
}

/** Completes "it …" for a copy with which the volume cannot continue. @param {Copy} copy */
function flaw(copy) {
	return copy.copy?.absent ? 'has been deleted from the disk' : copy.unrelated;
}

/** @param {Cluster} cluster @param {string} namespace @param {Volume} volume @param {Topics['copies']} listed */
function protection({ status }, namespace, volume, { copies, silent }) {
	const own = copies.filter(copy => copy.namespace === namespace && copy.volume === volume.name).sort((a, b) => takenMs(b) - takenMs(a));
	const row = status?.offsite?.saved?.find(backup => backup.namespace === namespace);
	const saved = row?.copies?.find(copy => copy.name === volume.name) ?? (row?.volumes?.includes(volume.name) ? row : undefined);

	return {
		record: own.find(copy => copy.machine === volume.machine && 'record' in copy),
		snapshots: own.filter(copy => copy.state === 'snapshot' && !copy.copy?.absent),
		standbys: own.filter(copy => copy.state === 'standby' && copy.machine !== volume.machine),
		unlisted: (volume.standbys ?? []).filter(machine => silent.includes(machine)),
		backupMs: saved && saved.at_s * 1000,
		backupIsEarlier: status?.earlier_backups.includes(`${namespace}/${volume.name}`),
	};
}

/** Returns the volume's row in the answer of `ployzctl risk`. @param {string} namespace @param {Volume} volume */
function planned(namespace, { name, machine }) {
	const loss = topic('risk').value?.losses?.find(({ machines }) => machines.includes(machine));

	return loss?.volumes?.find(row => row.namespace === namespace && row.volume === name);
}

/** @param {ReturnType<typeof planned>} row @param {boolean} away The machine does not answer.
 * @param {boolean} unlisted The machine of a standby does not answer. @returns {State} */
function cost(row, away, unlisted) {
	const age = now() - Date.parse(row?.taken ?? '');

	if (row?.copy === 'none' && row.refused) return { label: 'perhaps all its data', tone: 'bad' };
	if (row?.copy === 'none' && !unlisted) return { label: 'all its data', tone: 'bad' };
	if (Number.isNaN(age) || age < -CLOCK_MS) return { label: 'unknown', tone: 'unknown' };
	if (away) return { label: `any writes of the last ${span(Math.max(age, 0))}`, tone: 'warn' };
	return { label: `the last ${span(Math.max(age, 0))} of writes`, tone: age > OLD_COPY_MS ? 'warn' : 'good' };
}

/** @param {Cluster} cluster */
function recoveryTable(cluster) {
	return loaded(cluster, topic('risk'), ({ losses = [] }) => table(['If lost', 'Stops', 'Deploys', 'Recovery'],
		losses.map(({ machines, services = [], changes, commands = [], complete }) => {
			const stopped = services.filter(({ left, needs }) => !left || needs);

			return { key: machines.join(), cells: [
				machines.map(cluster.nameOf).join(', '),
				stopped.length ? stopped.map(({ namespace, service, routes, ports = [] }) =>
					h('div', {}, [...routes ?? [`${namespace}/${service}`], ...ports.map(port => `port ${port.label}`)].join(', '))) : muted('nothing'),
				changes ? 'possible' : badge({ label: 'impossible', tone: 'warn' }),
				[commands.map(line => h('div', {}, command(cluster.named(line)))),
					!complete && [badge({ label: 'not everything returns', tone: 'bad' }), ' See ', command(`ployzctl risk ${cluster.nameOf(machines[0])}`)]],
			] };
		})));
}

/** @param {Cluster} cluster @param {string} namespace @param {Volume} volume @param {Topics['copies']} listed */
function volumeRow(cluster, namespace, volume, listed) {
	const name = `${namespace}/${volume.name}`;
	const has = protection(cluster, namespace, volume, listed), { record, snapshots, standbys, unlisted, backupMs } = has;
	const away = listed.silent.includes(volume.machine) || !cluster.machines.has(volume.machine);
	const row = planned(namespace, volume), loss = cost(row, away, unlisted.length > 0);
	const unprotected = loss.tone === 'bad' && !away && !row?.refused && volume.mode !== 'shared' && cluster.machines.size > 1;
	/** @type {State} Without the store, the machines cannot ask each other. */
	const harm = cluster.status?.mirror ? { label: 'unknown', tone: 'unknown' } : { label: record?.state ?? '', tone: 'bad' };
	const noBackup = volume.unsaved ? 'left out' : 'none';
	const noCopy = away || listed.silent.length ? 'unknown' : 'none';

	return {
		key: `${name} ${volume.machine}`,
		cells: [
			link(['data', namespace, volume.name], name),
			[cluster.nameOf(volume.machine), record && record.state !== 'live' && [' ', badge(harm)]],
			snapshots.length ? [`${snapshots.length}, newest `, time(takenMs(snapshots[0]))] : muted(noCopy),
			[
				standbys.map(copy => h('div', {}, `on ${cluster.nameOf(copy.machine)}, `, time(takenMs(copy)), flaw(copy) && muted(`; it ${flaw(copy)}`))),
				unlisted.map(machine => h('div', {}, `on ${cluster.nameOf(machine)}, which does not answer`)),
				!standbys.length && !unlisted.length && muted(listed.silent.some(machine => machine !== volume.machine) ? 'unknown' : 'none'),
			],
			backupMs ? [time(backupMs), has.backupIsEarlier && muted('; the volume was created or imported later')] : muted(cluster.status?.offsite_error ? 'unknown' : noBackup),
			[badge(loss), row?.refused?.map(reason => h('div', {}, muted(cluster.named(reason)))), unprotected && h('div', {}, command(`ployzctl volume standby ${name}`))],
		],
	};
}

/** @param {Cluster} cluster @param {string} what @param {string[]} silent */
function silence(cluster, what, silent) {
	return silent.length > 0 && notice('warn', `The ${what} on ${silent.map(cluster.nameOf).join(', ')} are unknown, because they cannot be listed.`);
}

/** @param {Cluster} cluster @param {{ namespace: string, volume: Volume }[]} volumes */
function volumeTable(cluster, volumes) {
	// The next step of such a problem names the copy with which each volume can continue.
	const problems = cluster.status?.groups.filter(
		({ root: { kind, object } }) => kind === 'machine-unreachable' && volumes.some(({ volume }) => volume.machine === object)) ?? [];

	return loaded(cluster, topic('copies'), listed => [
		silence(cluster, 'copies', listed.silent),
		table(['Volume', 'Machine', 'Snapshots', 'Standby', 'Off-site backup', 'Losing the machine costs'],
			volumes.map(({ namespace, volume }) => volumeRow(cluster, namespace, volume, listed))),
		problems.length > 0 && problemList(cluster, problems),
	]);
}

/** A name can be used again, so the lineages may form a cycle. @param {Cluster} cluster */
function branches({ heads, nameOf }) {
	const children = Map.groupBy(heads.filter(head => head.lineage), head => head.lineage?.source ?? '');
	const drawn = new Set();
	/** @param {string} name @returns {Child} */
	function node(name) {
		const head = heads.find(other => other.namespace === name), lineage = head?.lineage;

		if (drawn.has(name)) return null;
		drawn.add(name);
		return h('li', { 'data-key': name },
			head ? link(['namespaces', name], name) : [name, muted(' (removed)')],
			lineage && muted(` from revision ${lineage.revision ?? 0} with ${lineage.volumes ? 'a copy of the data' : 'no data'}, by ${nameOf(lineage.operator)}, `, time(lineage.at), head.expires && ['; ', expiry(head)]),
			children.has(name) && h('ul', {}, children.get(name)?.map(child => node(child.namespace))));
	}
	const sources = [...children.keys()];
	const roots = sources.filter(name => !heads.some(head => head.namespace === name && head.lineage));

	if (!sources.length) return empty('No namespace is a branch. ', heads.length > 0 && ['To copy one with its data, run ', command(`ployzctl branch ${heads[0].namespace} ${heads[0].namespace}-test`)]);
	return h('div', { class: 'card padded' }, h('ul', { class: 'tree' }, [...roots, ...sources].map(node)));
}

/** @param {Cluster} cluster @param {string} namespace @param {string} name */
function stateTable(cluster, namespace, name) {
	return loaded(cluster, topic('states', namespace, name), ({ states, silent }) => [
		silence(cluster, 'earlier states', silent),
		!states.length && !silent.length && empty('No earlier state is kept.'),
		states.length > 0 && folded(states.toReversed(), STATES_SHOWN, shown => table(['State of', 'Revision', 'Machine', 'Remark', 'To open it'], shown.map(state => ({
			key: `${state.at} ${state.machine}`,
			cells: [[date(state.at), ' ', muted('(', time(state.at), ')')], `${state.revision}`,
				cluster.nameOf(state.machine), state.remark, command(`ployzctl branch ${namespace} earlier --at ${state.at}`)],
		})))),
	]);
}

/** @param {Cluster} cluster @param {Copy} copy @param {number} index */
function copyRow(cluster, copy, index) {
	const snapshot = copy.state === 'snapshot' && copy.copy?.capture?.name;
	const state = copy.state === 'unreachable' ? 'live, but unreachable' : copy.state;
	const restorable = snapshot && !copy.next && !flaw(copy);

	return { key: `${index}`, cells: [snapshot ? `snapshot ${snapshot}` : state, cluster.nameOf(copy.machine), copy.copy?.capture && time(takenMs(copy)), [
		copy.remark ? h('div', { class: 'remark' }, failure(cluster, copy.remark, copy.next)) : flaw(copy) && muted(`it ${flaw(copy)}`),
		restorable && command(`ployzctl volume restore ${copy.namespace}/${copy.volume} ${snapshot}`),
		copy.state === 'standby' && !copy.remark && !flaw(copy) && muted('a failover continues with it'),
	]] };
}

/** @param {Cluster} cluster @param {string} namespace @param {string} name @returns {View} */
function volumeView(cluster, namespace, name) {
	const title = `Volume ${namespace}/${name}`;
	const records = cluster.heads.find(head => head.namespace === namespace)?.volumes?.filter(volume => volume.name === name) ?? [];
	/** @type {Record<string, State['tone']>} */
	const tones = { committed: 'good', open: 'busy', unknown: 'unknown' };

	if (!records.length) return { title, content: [heading(title, 'The cluster has no such volume.'), empty(link(['data'], 'List the volumes'))] };
	return {
		title,
		topics: ['copies', 'risk', `states/${namespace}/${name}`, `moves/${namespace}/${name}`],
		content: [
			heading(title, ['For its size, run ', command(`ployzctl volume show ${namespace}/${name}`)]),
			section('Protection', volumeTable(cluster, records.map(volume => ({ namespace, volume })))),
			section('Copies', loaded(cluster, topic('copies'), ({ copies }) => table(['Copy', 'Machine', 'Taken', 'To use it'],
				copies.filter(copy => copy.namespace === namespace && copy.volume === name).map((copy, i) => copyRow(cluster, copy, i))))),
			section('Earlier states', stateTable(cluster, namespace, name)),
			section('Moves', loaded(cluster, topic('moves', namespace, name), moves => !moves.length ? empty('The volume has never moved.')
				: table(['What', 'Outcome', 'Evidence', 'Who', 'When'], moves.toReversed().map((move, i) => ({
					key: `${i}`,
					cells: [cluster.named(move.what), badge({ label: move.outcome, tone: tones[move.outcome] ?? 'bad' }),
						[move.figures, h('div', { class: 'muted' }, move.proof)], cluster.nameOf(move.operator), time(move.at)],
				}))))),
		],
	};
}

/** @param {Cluster} cluster @param {Address} address @returns {View} */
export function dataView(cluster, { path: [namespace, name] }) {
	const volumes = cluster.heads.flatMap(head => (head.volumes ?? []).map(volume => ({ namespace: head.namespace, volume })));

	if (name) return volumeView(cluster, namespace, name);
	return {
		title: 'Data',
		topics: volumes.length ? ['copies', 'risk'] : ['risk'],
		content: [
			heading('Data', [`${counted(volumes.length, 'volume')}.`, volumes.length > 0 && ' Choose one for its copies and the evidence of its moves.']),
			section('Volumes', volumes.length ? volumeTable(cluster, volumes) : empty('No namespace has a volume.')),
			section('If a machine is lost', recoveryTable(cluster)),
			section('Branches', branches(cluster)),
		],
	};
}
