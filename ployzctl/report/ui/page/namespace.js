// The view `namespaces`: their list, or the routes, services, volumes, requests, replicas and usage of one.
import { diagram } from './diagram.js';
import { h } from './dom.js';
import { bytes, counted, now } from './format.js';
import { readiness } from './model.js';
import {
	badge, command, copyable, empty, expiry, failedMark, failedNotice, folded, heading, link, loaded, muted, notice, outside, routeUrl, section, table, time, unknownNamespace,
} from './parts.js';
import { plot } from './plot.js';
import { entries, store, topic } from './store.js';
/** @import { Address, Cluster, Head, Point, Replica, Route, Start, State, View } from './model.js' */

const SITE_KINDS = ['site-down', 'site-errors'];

/** @param {string} namespace */
function isPaused(namespace) {
	return entries('intent', 'route_pause').some(pause => pause.namespace === namespace && pause.paused);
}

/** Ready replicas do not make a namespace well while its site fails. @param {Cluster} cluster @param {string} namespace @returns {State} */
function namespaceState({ status, replicas }, namespace) {
	const state = readiness(replicas.get(namespace) ?? []);
	const fails = status?.problems.some(({ kind, object }) => SITE_KINDS.includes(kind ?? '') && object?.startsWith(`${namespace}/`));

	return fails ? { label: `site fails, ${state.label}`, tone: 'bad' } : state;
}

/** @param {string} namespace @param {Route} route */
function routeLink(namespace, { key, options }) {
	const url = routeUrl(namespace, key);

	return [url ? h('a', outside(url), key) : key, options?.redirect && muted(' (redirect)')];
}

/** A browser finds only the hosts below .localhost without DNS. @param {Head} head */
function unresolvedHosts({ namespace, routes = [] }) {
	const gateway = topic('urls').value;
	const urls = [...new Set(routes.map(({ key }) => URL.parse(routeUrl(namespace, key) ?? '')?.origin))].flatMap(origin => origin ? [new URL(origin)] : [])
		.filter(({ hostname }) => /[a-z]$/.test(hostname) && !/(^|\.)localhost$/.test(hostname));

	if (!store.settings.development || !urls.length || !gateway) return null;
	return h('div', { class: 'muted' }, h('p', {}, 'In a development cluster, a link needs a line in /etc/hosts, unless its host is below .localhost. Without one, run:'),
		urls.map(({ protocol, origin }) => h('div', {},
			copyable(`curl ${protocol === 'https:' ? `-k --connect-to ::${gateway.https}` : `--connect-to ::${gateway.http}`} ${origin}/`))));
}

/** @param {Cluster['nameOf']} nameOf @param {string} namespace */
function publishedPorts(nameOf, namespace) {
	return (topic('ports').value?.ports ?? []).filter(port => port.namespace === namespace)
		.map(port => ({ ...port, where: `on ${port.machines?.map(nameOf).join(', ')}` }));
}

/** @param {Cluster['nameOf']} nameOf @param {Head} head */
function hosts(nameOf, { namespace, routes = [] }) {
	const all = [...routes.map(route => routeLink(namespace, route)), ...publishedPorts(nameOf, namespace).map(({ label, where }) => `${label} ${where}`)];

	if (!all.length) return muted('none');
	return [all[0], all.length > 1 && muted(` and ${all.length - 1} more`)];
}

/** @param {Cluster} cluster */
export function namespaceTable(cluster) {
	const { heads, nameOf } = cluster;

	if (!heads.length) return empty('Nothing is deployed yet. In the directory of a Compose project, run ', command('ployzctl deploy'));
	return table(['Namespace', 'Replicas', 'Routes', 'Revision', 'Last change'], heads.map(head => ({
		key: head.namespace,
		cells: [
			[link(['namespaces', head.namespace], head.namespace), head.lineage && muted(` branch of ${head.lineage.source}`), head.expires && h('div', { class: 'muted' }, expiry(head))],
			badge(namespaceState(cluster, head.namespace)),
			[hosts(nameOf, head), isPaused(head.namespace) && [' ', badge({ label: 'paused', tone: 'warn' })]],
			[head.deploy ? link(['deploys', head.namespace, head.deploy], head.revision) : muted('none'), ' ', failedMark(cluster, head.namespace)],
			head.revision ? [time(head.at), ` by ${nameOf(head.operator)}`, head.why && h('div', { class: 'muted why' }, head.why)] : muted('none'),
		],
	})));
}

