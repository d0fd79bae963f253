// The view `logs`: the live output of a namespace, a service or a replica.
import { h } from './dom.js';
import { counted } from './format.js';
import { address, choice, command, empty, failedNotice, heading, notice, unknownNamespace } from './parts.js';
import { LINES_MAX, store } from './store.js';
/** @import { Address, Cluster, Head, Line, View } from './model.js' */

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

/** States which lines are missing. @param {Cluster} cluster @param {string} all The command that prints all lines. */
export function gaps(cluster, all) {
	const { dropped, overflowed } = store.log;
	const errors = [...new Set([...store.log.sources].filter(([machine]) => cluster.machines.has(machine)).map(([, error]) => error))].filter(Boolean);
	const back = [...store.log.interrupted].filter(machine => !store.log.sources.get(machine)).map(cluster.nameOf);

	return [
		errors.length > 0 && notice('warn', 'Output may be missing: ', cluster.named(errors.slice(0, 3).join('; ')), errors.length > 3 && `, and ${errors.length - 3} more`),
		back.length > 0 && notice('warn', `Lines may be missing or repeated, because the connection to ${back.length > 3 ? counted(back.length, 'machine') : back.join(', ')} was interrupted. `,
			'To read the last lines again, reload the page.'),
		dropped > 0 && notice('warn', `${counted(dropped, 'line')} came too fast for this page, and are left out.`),
		overflowed && notice('warn', `Older lines were dropped, because the page keeps only the last ${LINES_MAX.toLocaleString('en')}. For all lines, run `, command(all)),
	];
}

/** @param {string} key @param {string} label @param {(Line & { number: number })[]} lines @param {string} nothing */
export function output(key, label, lines, nothing) {
	return h('div', { class: key.startsWith('output/') ? 'card log kept' : 'card log', 'data-key': key, tabindex: 0, role: 'region', 'aria-label': label },
		lines.length ? lines.map(draw) : h('p', { class: 'muted' }, nothing));
}

/** Each choice keeps the filter. @param {Cluster} cluster @param {Head} head @param {string[]} path @param {string} filter */
function choices({ heads }, head, [, service, slot], filter) {
	const slots = head.services?.find(({ name }) => name === service)?.slots ?? [];
	/** @param {string} text @param {(string | number)[]} path @param {boolean} current */
	const option = (text, path, current) => ({ text, href: address(['logs', ...path], filter ? { filter } : {}), current });
	const { namespace } = head;

	return [
		choice('Namespace', heads.filter(other => other.services || other === head).map(other => option(other.namespace, [other.namespace], other === head))),
		choice('Service', [option('all', [namespace], !service), ...(head.services ?? []).map(({ name }) => option(name, [namespace, name], name === service))]),
		service && choice('Replica', [option('all', [namespace, service], !slot),
			...slots.map(({ slot: number }) => option(`${service}/${number}`, [namespace, service, number], `${number}` === slot))]),
	];
}

/** @param {Cluster} cluster @param {Address} here @returns {View} */
export function logsView(cluster, { path, query }) {
	const [namespace = cluster.heads.find(head => head.services)?.namespace, service, slot] = path;
	const head = cluster.heads.find(other => other.namespace === namespace);
	if (!namespace) return { title: 'Logs', content: [heading('Logs', 'The output of the services.'), empty('No service runs yet. Run ', command('ployzctl deploy'))] };
	if (!head) return unknownNamespace(namespace);
	const target = [namespace, service, slot].filter(Boolean).join('/'), all = `ployzctl logs ${target}`;
	const filter = query.get('filter') ?? '';
	const { lines, sources } = store.log;
	const shown = lines.filter(line => line.message?.toLowerCase().includes(filter.toLowerCase()));
	let nothing = sources.size ? 'No output yet.' : 'Loading…';

	if (lines.length) nothing = 'No line matches the filter so far.';
	return {
		title: `Logs of ${target}`,
		topics: [`logs/${target}`],
		content: [
			heading('Logs', [slot ? 'The last lines of this replica' : 'The last 200 lines of each replica', ', and then new ones as they arrive. For all lines, run ', command(all)]),
			h('div', { class: 'controls', 'data-key': 'controls' }, choices(cluster, head, path, filter),
				h('label', { class: 'wide' }, 'Filter', h('input', { type: 'search', 'data-value': filter })),
				h('span', { class: 'muted' }, filter ? `${shown.length} of ${counted(lines.length, 'line')}` : counted(lines.length, 'line'))),
			failedNotice(cluster, head),
			gaps(cluster, all),
			output(`logs/${target}`, `Output of ${target}`, shown, nothing),
		],
	};
}
