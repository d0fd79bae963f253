// The view `cluster`: the verdict, the problems, and a map of the machines.
import { h } from './dom.js';
import { compare, counted, listed } from './format.js';
import { readiness } from './model.js';
import { namespaceTable } from './namespace.js';
import { address, badge, failedNotice, heading, link, mark, muted, notice, problemList, section, step } from './parts.js';
import { entries } from './store.js';
/** @import { Cluster, Machine, Replica, State, Tone, View } from './model.js' */

const ROOMY_MACHINES = 24; // with more, a tile has only the name and the instances
const NAMED_SERVICES = 8; // a roomy tile with more services has only their instances

/** @param {Cluster} cluster @returns {State} */
export function verdict({ status, machines, stale }) {
	const silent = [...machines.values()].filter(machine => machine.state.tone === 'bad');

	if (status?.groups.length) return { label: counted(status.groups.length, 'problem'), tone: silent.length || status.groups[0].harm === 'site' ? 'bad' : 'warn' };
	if (silent.length) return { label: `No answer from ${counted(silent.length, 'machine')}`, tone: 'bad' };
	if (stale) return { label: 'Out of date', tone: 'unknown' };
	return status ? { label: 'No problems', tone: 'good' } : { label: 'Checking', tone: 'unknown' };
}

/** Names every site that is down, or returns ''. @param {Cluster} cluster */
function outages({ status }) {
	const { certain = [], doubtful = [] } = status?.outages ?? {};

	return [
		certain.length && `${listed(certain)} ${certain.length === 1 ? 'is' : 'are'} down`,
		doubtful.length && `${listed(doubtful)} may be down`,
	].filter(Boolean).join('; ');
}

/** @param {Replica[]} replicas */
function marks(replicas) {
	return h('span', { class: 'marks', role: 'img', 'aria-label': readiness(replicas).label },
		replicas.map(({ namespace, service, slot, state }) => mark(state.tone, `${namespace}/${service}/${slot}: ${state.label}`)));
}

/** @param {Replica[]} replicas */
function services(replicas) {
	const groups = Map.groupBy(replicas, ({ namespace, service }) => `${namespace}/${service}`);

	if (!replicas.length) return h('p', { class: 'muted' }, 'No instances');
	if (groups.size > NAMED_SERVICES) return marks(replicas);
	return h('ul', { class: 'services' }, [...groups].map(([name, group]) =>
		h('li', {}, link(['namespaces', group[0].namespace], name), marks(group))));
}

/** Returns the machines that answer, but that this one cannot reach. @param {Cluster} cluster @param {Machine} machine */
function cutFrom({ status, machines }, machine) {
	const peers = (status?.links ?? []).filter(ends => ends.includes(machine.id)).map(ends => machines.get(ends[0] === machine.id ? ends[1] : ends[0]));

	if (machine.state.tone === 'bad') return [];
	return [...new Set(peers.flatMap(peer => peer && peer.state.tone !== 'bad' ? [peer.name] : []))];
}

/** @param {Cluster} cluster @param {Machine} machine @param {boolean} roomy */
function tile(cluster, machine, roomy) {
	const { state, replicas } = machine;
	const cut = cutFrom(cluster, machine);

	return h('li', { class: `card machine ${state.tone}`, 'data-key': machine.id, 'data-machine': machine.name },
		h('div', { class: 'title' },
			h('h4', {}, machine.name),
			machine.seat && h('span', { class: 'tag', title: 'This machine runs the store' }, 'store'),
			roomy && machine.zone && h('span', { class: 'tag' }, `zone ${machine.zone}`),
			(roomy || state.tone !== 'good') && badge(state)),
		state.reason && roomy && h('p', { class: 'muted' }, cluster.named(state.reason)),
		cut.length > 0 && h('p', { class: 'cut' }, mark('warn'), `No link to ${cut.length > 3 ? counted(cut.length, 'machine') : cut.join(', ')}`),
		roomy ? services(replicas) : marks(replicas));
}

/** @param {Cluster} cluster */
function map(cluster) {
	const roomy = cluster.machines.size <= ROOMY_MACHINES;
	const roles = new Map(entries('intent', 'region').filter(region => !region.removed).map(region => [region.name, region.role]));
	const regions = [...Map.groupBy(cluster.machines.values(), machine => machine.region ?? '')].sort(([a], [b]) => compare(a, b));
	/** @type {[Tone, string][]} */
	const legend = [['good', 'ready'], ['busy', 'changing'], ['warn', 'unready'], ['bad', 'failed or restarting'], ['unknown', 'unknown'], ['idle', 'finished']];

	return [
		regions.map(([name, machines]) => h('div', { class: 'region', 'data-key': name },
			h('h3', {}, name ? `Region ${name}` : 'No region', ' ',
				muted([counted(machines.length, 'machine'), roles.has(name) && `role ${roles.get(name)?.replace('_', ' ')}`].filter(Boolean).join(' · '))),
			h('ul', { class: roomy ? 'machines' : 'machines dense' }, machines.map(machine => tile(cluster, machine, roomy))))),
		h('p', { class: 'legend' }, 'Instances:', legend.map(([tone, label]) => h('span', {}, mark(tone), label))),
	];
}

/** @param {Cluster} cluster @returns {View} */
export function clusterView(cluster) {
	const { status, machines, heads } = cluster;
	const { label, tone } = verdict(cluster), down = outages(cluster);
	const replicas = [...cluster.replicas.values()].flat();
	const summary = [down && label, counted(machines.size, 'machine'), counted(heads.length, 'namespace'), replicas.length && `replicas: ${readiness(replicas).label}`];

	return {
		title: 'Cluster',
		topics: ['ports', 'urls'],
		content: [
			h('div', { class: `verdict ${tone}` }, mark(tone), heading(down || label, summary.filter(Boolean).join(' · '))),
			heads.map(head => !head.open && failedNotice(cluster, head)),
			heads.map(({ namespace, open }) => open && notice('busy', `Deploy ${open.deploy} of namespace ${namespace} is open. `,
				h('a', { href: address(['deploys', namespace, open.deploy]) }, 'Follow it'))),
			status && status.groups.length > 0 && section('Problems', problemList(cluster, status.groups)),
			section('Machines', status?.store && h('p', { class: 'muted sentence' }, step(cluster.named(status.store)), '.'), map(cluster)),
			section('Namespaces', namespaceTable(cluster)),
		],
	};
}