/** @param {Cluster} cluster @param {Head} head @param {Replica[]} replicas */
function structure(cluster, head, replicas) {
	const { namespace, routes = [], services = [], volumes = [] } = head;
	const paused = isPaused(namespace), ports = publishedPorts(cluster.nameOf, namespace);
	/** @param {string} service */
	const stateOf = service => readiness(replicas.filter(replica => replica.service === service));

	if (!services.length && !volumes.length) return empty('This namespace has no services yet.');
	return loaded(cluster, topic('layout', namespace), layout => diagram('Routes, services and volumes', [
		{
			title: ports.length ? 'Routes and published ports' : 'Routes',
			boxes: [...routes.map(({ key, service, options }) => {
				const tcp = key.startsWith('tcp/'), protocol = options?.tls ? 'https' : 'http';
				const held = paused && !tcp;
				const fails = cluster.status?.problems.some(({ kind, object }) => SITE_KINDS.includes(kind ?? '') && object === `${namespace}/${key}`);
				const served = options?.redirect ? 'good' : stateOf(service).tone, tone = fails ? 'bad' : served;
				const target = options?.redirect ? `redirects to ${options.redirect}` : `to ${service}`;

				return { key: `route ${key}`, title: key, href: routeUrl(namespace, key), detail: `${tcp ? 'tcp' : protocol}${held ? ', paused' : ''} ${target}${fails ? ': failing' : ''}`,
					tone: held ? 'warn' : tone, to: options?.redirect ? [] : [`service ${service}`] };
			}), ...ports.map(({ label, service, where }) => ({
				key: `port ${service} ${label}`, title: label, detail: `to ${service} ${where}`, tone: stateOf(service).tone, to: [`service ${service}`],
			}))],
		}, {
			title: 'Services',
			boxes: services.map(({ name }) => ({
				key: `service ${name}`, title: name, detail: stateOf(name).label, tail: layout[name]?.image,
				tone: stateOf(name).tone, to: layout[name]?.volumes.map(volume => `volume ${volume}`),
			})),
		}, {
			title: 'Volumes',
			boxes: [...Map.groupBy(volumes, volume => volume.name)].map(([name, copies]) => {
				const away = copies.some(({ machine }) => (cluster.machines.get(machine)?.state.tone ?? 'bad') === 'bad');

				return { key: `volume ${name}`, title: name, tone: away ? 'bad' : 'good',
					detail: `on ${copies.map(copy => cluster.nameOf(copy.machine)).join(', ')}${away ? ': no answer' : ''}` };
			}),
		},
	]));
}

/** Maps SERVICE/SLOT/MACHINE to the last start that has chosen that machine. */
function placements() {
	const committed = entries('deploys', 'deploy').filter(deploy => deploy.changed).sort((a, b) => (a.revision ?? 0) - (b.revision ?? 0));

	return new Map(committed.flatMap(({ deploy, starts = [] }) => starts.filter(start => start.placed)
		.map(start => [`${start.service}/${start.slot}/${start.machine}`, { ...start, deploy }])));
}

/** @param {Cluster} cluster @param {string} namespace @param {Start & { deploy: string } | undefined} start */
function reason(cluster, namespace, start) {
	if (start) return [cluster.named(start.why ?? 'no reason was given'), muted(' (', link(['deploys', namespace, start.deploy], 'deploy'), ')')];
	return muted(store.feeds.deploys.loaded ? 'not recorded' : 'not read yet');
}

/** @param {Cluster} cluster @param {Replica[]} replicas */
function replicaTable(cluster, replicas) {
	const placed = placements();

	return folded(replicas, 100, some => table(['Replica', 'State', 'Machine', 'Why there', 'Restarts'], some.map(
		({ namespace, service, slot, machine, state, fact }) => ({
			key: `${service}/${slot}`,
			cells: [
				[`${service}/${slot} `, link(['logs', namespace, service, slot], 'logs')],
				[badge(state), state.reason && h('div', { class: 'muted' }, cluster.named(state.reason))],
				cluster.nameOf(machine),
				reason(cluster, namespace, placed.get(`${service}/${slot}/${machine}`)),
				fact?.restarts ?? 0,
			],
		}))));
}

/** @param {Cluster} cluster @param {(string | undefined)[]} errors */
function gaps(cluster, errors) {
	return [...new Set(errors)].map(error => error && notice('warn', 'The plots are incomplete: ', cluster.named(error)));
}

/** @param {number} share */
function percent(share) {
	return `${(share * 100).toFixed(1)} %`;
}

