// The view `deploys`: the last change of each namespace, or the history of one, with a timeline and a difference.
import { h } from './dom.js';
import { compare, counted } from './format.js';
import { gaps, output } from './logs.js';
import { address, badge, choice, command, empty, failedMark, failure, folded, heading, link, loaded, muted, notice, section, step, table, time, unknownNamespace } from './parts.js';
import { entries, store, topic } from './store.js';
import { halt, isRunning, stoppage, timeline } from './timeline.js';
/** @import { Address, Cluster, Deploy, Difference, Revision, State, View } from './model.js' */

/** Includes the namespaces whose first deploy has failed. @param {Cluster} cluster @returns {View} */
function overview(cluster) {
	const { heads, nameOf } = cluster;
	const all = entries('intent', 'head').filter(head => !head.revision || heads.includes(head));
	const rows = all.toSorted((a, b) => Number(!!b.open) - Number(!!a.open) || compare(b.at ?? '', a.at ?? '')).map(head => ({
		key: head.namespace,
		cells: [
			link(['deploys', head.namespace], head.namespace),
			[head.deploy ? link(['deploys', head.namespace, head.deploy], head.revision) : muted('none'), ' ', failedMark(cluster, head.namespace), head.open && [' ', badge({ label: `${head.open.verb ?? 'deploy'} open`, tone: 'busy' })]],
			head.verb, head.operator && nameOf(head.operator), head.why && h('div', { class: 'why' }, head.why), head.revision ? time(head.at) : null,
		],
	}));

	return {
		title: 'Deploys',
		content: [
			heading('Deploys', 'The last commit of each namespace. Choose a namespace for its history, which also has the failed deploys.'),
			rows.length ? table(['Namespace', 'Revision', 'Command', 'Who', 'Why', 'When'], rows) : empty('Nothing is deployed yet. Run ', command('ployzctl deploy')),
		],
	};
}

/** @param {Cluster} cluster @param {Deploy} deploy @returns {State} */
function outcome(cluster, deploy) {
	if (isRunning(deploy)) return halt(cluster, deploy) ?? { label: deploy.phase, tone: 'busy' };
	if (deploy.phase === 'done') return deploy.changed ? { label: 'committed', tone: 'good' } : { label: 'done, no commit', tone: 'idle' };
	if (deploy.phase === 'cleanup_pending') return { label: 'committed, clean-up pending', tone: 'warn' };
	return deploy.phase === 'unknown' ? { label: 'outcome unknown', tone: 'unknown' } : { label: deploy.phase, tone: 'bad' };
}

/** The records of deploys expire before the revisions do. Newest first. @param {string} namespace @param {Revision[]} revisions @returns {Deploy[]} */
function history(namespace, revisions) {
	const records = entries('deploys', 'deploy').filter(record => record.namespace === namespace).reverse();
	const recorded = new Set(records.map(record => record.deploy));
	const older = revisions.filter(({ deploy }) => deploy && !recorded.has(deploy)).reverse()
		.map(revision => ({ deploy: '', ...revision, time: revision.at, namespace, phase: 'done', changed: true }));
	/** @param {Deploy} deploy */
	const began = deploy => deploy.phases?.[0]?.at ?? deploy.time ?? '';

	return [...records.sort((a, b) => compare(began(b), began(a))), ...older];
}

/** Such as a sweep, a refresh or a backup. @param {Deploy} deploy */
function isRoutine({ phase, changed }) {
	return phase === 'done' && !changed;
}

/** @param {Cluster} cluster @param {Deploy} deploy */
function details(cluster, deploy) {
	const { failure: error, effect_lines: effects } = deploy;
	const stopped = stoppage(cluster, deploy);

	return h('div', { class: 'card padded' },
		h('p', { class: 'title' }, badge(outcome(cluster, deploy)),
			h('span', {}, `${deploy.verb ?? 'deploy'} by ${cluster.nameOf(deploy.operator)}, `, time(deploy.time), deploy.why && `: ${deploy.why}`)),
		stopped && notice('bad', failure(cluster, stopped.what, stopped.next)),
		error && notice(outcome(cluster, deploy).tone, failure(cluster, error.message, error.hint)),
		effects && [h('h3', {}, 'Effects that remain'), h('ul', { class: 'effects' }, effects.map(
			(line, i) => h('li', {}, deploy.effects?.[i]?.kind === 'snapshot' ? step(cluster.named(line)) : cluster.named(line))))],
		deploy.phases ? timeline(cluster, deploy) : muted('The record of this deploy is no longer kept.'));
}

/** @param {Cluster} cluster @param {string} key @param {Deploy} deploy */
function keptOutput(cluster, key, { deploy }) {
	const { lines, sources } = store.log, all = `ployzctl logs --deploy ${deploy}`;

	return [
		gaps(cluster, all),
		output(key, `Output of deploy ${deploy}`, lines, sources.size < cluster.machines.size ? 'Loading…' : 'Its containers wrote nothing, or no machine that answers has kept their output.'),
		h('p', { class: 'muted' }, 'On a terminal, run ', command(all)),
	];
}

/** @param {Difference} difference @param {string | undefined} text @param {string} tag */
function value({ hidden }, text, tag) {
	if (text === undefined) return muted('none');
	return hidden ? muted('hidden') : h(tag, {}, text.split('\n').map(line => h('div', {}, line || ' ')));
}

/** @param {URLSearchParams} query */
function showsValues(query) {
	return query.has('values') && query.get('values') !== 'no';
}

/** @param {string} from @param {string} to @param {Difference[]} rows */
function differenceTable(from, to, rows) {
	if (!rows.length) return empty('The manifests and images do not differ.');
	return table(['Part', 'Key', from, to], rows.map(row => ({
		key: `${row.part} ${row.field}`, cells: [row.part, row.field, value(row, row.from, 'del'), value(row, row.to, 'ins')],
	})));
}

