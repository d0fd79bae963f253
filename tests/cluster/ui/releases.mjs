// The checks of failed releases, the history, logs, jobs and sites, as TAP.
import { json, launch, manifestFile, must, rows, run, serve, show } from './browser.mjs';
import { agrees, finish, inspect, is, like, ok, PLOYZCTL, reader } from './tap.mjs';

const COMMON = { image: 'shop:1', stop_grace: '200ms' };
const SITE = { ...COMMON, command: ['/bin/testsvc'], ports: { http: { port: 8080 } }, ready: { http: { port: 'http', path: '/health' }, interval: '200ms' } };
const SLOW_MS = 90000;
const LONG_HOST = `${'w'.repeat(60)}.example.test`;
const numbered = (count, prefix) => Array.from({ length: count }, (_, i) => `${prefix} ${i + 1}`);
const printing = (count, line) => `i=0; while [ $i -lt ${count} ]; do i=$((i + 1)); ${line}; done`;
const FAILING = { command: ['/bin/sh', '-c', `${printing(14, 'echo "cause $i"')}; exit 3`] };
const ui = await serve();
const browser = await launch();
const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
const page = await context.newPage();
const { says, text, until } = reader(page);
const errors = [];
const hash = () => new URL(page.url()).hash;
const messages = () => page.locator('.message').allTextContents();
const lastDeploy = async namespace => (await json('deploy', 'ls', namespace)).at(-1);

function shop(version, more = {}) {
	const routes = [
		{ http: { port: 'http', hosts: ['shop.localhost'] } },
		{ http: { port: 'http', hosts: ['old.test'], redirect: 'http://shop.localhost' } },
		{ http: { port: 'http', hosts: [LONG_HOST] } },
	];

	return manifestFile({ namespace: 'shop', volumes: { data: {} }, services: {
		web: { ...SITE, env: { VERSION: `plain-${version}` }, stop_grace: `${200 + version}ms`, routes, placement: { machines: ['m1'] }, ...more },
		db: { ...COMMON, command: ['/bin/testsvc'], ready: { running: '200ms' }, mounts: [{ volume: 'data', target: '/data' }], placement: { machines: ['m1'] } },
	} });
}

async function checkFailedRelease() {
	for (const version of [1, 2]) await must(['deploy', '-f', shop(version)]);
	await run('ployzctl', ['deploy', '-f', shop(3, FAILING)]);
	const { deploy } = await lastDeploy('shop');
	const mark = `a.failed[href="#/deploys/shop/${deploy}"]`;

	// Neither of these is a release.
	await must(['volume', 'snapshot', 'shop', '--name', 'after']);
	await must(['restart', 'shop/db']);
	for (const overview of ['#/', '#/namespaces', '#/deploys']) {
		await show(page, overview);
		await says(`${overview} marks the namespace`, `tr[data-key="shop"] ${mark}`, /^last deploy failed$/);
	}
	// The page may still show what it found during the restart.
	await agrees('it is no problem of doctor', async () => [[await text('.overall'), (await run('ployzctl', ['doctor'])).code], ['No problems', 0]]);
	is((await json('describe'))[0].failures.map(failure => [failure.deploy, failure.superseded]), [[deploy, undefined]], 'describe names it too');
	await page.locator(mark).click();
	await agrees('the deploy has its whole output', async () => [await messages(), numbered(14, 'cause')]);
	const differences = await json('diff', 'shop', deploy);
	is(differences.map(({ field }) => field).sort(), ['command', 'env.VERSION', 'stop_grace'], 'diff shows what it would have changed');
	await agrees('so does the page', async () => [await rows(page, 'Difference'), differences.map(({ part, field, from, to }) => [part, field, from, to])]);
	is([await text('[data-key="Difference"] th:nth-child(3)'), await text('[data-key="Difference"] .command')], ['Revision 2', `${PLOYZCTL} diff shop ${deploy}`], 'against the revision of that time');
	ok(!(await page.content()).includes('plain-'), 'its record has no value of a variable');
	ok(!(await text()).includes('rollback'), 'no rollback is offered');
	await inspect(page, 'failed', `#/deploys/shop/${deploy}`);
	await inspect(page, 'failed', '#/');
	await must(['deploy', '-f', shop(2)]);
	await agrees('a later deploy ends the mark, even if it changes nothing', async () => [await page.locator('.failed, .notice').count(), 0]);
}

async function checkFailedFirst() {
	await run('ployzctl', ['deploy', '-f', manifestFile({ namespace: 'first', services: { app: { ...SITE, ...FAILING } } })]);
	await until('tr[data-key="first"] .failed');
	for (const view of ['#/namespaces/first', '#/logs/first']) {
		await show(page, view);
		await page.getByRole('link', { name: 'Show its output' }).click();
		await agrees(`${view} leads to the output of a failed first deploy`, async () => [await messages(), numbered(14, 'cause')]);
	}
	await must(['ns', 'rm', 'first', '--yes']);
	await show(page, '#/');
	await agrees('ns rm ends its mark', async () => [await page.locator('tr[data-key="first"]').count(), 0]);
}

