// The checks that the scripts of this directory share. They print TAP.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { require, show } from './browser.mjs';

export const PLOYZCTL = `ployzctl --dir=${process.env.PLOYZ_DIR}`; // as the page shows it
const AXE = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');
let count = 0;

export function ok(passed, name, detail) {
	console.log(`${passed ? '' : 'not '}ok ${++count} - ${name.replaceAll('#', '')}`);
	if (!passed) console.log(`#   ${JSON.stringify(detail)}`);
}

export function is(got, expected, name) {
	ok(isDeepStrictEqual(got, expected), name, { got, expected });
}

export function like(text, pattern, name) {
	ok(pattern.test(text), name, text);
}

// The page updates by itself, so a comparison may need several attempts. `get` resolves to [got, expected].
export async function agrees(name, get, limitMs = 30000) {
	const deadline = Date.now() + limitMs;
	let pair = await get();

	while (!isDeepStrictEqual(...pair) && Date.now() < deadline) pair = await sleep(500).then(get);
	is(...pair, name);
}

// Returns the checks of one page.
export function reader(page) {
	return {
		text: (selector = 'main') => page.locator(selector).first().textContent(),
		says: (name, selector, pattern, limitMs) => agrees(name, async () => {
			const found = (await page.locator(selector).allTextContents()).join('\n');

			return [pattern.test(found) ? pattern.source : found, pattern.source];
		}, limitMs),
		// Resolves to the milliseconds until the element exists.
		async until(selector) {
			const began = Date.now();

			await page.locator(selector).first().waitFor({ timeout: 60000 });
			return Date.now() - began;
		},
	};
}

export async function inspect(target, state, hash) {
	const looks = { light: [1280, 'light'], dark: [1280, 'dark'], phone: [360, 'light'] };

	await show(target, hash);
	if (await target.evaluate(() => !globalThis.axe)) await target.evaluate(AXE);
	for (const [look, [width, colorScheme]] of Object.entries(looks)) {
		await target.setViewportSize({ width, height: 800 });
		await target.emulateMedia({ colorScheme });
		const faults = await target.evaluate(async only => {
			const { violations } = await globalThis.axe.run({ resultTypes: ['violations'], ...only && { runOnly: only } });

			return [
				...violations.filter(({ impact }) => impact === 'serious' || impact === 'critical').map(({ id, nodes }) => `${id}: ${nodes[0].html}`),
				...document.documentElement.scrollWidth > innerWidth ? ['it is wider than the window'] : [],
			];
		}, look === 'dark' && ['color-contrast', 'link-in-text-block']);
		is(faults, [], `${state}, ${hash}, ${look}: it fits, and axe-core finds nothing serious`);
		if (process.env.SHOTS) await target.screenshot({ path: `${process.env.SHOTS}/${state}${hash.replace(/\W+/g, '-')}-${look}.png`, fullPage: true });
	}
	await target.setViewportSize({ width: 1280, height: 800 });
}

export function finish() {
	console.log(`1..${count}`);
	process.exit(0);
}