/** What a deploy without a commit would have changed. @param {Deploy} deploy */
function intended({ namespace, deploy, changes }) {
	if (!changes) return empty(`Deploy ${deploy} has committed no revision, and its record has no changes.`);
	if (!changes.revision) return empty('The namespace was empty before this deploy, so there is nothing to compare.');
	return [
		differenceTable(`Revision ${changes.revision}`, 'This deploy', changes.differences ?? []),
		h('p', { class: 'muted' }, changes.omitted && `The record omits ${counted(changes.omitted, 'further difference')}. `,
			'Every key may read the record of a deploy, so it has only values such as images, ports and limits. On a terminal, run ', command(`ployzctl diff ${namespace} ${deploy}`)),
	];
}

/** @param {Cluster} cluster @param {string} namespace @param {Address} here @param {Revision[]} revisions @param {Deploy | undefined} shown */
function difference(cluster, namespace, { path, query }, revisions, shown) {
	const numbers = revisions.map(({ revision }) => revision);
	/** @param {string} name @param {number | undefined} otherwise */
	const chosen = (name, otherwise) => numbers.find(number => `${number}` === query.get(name)) ?? otherwise;
	const to = chosen('to', shown?.changed ? shown.revision : numbers.at(-1)) ?? 1;
	const from = chosen('from', numbers.findLast(number => number < to) ?? to) ?? 1;
	const values = showsValues(query);
	/** @param {Record<string, string>} change */
	const href = change => address(['deploys', ...path], { from: `${from}`, to: `${to}`, ...values && { values: 'yes' }, ...change });
	/** @param {string} label @param {string} name @param {number} current */
	const select = (label, name, current) => choice(label, numbers.toReversed().map(
		number => ({ text: `revision ${number}`, href: href({ [name]: `${number}` }), current: number === current })));
	const words = values ? [namespace, from, to, 'values'] : [namespace, from, to];

	if (shown && !shown.changed && !query.has('to')) {
		return { content: [intended(shown), numbers.length > 1 && h('p', {}, h('a', { href: href({}) }, 'Compare earlier revisions'))] };
	}
	if (numbers.length < 2) return { content: empty('There is no second revision to compare.') };
	return {
		key: ['diff', ...words].join('/'),
		content: [
			h('div', { class: 'controls', 'data-key': 'controls' }, select('From', 'from', from), select('To', 'to', to),
				h('a', { href: href({ values: values ? 'no' : 'yes' }) }, values ? 'Hide variables and files' : 'Show variables and files')),
			loaded(cluster, topic('diff', ...words), rows => differenceTable(`Revision ${from}`, `Revision ${to}`, rows)),
			from < to && h('p', { class: 'muted' }, `To return to revision ${from}, run `, command(`ployzctl rollback ${namespace} --to ${from}`)),
		],
	};
}

/** @param {Cluster} cluster @param {Address} here @param {Deploy[]} deploys @param {Deploy | undefined} shown */
function historyTable(cluster, { query }, deploys, shown) {
	return folded(deploys, 25, some => table(['Deploy', 'Outcome', 'Revision', 'Command', 'Who', 'Why', 'When'], some.map(deploy => ({
		key: deploy.deploy,
		current: deploy === shown,
		cells: [
			h('a', { href: address(['deploys', deploy.namespace, deploy.deploy], showsValues(query) ? { values: 'yes' } : {}) }, h('code', {}, deploy.deploy)),
			badge(outcome(cluster, deploy)), deploy.changed && deploy.revision,
			deploy.verb, cluster.nameOf(deploy.operator), deploy.why && h('div', { class: 'why' }, deploy.why), time(deploy.time),
		],
	}))));
}

/** @param {Cluster} cluster @param {Address} here @returns {View} */
export function deploysView(cluster, here) {
	const [namespace, id] = here.path;
	if (!namespace) return overview(cluster);
	if (!cluster.replicas.has(namespace)) return unknownNamespace(namespace);
	const revisions = topic('history', namespace), { loaded: complete, error } = store.feeds.deploys;
	const all = history(namespace, revisions.value ?? []);
	const routine = all.filter(isRoutine), notable = all.filter(deploy => !isRoutine(deploy));
	const shown = id ? all.find(({ deploy }) => deploy === id) : notable[0] ?? all[0];
	const compared = difference(cluster, namespace, here, revisions.value ?? [], shown);
	const records = { value: complete ? all : undefined, error: error ?? undefined, ms: store.lastEventMs };
	const outputKey = shown?.aborted && !isRunning(shown) ? `output/${namespace}/${shown.deploy}` : '';

	return {
		title: `Deploys of ${namespace}`,
		topics: [`deploys/${namespace}`, `history/${namespace}`, compared.key ?? '', outputKey],
		content: [
			heading(`Deploys of ${namespace}`, cluster.heads.some(head => head.namespace === namespace) ? link(['namespaces', namespace], 'Show the namespace') : 'Nothing runs in it.'),
			section(shown ? `Deploy ${shown.deploy}` : 'Deploy', loaded(cluster, records, () => shown ? details(cluster, shown) : empty('There is no record of it.'))),
			shown && outputKey && section('Output', keptOutput(cluster, outputKey, shown)),
			section('Difference', loaded(cluster, revisions, () => compared.content)),
			section('History', historyTable(cluster, here, notable, shown), routine.length > 0 && h('details', { class: 'routine' },
				h('summary', {}, `${counted(routine.length, 'routine operation')} without a commit`), historyTable(cluster, here, routine, shown))),
		],
	};
}