async function checkHistory() {
	await must(['schedule', 'add', 'copy', '--cron', '0 3 * * *', '--', 'volume', 'snapshot', 'shop']);
	await must(['--machine', 'm2', 'schedule', 'run', 'copy']);
	await must(['deploy', 'sweep', 'shop']);
	const [head] = await json('ns', 'show', 'shop'), records = await json('deploy', 'ls', 'shop');
	const routine = records.filter(({ phase, changed }) => phase === 'done' && !changed);

	await show(page, '#/namespaces/shop');
	await page.getByRole('link', { name: `Revision ${head.revision}` }).click();
	await says('a revision opens the deploy that has committed it', 'h2', new RegExp(`^Deploy ${head.deploy}$`, 'm'));
	await show(page, '#/deploys/shop');
	await says('so does the history, despite later routine operations', 'h2', new RegExp(`^Deploy ${head.deploy}$`, 'm'));
	is([await page.locator('[data-key="History"] tbody tr:visible').count(), await text('.routine summary')],
		[records.length - routine.length, `${routine.length} routine operations without a commit`], 'those are folded away');
	like(await text('.routine'), /schedule copy of \S+ \(run by m2\)/, 'a scheduled run names its machine');

	await page.getByText('Show variables and files').click();
	await page.getByLabel('From').focus();
	await page.keyboard.press('ArrowDown');
	await agrees('another revision keeps the shown values', async () => [(await rows(page, 'Difference')).find(row => row[1] === 'env.VERSION')?.slice(2), ['plain-1', 'plain-2']]);
	await show(page, '#/schedules');
	await says('so does its row', 'tr[data-key="copy"]', /succeeded.* ago on m\d/);
}

// Each replica prints 250 lines in colour, which name replica w/1.
async function checkLogs() {
	const command = ['/bin/sh', '-c', `${printing(250, String.raw`printf '\033[1;31mw/1 is my peer\033[0m %s\n' $i`)}; exec /bin/testsvc >/dev/null 2>&1`];

	await must(['deploy', '-f', manifestFile({ namespace: 'many', services: { w: { ...COMMON, replicas: 12, command, ready: { running: '200ms' } } } })]);
	await show(page, '#/logs/many/w');
	await says('the page says that it has dropped lines', '.notice', /Older lines were dropped.*logs many\/w$/);
	for (const slot of [3, 1]) {
		await show(page, '#/namespaces/many');
		await page.locator(`tr[data-key="w/${slot}"]`).getByRole('link', { name: 'logs' }).click();
		await agrees(`w/${slot} has all its own lines, no others, and no colour codes`, async () => [
			[await messages(), [...new Set(await page.locator('.source').allTextContents())], await page.locator('.notice').count()],
			[numbered(250, 'w/1 is my peer'), [`w/${slot}`], 0]]);
	}
	await page.getByLabel('Filter').fill('peer 250');
	await page.getByLabel('Replica').selectOption('w/10');
	await agrees('the filter searches the chosen replica', async () => [[await messages(), await text('.source')], [['w/1 is my peer 250'], 'w/10']]);
	await inspect(page, 'replica', hash());
	await page.getByLabel('Service').selectOption('all');
	await agrees('another service keeps the filter', async () => [hash(), '#/logs/many?filter=peer+250']);
	await page.getByLabel('Namespace').focus();
	await page.keyboard.press('ArrowDown');
	await says('an arrow key chooses the next namespace', '.heading .command', /logs shop$/);
	is(await page.evaluate(() => document.activeElement.closest('label')?.dataset.key), 'Namespace', 'and leaves the focus in the list');
}

async function checkBack() {
	await show(page, '#/namespaces/many');
	const link = page.locator('tr[data-key="w/11"]').getByRole('link', { name: 'logs' });

	await link.evaluate(element => element.scrollIntoView({ block: 'center' }));
	const position = await page.evaluate(() => scrollY);
	await link.click();
	await until('h1:text-is("Logs")');
	is([position > 200, await page.evaluate(() => scrollY)], [true, 0], 'a link begins at the top');
	await page.goBack();
	await agrees('Back returns to the position', async () => [await page.evaluate(() => document.querySelector('[data-loading]') ?? scrollY), position]);
}

async function checkSites() {
	await show(page, '#/namespaces/shop');
	const opened = context.waitForEvent('page');

	await page.locator('.diagram').getByRole('link', { name: 'shop.localhost' }).click();
	const site = await opened;
	is((await site.goto(new URL('health', site.url()).href)).status(), 200, 'the link of a site works in a development cluster');
	await site.close();
	const [program, ...words] = (await text('[data-key="Structure"] .command')).split(' ');
	like((await run(program, ['--noproxy', '*', '-i', ...words])).out, /^HTTP\/1.1 30\d.*location: http:\/\/shop.localhost/s, 'a host without an address has a command that works');
	is([await text('[data-key="route old.test/"] .detail'), await page.locator('.diagram path').count()], ['http redirects to http://shop.localhost', 3], 'a redirect leads to no service');
	is(await page.locator(`[data-key="route ${LONG_HOST}/"]`).evaluate(box => {
		const edge = box.querySelector('.box').getBoundingClientRect(), name = box.querySelector('.name').getBoundingClientRect();
		const hit = x => document.elementFromPoint(x, name.top + name.height / 2).closest('.name') !== null;

		return [hit(edge.right - 40), hit(edge.right + 4)];
	}), [true, false], 'a long host stays in its box');
}

