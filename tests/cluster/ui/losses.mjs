// The checks of data, and of a page whose machine is lost, as TAP.
import { json, launch, manifestFile, must, rows, run, serve, show } from './browser.mjs';
import { agrees, finish, inspect, is, like, ok, PLOYZCTL, reader } from './tap.mjs';

const SITE = { image: 'shop:1', stop_grace: '200ms', command: ['/bin/testsvc'], ports: { http: { port: 8080 } }, ready: { http: { port: 'http', path: '/health' }, interval: '200ms' } };
const HOSTS = ['a.test', 'b.test', 'c.test', 'd.test', 'e.test'];
const SLOW_MS = 90000; // a machine starts, or the store elects a leader
const ui = await serve();
const browser = await launch();
const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
const page = await context.newPage();
const { says, text, until } = reader(page);
const errors = [];

function shop(machines) {
	return manifestFile({ namespace: 'shop', volumes: { data: {} }, services: {
		db: { ...SITE, mounts: [{ volume: 'data', target: '/data' }], routes: [{ http: { port: 'http', hosts: HOSTS } }], placement: { machines } },
	} });
}

function blog(version) {
	return manifestFile({ namespace: 'blog', services: { web: { ...SITE, env: { VERSION: `${version}` }, placement: { machines: [version === 1 ? 'm1' : 'm2'] } } } });
}

const write = line => must(['exec', 'shop/db', '--', '/bin/sh', '-c', `echo ${line} >>/data/lines`]);
const linesOf = async namespace => (await must(['exec', `${namespace}/db`, '--', 'cat', '/data/lines'])).trim().split('\n');
// Runs a command as the page shows it.
const follow = (shown, ...more) => must([...shown.split(' ').slice(1), ...more]);

async function checkStates() {
	await must(['deploy', '-f', shop(['m1'])]);
	await must(['deploy', '-f', shop(['m1', 'm2'])]);
	await must(['deploy', '-f', blog(1)]);
	for (const line of ['one', 'two']) {
		await write(line);
		await must(['volume', 'standby', 'shop', '--on', 'm2']);
	}
	await show(page, '#/data/shop/data');
	await agrees('the earlier states are those of volume show', async () => [(await rows(page, 'Earlier states')).map(row => row.at(-1)),
		(await json('volume', 'show', 'shop/data'))[0].states.map(({ at }) => `${PLOYZCTL} branch shop earlier --at ${at}`).reverse()]);
	await follow((await rows(page, 'Earlier states')).at(-1).at(-1), '--yes');
	is(await linesOf('earlier'), ['one'], 'the command of the oldest opens it');
	await must(['ns', 'rm', 'earlier', '--volumes', '--yes']);
}

async function checkExpiry() {
	await must(['branch', 'blog', 'trial', '--expire', '3d', '--yes']);
	const [{ lineage }] = await json('ns', 'show', 'trial');
	const date = await page.evaluate(time => new Date(time).toLocaleString(undefined, { timeZoneName: 'short' }), lineage.expires);

	for (const view of ['#/', '#/namespaces/trial', '#/data']) {
		await show(page, view);
		await agrees(`${view} has the date on which a branch is deleted`, async () => [
			await page.locator('.expiry:visible').allTextContents(), [`deleted with its data on ${date}, unless it is deployed again`]]);
	}
	await must(['ns', 'rm', 'trial', '--yes']);
}

async function checkOffsite() {
	const backup = 'tr[data-key^="shop/data"] [data-label="Off-site backup"]';

	await says('a volume has no off-site backup at first', backup, /^none$/);
	await must(['offsite', 'set', process.env.REPOSITORY, '--recovery-file', `${process.env.WORK}/recovery`]);
	await must(['offsite', 'backup', '--wait', '2m']);
	await says('and then the age of its backup', backup, /^\d+ s ago$/);
}

async function checkLoss() {
	await write('three');
	await must(['volume', 'snapshot', 'shop', '--name', 'late']);
	await show(page, '#/');
	await must(['dev', 'kill', 'm1']);
	process.env.PLOYZ_DIR += '/m2';
	await says('the page continues through another machine', 'footer', /through machine m[23]/, SLOW_MS);
	await says('it names the one that it has lost', '[data-machine="m1"] .badge', /^no answer$/, SLOW_MS);
	await says('the headline names every site that is down', 'h1', /^a\.test, b\.test, c\.test, d\.test and e\.test are down$/, SLOW_MS);
	like(ui.errors.join('\n'), /^ployzctl: cannot reach machine m1: it does not answer; the page continues through machine m[23]$/, 'the terminal has one line');
	await inspect(page, 'down', '#/');
	await run('ployzctl', ['deploy', '-f', blog(2)]);
	await must(['failover', 'm1', '--yes', '--no-backup']);
	await show(page, '#/data');
	await agrees('copies that a silent machine may have are unknown', async () => [(await rows(page, 'Volumes'))[0].slice(1, 3), ['m2', 'unknown']]);
	await show(page, '#/data/shop/data');
	await says('so are earlier states', '[data-key="Earlier states"]', /on m1 are unknown/);
	ok(!(await text()).includes('No earlier state'), 'the page does not claim that there are none');
}

