// The view `schedules`: the last and the next run of each schedule and job.
import { h } from './dom.js';
import { badge, command, empty, heading, loaded, mark, muted, notice, table, time } from './parts.js';
import { topic } from './store.js';
/** @import { Cluster, Schedule, Tone, View } from './model.js' */

/** @type {Record<string, Tone>} */
const TONES = { running: 'busy', succeeded: 'good', failed: 'bad', missed: 'warn', unknown: 'unknown' };

/** @param {Cluster} cluster @param {Schedule} schedule */
function row(cluster, { name, times, command: words, paused, next_s: next, runs }) {
	const last = runs.at(-1), isJob = name.includes('/');
	const upcoming = next ? time(next * 1000) : muted('never');

	return {
		key: name,
		cells: [
			[name, h('div', { class: 'muted' }, words && !isJob ? h('code', {}, cluster.named(words.join(' '))) : 'job')],
			times?.every ? `every ${times.every}` : [h('code', {}, times?.cron), ` ${times?.zone ?? 'UTC'}`],
			!last ? muted('none yet') : [
				badge({ label: last.outcome, tone: TONES[last.outcome] ?? 'unknown' }), ' ', time(last.due_s * 1000), last.machine && `${isJob ? ', started from' : ' on'} ${cluster.nameOf(last.machine)}`,
				last.reason && h('div', { class: 'muted' }, cluster.named(last.reason)),
				last.outcome === 'failed' && h('div', {}, command(`ployzctl schedule show ${name}`)),
			],
			paused ? [badge({ label: 'paused', tone: 'idle' }), h('div', {}, command(`ployzctl schedule resume ${name}`))] : upcoming,
			runs.length > 0 && h('span', { class: 'marks', role: 'img', 'aria-label': `${runs.filter(run => run.outcome === 'succeeded').length} of ${runs.length} succeeded` },
				runs.map(run => mark(TONES[run.outcome] ?? 'unknown', run.outcome))),
		],
	};
}

/** @param {Cluster} cluster @returns {View} */
export function schedulesView(cluster) {
	return {
		title: 'Schedules',
		content: [
			heading('Schedules', 'Commands and jobs that run at given times.'),
			loaded(cluster, topic('status'), ({ schedules, schedules_error: error }) => {
				if (error) return notice('warn', `The schedules cannot be read: ${cluster.named(error)}.`);
				if (!schedules.length) return empty('Nothing is scheduled. To see what can be, run ', command('ployzctl schedule add --help'));
				return table(['Schedule', 'Times', 'Last run', 'Next run', 'Recent runs'], schedules.map(schedule => row(cluster, schedule)));
			}),
		],
	};
}
