// Compares the problems on a terminal, in a pipe, in JSON, in `describe` and on the page. They are gathered one after the other, so
// a difference counts only if it lasts. Prints the number of problems, or the last difference.
import assert from 'node:assert/strict';
import { json, launch, run, serve, show } from '../../cluster/ui/browser.mjs';

const LIMIT_MS = 60_000;
const machines = await json('machine', 'ls');

// Counts and ages change between two checks, and only JSON has the ids of machines.
function plain(text) {
	const named = machines.reduce((result, { id, name }) => result.replaceAll(id, name ?? id), text);

	return named.replace(/(?<![\w./-])\d[\d.]*( ?(ms|s|min|h|[KMG]?i?B)\b)?/g, 'N').replace(/[`\s]+/g, ' ').replaceAll(/ ([,;.)])/g, '$1').trim();
}

// Returns a group for each line that is not indented.
function parse(output) {
	const groups = [];

	for (const line of output.split('\n')) {
		const [, label, text] = line.match(/^ {2}(likely cause|cause|next|also|since| {4}) +(.*)/) ?? [];

		if (/^(note: |ready: |without a ready replica: |no problems)/.test(line)) break;
		if (!label && /^\S/.test(line)) groups.push({ what: plain(line.replace(/ \(for [^()]*\)$/, '')), cause: [], steps: [], also: [] });
		else if (label?.endsWith('cause')) groups.at(-1).cause.push(plain(text));
		else if (label === 'also') groups.at(-1).also.push(plain(text));
		else if (label && label !== 'since') groups.at(-1).steps.push(plain(text.replace(/^\d\. +/, '')));
	}
	return groups;
}

async function terminal(...options) {
	const { out } = await run('env', ['SCREEN_COLUMNS=2000', 'tests/lib/on-screen', 'ployzctl', 'doctor', ...options]);

	return parse(out.replace(/^(cannot test|cannot check leases|warning:|ployzctl: cannot use PLOYZ_INTENT).*\n/gm, ''));
}

async function onPage(page) {
	const items = await page.locator('.problems > li').evaluateAll(list => list.map(item => {
		const texts = selector => [...item.querySelectorAll(selector)].map(
			part => [...part.childNodes].filter(node => !node.matches?.('.tag, .muted')).map(node => node.matches?.('button') ? ` ${node.textContent} ` : node.textContent).join(''));

		return { what: texts('.what'), cause: texts('.cause'), steps: texts(':scope > div > p:not([class]), ol > li') };
	}));

	return items.map(({ what, cause, steps }) => ({
		what: plain(what[0]), cause: cause.map(plain), steps: steps.map(step => plain(step.replace(/(?<=ployzctl) --(dir|context)[ =]\S+/g, ''))).filter(Boolean),
	}));
}

const summary = ({ what, cause, steps }) => ({ what, cause, steps });
const step = ({ steps }) => steps.join('; ');
const identity = ({ kind, object, next }) => [kind, object, plain(next ?? '')];

async function compare(page) {
	const [folded, unfolded, piped, all, [described], shown] = await Promise.all([
		terminal(), terminal('-v'), run('ployzctl', ['doctor']).then(({ out }) => parse(out)), json('doctor'), json('describe'), onPage(page)]);
	const rows = all.filter(row => !row.note);
	let at = 0;

	assert.deepEqual(shown, folded.map(summary), 'the page differs from the terminal');
	assert.deepEqual(unfolded.map(step), folded.map(step), '-v has other steps');
	assert.deepEqual(piped.map(({ what }) => what), unfolded.map(({ what }) => what), 'a pipe has other problems');
	assert.deepEqual(piped.map(step), folded.map(step), 'a pipe has other steps');
	assert.deepEqual((described.problems ?? []).map(identity), rows.map(identity), 'describe differs from doctor');
	for (const group of unfolded) {
		const members = rows.slice(at, at += 1 + group.cause.length + group.also.length);
		const others = members.slice(1).map(({ what }) => plain(what)).filter(what => what !== group.cause[0]);

		assert.equal(plain(members[0].what), group.what, 'JSON has another order');
		assert.equal(plain(members[0].next ?? ''), step(group), 'JSON has another step');
		assert.deepEqual(group.also.map((text, i) => text.slice(0, others[i]?.length)), others, 'JSON has other members');
	}
	assert.equal(at, rows.length, 'JSON has further problems');
	return rows.length;
}

const browser = await launch();
const page = await browser.newPage();
const end = Date.now() + LIMIT_MS;
let result;

await page.goto((await serve()).url);
await show(page, '#/');
do result = await compare(page).catch(error => error);
while (result instanceof Error && Date.now() < end);
console.log(result);
await browser.close();
process.exit(result instanceof Error ? 1 : 0);
