// Runs ployzctl and its page, and opens that page in Chromium.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';

export const require = createRequire(import.meta.url);

// Resolves to { code, out, err }.
export function run(program, args, input = '') {
	return new Promise(resolve => {
		const child = execFile(program, args, { maxBuffer: 1 << 26 }, (error, out, err) => resolve({ code: error?.code ?? 0, out, err }));

		child.stdin.on('error', () => {}).end(input);
	});
}

export async function must(args, input) {
	const { code, out, err } = await run('ployzctl', args, input);

	if (code) throw new Error(`ployzctl ${args.join(' ')} has ended with ${code}: ${err}`);
	return out;
}

// Resolves to the objects that a verb prints with --json, whatever its exit code.
export async function json(...args) {
	return (await run('ployzctl', ['--json', ...args])).out.split('\n').filter(Boolean).map(line => JSON.parse(line));
}

export function manifestFile(manifest) {
	const file = `${process.env.WORK}/${manifest.namespace}.json`;

	writeFileSync(file, JSON.stringify(manifest));
	return file;
}

// Resolves to the process of `ployzctl ui`, with its `url`, and in `errors` what it has printed after that.
export async function serve(...args) {
	const child = spawn('ployzctl', [...args, 'ui'], { stdio: ['ignore', 'pipe', 'pipe'] });
	const errors = [];

	createInterface(child.stderr).on('line', line => line.startsWith('Open this address') || errors.push(line));
	const [url] = await Promise.race([once(createInterface(child.stdout), 'line'), once(child, 'exit').then(() => [])]);

	if (!url) throw new Error('ployzctl ui has ended');
	process.on('exit', () => child.kill());
	return Object.assign(child, { url, errors });
}

export function launch() {
	const executablePath = process.env.PATH.split(':').map(directory => `${directory}/chromium`).find(existsSync);

	return require('playwright-core').chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'] });
}

// Goes to a view, and waits until it has its data.
export async function show(page, hash) {
	await page.evaluate(wanted => new Promise(resolve => {
		if (location.hash === wanted) resolve();
		addEventListener('hashchange', () => setTimeout(resolve), { once: true });
		location.hash = wanted;
	}), hash);
	await page.locator('[data-loading], .overall:has-text("Checking")').first().waitFor({ state: 'detached' });
}

// Resolves to the cells of each row of the table under a heading.
export function rows(page, section) {
	return page.locator(`${section ? `section[data-key="${section}"]` : 'main'} tbody tr`)
		.evaluateAll(list => list.map(row => [...row.cells].map(cell => cell.textContent)));
}