async function checkJob() {
	const job = { ...COMMON, command: ['/bin/sh', '-c', 'exit 3'], schedule: { cron: '0 3 * * *' } };

	await must(['deploy', '-f', manifestFile({ namespace: 'jobs', services: { report: job } })]);
	await show(page, '#/namespaces/jobs');
	await says('a job without a run is ready', '.heading .badge.good', /^1 of 1 ready$/);
	await run('ployzctl', ['schedule', 'run', 'jobs/report']);
	await says('one whose last run has failed is not', '.heading .badge.bad', /^0 of 1 ready$/);
	await says('it has the reason', 'tr[data-key="report/0"]', /last run failed.*3/);
	is(await page.locator('main .good').count(), 0, 'nothing is green');
	await must(['ns', 'rm', 'jobs', '--yes']);
}

// The address of the CA is on the machines' loopback, where nothing listens.
async function checkCertificate() {
	const routes = [{ http: { port: 'http', hosts: ['secure.test'], tls: 'auto' } }];

	await must(['acme', 'set', '--email', 'ops@shop.test', '--directory', 'https://127.0.0.1:1/directory']);
	await run('ployzctl', ['deploy', '-f', manifestFile({ namespace: 'secure', services: { web: { ...SITE, routes } } })]);
	await show(page, '#/certificates');
	await says('a failed certificate is marked', 'tr[data-key="secure.test"] .badge.bad', /^failed$/, 90000);
	await agrees('with the reason of cert ls', async () => [await text('tr[data-key="secure.test"] .badge + div'),
		(await json('cert', 'ls'))[0].problem.replace(/\b[a-z][a-z2-7]{11}\b/g, word => names.get(word) ?? word)]);
	await inspect(page, 'certificate', '#/certificates');
}

// Resolves to a page that uses a new read-only key.
async function openAs(name, ...options) {
	const file = `${process.env.WORK}/${name}.conf`, opened = await context.newPage();

	await must(['operator', 'add', name, '--read-only', '--file', file, ...options]);
	await opened.goto((await serve('--context', file)).url);
	await reader(opened).says(`the read-only key ${name} gets the page`, 'footer', new RegExp(`as operator ${name}`));
	return opened;
}

async function checkReadOnlyKeys() {
	const { deploy } = (await json('deploy', 'ls', 'shop')).find(({ phase }) => phase === 'failed');
	const viewer = await openAs('viewer');

	for (const view of ['#/', '#/namespaces/shop', '#/data', '#/data/shop/data', '#/schedules', '#/certificates', `#/deploys/shop/${deploy}`]) {
		await show(viewer, view);
		is(await viewer.locator('.notice.warn').allTextContents(), [], `${view} lacks nothing with that key`);
	}
	await reader(viewer).says('it has the output of a failed deploy', '.message', /^cause 14$/m);
	await viewer.close();

	const stranger = await openAs('stranger', '--namespaces', 'many'), { says: tells } = reader(stranger);
	await show(stranger, `#/deploys/shop/${deploy}`);
	await tells('a key of another namespace is told why it gets no output', '[data-key="Output"] .notice', /stranger/);
	ok(!/plain-|cause \d/.test(await stranger.content()), 'it sees no line and no value');
	await show(stranger, '#/deploys/shop?values');
	await tells('nor the values of a revision', '[data-key="Difference"] .notice', /stranger/);
	await stranger.close();
}

// The only store is on m1.
async function checkStoreOutage() {
	await run('ployzctl', ['deploy', '-f', manifestFile({ namespace: 'first', services: { app: { ...SITE, ...FAILING } } })]);
	await show(page, '#/');
	await until('tr[data-key="first"] .failed');
	await must(['dev', 'kill', 'm1']);
	await says('the page says that the store is down', '.alerts', /The store does not answer/, SLOW_MS);
	is(await page.locator('tr[data-key="first"] .failed').count(), 1, 'a failed release stays marked');
}

const names = new Map((await json('machine', 'ls')).map(({ id, name }) => [id, name]));

page.on('pageerror', error => errors.push(error.message));
await page.goto(ui.url);
for (const check of [checkFailedRelease, checkFailedFirst, checkHistory, checkSites, checkLogs, checkBack, checkJob, checkCertificate, checkReadOnlyKeys]) {
	await check().catch(error => ok(false, `${check.name} ends`, error.message));
}
is([errors, ui.errors], [[], []], 'neither the page nor ployzctl has reported an error');
await checkStoreOutage();
await browser.close();
finish();