async function checkReturn() {
	process.env.PLOYZ_DIR = process.env.PLOYZ_DIR.replace(/\/m2$/, '');
	await must(['dev', 'start', 'm1']);
	await says('an unrecorded copy is explained', '[data-key="Copies"] tr:has-text("unrecorded")', /may have writes that a failover has lost.*volume rm shop\/data/, SLOW_MS);
	await says('a snapshot with lost writes has its command', '[data-key="Copies"] tr:has-text("snapshot late") .command', /volume restore shop\/data late --generation \d+/);
	await inspect(page, 'returned', '#/data/shop/data');
	const restore = await text('[data-key="Copies"] tr:has-text("snapshot late") .command');

	await agrees('the machine can be cleaned', async () => [(await run('ployzctl', ['--machine', 'm2', 'deploy', 'sweep', '--wait', '1m'])).code, 0], SLOW_MS);
	await follow(restore, '--yes', '--wait', '1m');
	is(await linesOf('shop'), ['one', 'two', 'three'], 'which brings them back');

	const [head] = await json('ns', 'show', 'blog'), [record] = await json('deploy', 'show', head.deploy);
	is(record.phases.slice(-2).map(({ phase }) => phase), ['cleanup_pending', 'done'], 'a deploy has committed during the outage, and was cleaned up later');
	await show(page, `#/deploys/blog/${head.deploy}`);
	const shownMs = Date.parse(await page.locator('.padded .title time').getAttribute('datetime'));
	ok(Math.abs(shownMs - Date.parse(head.at)) < 1000, 'it has the time of its commit', [shownMs, head.at]);
	like((await page.locator('.timeline').first().locator('li').allTextContents()).join(), /^planning.*done,starting.*done,committing.*done,cleaning.*incomplete$/, 'its own phases');
	is(await text('.padded h3 .muted'), await page.evaluate(async ms => (await import('/format.js')).duration(ms), record.phases.at(-2).elapsed_ms), 'and their duration');
	like(await text('.later'), /cleaned up by deploy/, 'the clean-up is apart from them');
}

// A key from a file is bound to one machine, so its page can only wait.
async function checkOnlyMachine() {
	const file = `${process.env.WORK}/ada.conf`;

	await must(['operator', 'add', 'ada', '--file', file]);
	const bound = await serve('--context', file), other = await context.newPage(), own = reader(other);

	await other.goto(bound.url);
	await own.says('a page begins on m1', 'footer', /through machine m1 as operator ada/);
	await must(['dev', 'kill', 'm1']);
	await own.says('without another machine, it names the lost one', '.alerts', /Out of date.*cannot reach machine m1/);
	await other.reload();
	await own.says('also after a reload', '.alerts', /Out of date.*cannot reach machine m1/);
	await must(['dev', 'start', 'm1']);
	await own.says('it recovers when that machine has started', '[data-machine="m1"] .badge', /^active$/, SLOW_MS);
	is([await own.text('footer'), bound.errors], ['This page only reads, through machine m1 as operator ada.',
		['ployzctl: cannot reach machine m1: it does not answer; retrying while a page is open', 'the page continues through machine m1']], 'with its own key');
	await other.close();
	bound.kill();
}

async function checkSsh() {
	await must(['context', 'add', 'both', 'ssh://root@m3', 'ssh://root@m2']);
	const remote = await serve('--context', 'both');

	await page.goto(remote.url);
	await says('a page through ssh begins with the first host', 'footer', /through machine m3/);
	await until('[data-machine="m3"] .badge:text-is("active")');
	await must(['dev', 'kill', 'm3']);
	await says('it continues through the next when that one dies', 'footer', /through machine m2/, SLOW_MS);
	await says('and names the lost machine', '[data-machine="m3"] .badge', /^no answer$/, SLOW_MS);
	like(remote.errors.join('\n'), /^ployzctl: cannot reach machine m3: .*; the page continues through machine m2$/, 'the terminal has one line');
}

page.on('pageerror', error => errors.push(error.message));
await page.goto(ui.url);
for (const check of [checkStates, checkExpiry, checkOffsite, checkLoss, checkReturn, checkOnlyMachine, checkSsh]) {
	await check().catch(error => ok(false, `${check.name} ends`, error.message));
}
is(errors, [], 'the page has reported no error');
await browser.close();
finish();
