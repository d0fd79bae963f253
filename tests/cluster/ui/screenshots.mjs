// Gives examples/feeds a history, a standby and two branches, and takes the pictures of the manual.
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { json, launch, must, serve, show } from './browser.mjs';

const manifest = readFileSync('examples/feeds/feeds.yaml', 'utf8');

for (const secret of ['db-password', 'admin-password']) await must(['secret', 'set', `feeds/${secret}`], crypto.randomUUID());
await must(['deploy', '-f', '-', '--why', 'first release'], manifest);
await must(['branch', 'feeds', 'staging', '--replicas', '2', '--host', 'feeds.localhost=staging.feeds.localhost', '--yes']);
await must(['branch', 'staging', 'pr-42', '--replicas', '1', '--host', 'staging.feeds.localhost=pr-42.feeds.localhost', '--yes']);
await must(['volume', 'snapshot', 'feeds', '--name', 'before-polling']);
await must(['volume', 'standby', 'feeds']);
await must(['deploy', '-f', '-', '--why', 'poll the feeds more often'], manifest.replace('POLLING_FREQUENCY: 60', 'POLLING_FREQUENCY: 30'));

// Visitors come at random times, five a second on average.
function visit() {
	request({ host: process.env.GATEWAY, headers: { Host: 'feeds.localhost' } }, response => response.resume()).end();
	setTimeout(visit, -200 * Math.log(1 - Math.random()));
}

visit();
await sleep(120000);
const [{ problems }] = await json('status');
if (problems.length) throw new Error(`the cluster has problems: ${JSON.stringify(problems)}`);

const browser = await launch();
const page = await browser.newPage({ viewport: { width: 1200, height: 600 }, deviceScaleFactor: 1.5 });

// The commands on the page name their context, which must not be a temporary directory.
mkdirSync(`${process.env.HOME}/.config/ployz`, { recursive: true });
symlinkSync(`${process.env.PLOYZ_DIR}/m1/run/operator.conf`, `${process.env.HOME}/.config/ployz/dev.conf`);
await page.goto((await serve('--context', 'dev')).url);

// Resolves to the picture of a view, which ends above the section `end` if that is given.
async function picture(hash, { path, end }) {
	await show(page, hash);
	const box = end && await page.locator(`section[data-key="${end}"]`).boundingBox();

	return page.screenshot({ path, fullPage: true, ...box && { clip: { x: 0, y: 0, width: 1200, height: box.y } } });
}

await picture('#/', { path: 'docs/images/cluster.png' });
if (await page.locator('.machine .tag:text-is("store")').count() !== 3) throw new Error('the cluster does not have three stores');
// The plots of usage are empty at first.
await picture('#/namespaces/feeds', { path: 'docs/images/namespace.png', end: 'Usage' });
await picture('#/deploys/feeds?values', { path: 'docs/images/deploys.png' });
await picture('#/data', { path: 'docs/images/data.png' });

// No view has both the stores and the requests, so the README's picture has the tops of two views.
const tops = [await picture('#/', { end: 'Namespaces' }), await picture('#/namespaces/feeds', { end: 'Replicas' })];

await page.goto('about:blank');
await page.setContent(`<body style="margin: 0; display: grid; gap: 16px">${tops.map(top =>
	`<img width="1200" style="outline: 1px solid #ccc; outline-offset: -1px" src="data:image/png;base64,${top.toString('base64')}">`).join('')}`);
await page.screenshot({ path: 'docs/images/overview.png', fullPage: true, omitBackground: true });
await browser.close();
process.exit(0);