/** @param {Point[]} points @param {number} pointMs @param {number} readMs When they were read, by the browser's clock. */
function routePlots(points, pointMs, readMs) {
	const samples = points.map(([ageMs, requests, errors, slow]) => ({ ms: readMs - ageMs, requests, errors, slow }));
	const busy = samples.filter(({ requests }) => requests), fromMs = samples[0]?.ms;

	return [
		plot('Requests', samples.map(({ ms, requests }) => ({ ms, value: requests * 1000 / pointMs })), rate => `${rate.toFixed(1)}/s`, 1),
		plot('Errors', busy.map(({ ms, requests, errors }) => ({ ms, value: errors / requests })), percent, 0.1, fromMs),
		plot('Slower than 1 s', busy.map(({ ms, requests, slow }) => ({ ms, value: slow / requests })), percent, 0.1, fromMs),
	];
}

/** @param {Cluster} cluster @param {string} namespace */
function traffic(cluster, namespace) {
	const found = topic('traffic', namespace);

	return loaded(cluster, found, ({ point_ms: pointMs, routes, errors }) => {
		if (!routes.length) return empty('The gateways see no HTTP responses of these routes.');
		return [
			gaps(cluster, errors),
			folded(routes, 6, some => h('div', { class: 'plots routes' }, some.map(({ keys, points }) =>
				h('div', { class: 'card', 'data-key': keys[0] }, h('h3', {}, keys.join(', ')), routePlots(points, pointMs, found.ms + Date.now() - now()))))),
		];
	});
}

/** @param {Cluster} cluster @param {Head} head */
function usage(cluster, { namespace, services = [] }) {
	return loaded(cluster, topic('usage', namespace), machines => [
		gaps(cluster, machines.map(machine => machine.error)),
		h('div', { class: 'plots' }, services.map(({ name }) => {
			const samples = store.samples.get(`${namespace}/${name}`) ?? [];

			return h('div', { class: 'card', 'data-key': name }, h('h3', {}, name),
				plot('CPU', samples.flatMap(({ ms, cpu }) => cpu === null ? [] : [{ ms, value: cpu }]), cores => `${(cores * 100).toFixed(1)} %`, 0.05),
				plot('Memory', samples.flatMap(({ ms, memory }) => memory === null ? [] : [{ ms, value: memory }]), bytes, 1));
		})),
		machines.some(machine => machine.instances?.some(({ usage: counters }) => counters.memory_bytes === undefined)) &&
			h('p', { class: 'muted' }, 'The plots leave out replicas that do not run, and those for which the kernel of their machine keeps no counters.'),
	]);
}

/** @param {Cluster} cluster @param {Address} here @returns {View} */
export function namespaceView(cluster, { path: [namespace] }) {
	const head = cluster.heads.find(other => other.namespace === namespace);
	const replicas = cluster.replicas.get(namespace) ?? [];

	if (!namespace) return { title: 'Namespaces', topics: ['ports', 'urls'], content: [heading('Namespaces', counted(cluster.heads.length, 'namespace')), namespaceTable(cluster)] };
	if (!head) return unknownNamespace(namespace);
	return {
		title: namespace,
		topics: ['ports', 'urls', head.revision ? `layout/${namespace}` : '', head.routes ? `traffic/${namespace}` : '', `usage/${namespace}`, `deploys/${namespace}`],
		content: [
			heading(namespace, head.revision ? [
				link(['deploys', namespace, head.deploy ?? ''], `Revision ${head.revision}`), ` by ${cluster.nameOf(head.operator)}, `, time(head.at), head.why && `: ${head.why}`,
				head.lineage && [' · branch of ', link(['namespaces', head.lineage.source], head.lineage.source)], head.expires && [' · ', expiry(head)],
			] : 'Nothing is committed yet.', badge(namespaceState(cluster, namespace))),
			head.open && notice('busy', `Deploy ${head.open.deploy} is open. `, link(['deploys', namespace, head.open.deploy], 'Follow it')),
			!head.open && failedNotice(cluster, head),
			isPaused(namespace) && notice('warn', 'The routes show a maintenance page. To end that, run ', command(`ployzctl route resume ${namespace}`)),
			section('Structure', structure(cluster, head, replicas), unresolvedHosts(head)),
			head.routes && section('Requests', traffic(cluster, namespace)),
			replicas.length > 0 && [section('Replicas', replicaTable(cluster, replicas)), section('Usage', usage(cluster, head))],
		],
	};
}
