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
if ((await json('status'))[0].problems.length) throw new Error('the cluster has problems');

// A visitor gives the plots of the route something to show.
setInterval(() => request({ host: process.env.GATEWAY, headers: { Host: 'feeds.localhost' } }, response => response.resume()).end(), 200);
await sleep(60000);

const browser = await launch();
const page = await browser.newPage({ viewport: { width: 1200, height: 600 }, deviceScaleFactor: 1.5 });

// The commands on the page name their context, which must not be a temporary directory.
mkdirSync(`${process.env.HOME}/.config/ployz`, { recursive: true });
symlinkSync(`${process.env.PLOYZ_DIR}/m1/run/operator.conf`, `${process.env.HOME}/.config/ployz/dev.conf`);
await page.goto((await serve('--context', 'dev')).url);
for (const [name, hash] of Object.entries({ cluster: '#/', namespace: '#/namespaces/feeds', deploys: '#/deploys/feeds?values', data: '#/data' })) {
	await show(page, hash);
	// The plots of usage are empty at first, so the picture of a namespace ends above them.
	const plots = name === 'namespace' && await page.locator('section[data-key="Usage"]').boundingBox();

	await page.screenshot({ path: `docs/images/${name}.png`, fullPage: true, ...plots && { clip: { x: 0, y: 0, width: 1200, height: plots.y } } });
}
await browser.close();
process.exit(0);
