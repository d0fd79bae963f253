// The view `logs`: the live output of a service or a namespace.
import { h } from './dom.js';
import { counted } from './format.js';
import { address, choice, command, empty, heading, notice, unknownNamespace } from './parts.js';
import { store } from './store.js';
/** @import { Address, Cluster, Line, View } from './model.js' */

/** @param {Line} line */
function source({ service, slot }) {
	return `${service}/${slot ?? 'pre_deploy'}`;
}

const CLOCK = new Intl.DateTimeFormat('en', { month: 'short', day: '2-digit', hour: '2-digit', minute: '2-digit', second: '2-digit', hourCycle: 'h23' });

/** An older agentd sends no time. @param {Line & { number: number }} line */
function draw(line) {
	const ms = Date.parse(line.written ?? '');

	return h('div', { 'data-key': line.number },
		!Number.isNaN(ms) && h('span', { class: 'written muted', title: line.written }, CLOCK.format(ms)),
		h('span', { class: 'source', title: line.stream }, source(line)),
		h('span', { class: 'message' }, line.message));
}

/** @param {Cluster} cluster */
function failures(cluster) {
	const errors = [...new Set([...store.log.sources].filter(([machine]) => cluster.machines.has(machine)).map(([, error]) => error))].filter(Boolean);
	const back = [...store.log.interrupted].filter(machine => !store.log.sources.get(machine)).map(cluster.nameOf);

	return [
		errors.length > 0 && notice('warn', 'Output may be missing: ', cluster.named(errors.slice(0, 3).join('; ')), errors.length > 3 && `, and ${errors.length - 3} more`),
		back.length > 0 && notice('warn', `Lines may be missing or repeated, because the connection to ${back.length > 3 ? counted(back.length, 'machine') : back.join(', ')} was interrupted. `,
			'To read the last lines again, reload the page.'),
	];
}

/** @param {Cluster} cluster @param {Address} here @returns {View} */
export function logsView(cluster, { path, query }) {
	const heads = cluster.heads.filter(head => head.services);
	const [namespace = heads[0]?.namespace, service] = path;
	const head = cluster.heads.find(other => other.namespace === namespace);
	if (!namespace) return { title: 'Logs', content: [heading('Logs', 'The output of the services.'), empty('No service runs yet. Run ', command('ployzctl deploy'))] };
	if (!head) return unknownNamespace(namespace);
	const target = service ? `${namespace}/${service}` : namespace;
	const filter = query.get('filter') ?? '';
	const { lines, dropped, sources } = store.log;
	const shown = lines.filter(line => `${source(line)} ${line.message ?? ''}`.toLowerCase().includes(filter.toLowerCase()));
	let nothing = sources.size ? 'No output yet.' : 'Loading…';

	if (lines.length) nothing = 'No line matches the filter.';
	return {
		title: `Logs of ${target}`,
		topics: [`logs/${target}`],
		content: [
			heading('Logs', ['The last lines of each replica, and then new ones as they arrive. For all lines, run ', command(`ployzctl logs ${target}`)]),
			h('div', { class: 'controls' },
				choice('Namespace', heads.map(other => ({ text: other.namespace, href: address(['logs', other.namespace]), current: other === head }))),
				choice('Service', [
					{ text: 'all', href: address(['logs', namespace]), current: !service },
					...(head.services ?? []).map(({ name }) => ({ text: name, href: address(['logs', namespace, name]), current: name === service })),
				]),
				h('label', { class: 'wide' }, 'Filter', h('input', { type: 'search', 'data-value': filter })),
				h('span', { class: 'muted' }, filter ? `${shown.length} of ${counted(lines.length, 'line')}` : counted(lines.length, 'line'))),
			failures(cluster),
			dropped > 0 && notice('warn', `${counted(dropped, 'line')} came too fast for this page, and are left out.`),
			h('div', { class: 'card log', 'data-key': target, tabindex: 0, role: 'region', 'aria-label': `Output of ${target}` },
				shown.length ? shown.map(draw) : h('p', { class: 'muted' }, nothing)),
		],
	};
}
