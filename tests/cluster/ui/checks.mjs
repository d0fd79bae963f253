// The checks of the page, as TAP. They follow one cluster from empty to broken.
import { request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { json, launch, manifestFile, must, rows, run, serve, show } from './browser.mjs';
import { INSTANCES, MACHINES, record, replay } from './large.mjs';
import { agrees, finish, inspect, is, like, ok, PLOYZCTL, reader } from './tap.mjs';

const MARKUP = '<img src=x onerror="window.injected=1"><b>&amp;';
// The page loads only the last 200 lines of a log, so the numbered lines begin on request, and end before that.
const TALKER = 'echo "$MARKUP"; i=0; while sleep 1; do [ -e /tmp/talk ] && [ $i -lt 190 ] && i=$((i + 1)) && echo "line $i"; done';
const VIEWS = ['#/', '#/namespaces', '#/deploys', '#/data', '#/logs', '#/schedules', '#/certificates'];
const DETAILS = ['#/namespaces/shop', '#/deploys/shop', '#/data/shop/data', '#/logs/shop/talker'];
const ui = await serve();
const browser = await launch();
const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, permissions: ['clipboard-read', 'clipboard-write'] });
const page = await context.newPage();
const errors = [], requested = new Set();
const { says, text, until } = reader(page);

function shop(version, more = {}) {
	const common = { image: 'shop:1', stop_grace: '200ms' };

	return manifestFile({
		namespace: 'shop',
		services: {
			web: { ...common, replicas: 3, command: ['/bin/testsvc'], ports: { http: { port: 8080 } }, ready: { http: { port: 'http', path: '/health' } },
				env: { PLAIN: `plain-${version}`, NOTE: MARKUP + version, PASSWORD: { secret: 'password' } }, labels: { note: MARKUP + version },
				routes: [{ http: { port: 'http', hosts: ['shop.test'], tls: 'local' } }], ...more },
			db: { ...common, command: ['/bin/testsvc'], mounts: [{ volume: 'data', target: '/data' }] },
			talker: { ...common, env: { MARKUP }, placement: { machines: ['m1'] },
				command: ['/bin/sh', '-c', TALKER] },
		},
		volumes: { data: {} },
	});
}

async function checkGuards() {
	const { host, port, hash } = new URL(ui.url), token = { Authorization: `Bearer ${hash.replace('#token=', '')}` };
	const answer = (path, headers, method) => new Promise((resolve, reject) => request({ host: '127.0.0.1', port, path, headers, method }, response => {
		response.destroy();
		resolve(response);
	}).on('error', reject).end());

	for (const [name, status, ...parts] of [
		['the token', 200, '/stream', token],
		['its own Origin', 200, '/stream', { ...token, Origin: `http://${host}` }],
		['no token', 403, '/stream', {}],
		['a wrong token', 403, '/stream', { Authorization: `Bearer ${'0'.repeat(32)}` }],
		['no token for a topic', 403, '/watch?topic=status', {}],
		['a foreign Host', 403, '/stream', { ...token, Host: `rebound.test:${port}` }],
		['a foreign Host for a file', 403, '/', { Host: 'rebound.test' }],
		['a foreign Origin', 403, '/stream', { ...token, Origin: 'http://other.test' }],
		['the Origin of another port', 403, '/stream', { ...token, Origin: 'http://127.0.0.1:1' }],
		['POST', 405, '/stream', token, 'POST'],
	]) is((await answer(...parts)).statusCode, status, `a request with ${name} gets ${status}`);
	const { headers } = await answer('/', {});
	like(headers['content-security-policy'], /default-src 'none'.*frame-ancestors 'none'/, 'the page has a strict policy');
	is(Object.keys(headers).filter(name => /^access-control|^set-cookie/.test(name)), [], 'it has no CORS header and no cookie');

	const stranger = await (await browser.newContext()).newPage();
	await stranger.goto(`http://${host}/`);
	like(await stranger.locator('main:has-text("No access")').textContent(), /lacks the token/, 'a browser without the token is told so');
	await stranger.context().close();
}

async function checkEmpty() {
	await page.goto(ui.url);
	await until('h1:has-text("No problems")');
	is(new URL(page.url()).hash, '#/', 'the token leaves the address');
	for (const hash of VIEWS) await inspect(page, 'empty', hash);
	for (const hash of ['#/namespaces/nosuch', '#/nosuch', '#/logs/%3Cb%3E']) {
		await show(page, hash);
		like(await text(), /no such namespace|No view has this address/, `${hash} is explained`);
	}
}

async function populate() {
	await must(['secret', 'set', 'shop/password'], 'sesame-value');
	await must(['deploy', '-f', shop(1), '--why', 'first release']);
	const [{ volumes }] = await json('ns', 'show', 'shop');
	const target = (await json('machine', 'ls')).find(machine => machine.name !== 'm1' && machine.id !== volumes[0].machine).name;

	await must(['migrate', 'shop/db', '--to', target, '--yes', '--why', 'a larger disk']);
	await must(['volume', 'snapshot', 'shop', '--name', 'before']);
	await must(['branch', 'shop', 'pr-1', '--replicas', '1', '--yes']);
	await must(['schedule', 'add', 'standby', '--cron', '0 3 * * *', '--', 'volume', 'standby', 'shop', '--on', 'm1']);
	await must(['schedule', 'run', 'standby']);
	await must(['region', 'set', 'us', 'compute']);
	await must(['machine', 'label', 'm3', '--region', 'us']);
	return target;
}

async function checkDeploy() {
	await show(page, '#/deploys/shop');
	const slow = { command: ['/bin/sh', '-c', 'sleep 4; exec /bin/testsvc'] };
	const deploying = must(['deploy', '-f', shop(2, slow), '--why', MARKUP]);

	await says('a running deploy shows its phase', '.timeline li', /^starting.*running$/m);
	await says('and the state of each slot', '.timeline li', /^web\/0 on m\d.*starting$/m);
	await until('section[data-key="History"] tr:first-child:has-text("cleaning"), section[data-key="History"] tr:first-child:has-text("committed")');
	await deploying;

	await show(page, '#/namespaces');
	const [{ revision }] = await json('ns', 'show', 'pr-1');
	const appeared = until(`tr[data-key="pr-1"] a:text-is("${revision + 1}")`).then(() => Date.now());
	await must(['restart', 'pr-1/talker']);
	const delay = await appeared - Date.parse((await json('ns', 'show', 'pr-1'))[0].at);
	console.log(`# figure commit_ms=${delay}`);
}

async function checkViews() {
	const machines = await json('machine', 'ls'), nameOf = id => machines.find(machine => machine.id === id).name;
	const instances = await json('ps');

	await show(page, '#/');
	await agrees('cluster: the verdict is that of status', async () => [await text('h1'), (await json('status'))[0].problems.length ? 'problems' : 'No problems']);
	await agrees('cluster: each machine has the instances of ps', async () => [
		(await page.locator('.machine').evaluateAll(list => list.flatMap(tile => [...tile.querySelectorAll('.marks .mark')].map(mark => `${tile.dataset.machine} ${mark.title}`)))).sort(),
		instances.map(({ machine, namespace, service, slot, state }) => `${nameOf(machine)} ${namespace}/${service}/${slot}: ${state}`).sort(),
	]);
	is(await page.locator('.region:has(h3:has-text("Region us")) h4').allTextContents(), ['m3'], 'cluster: machines are in their regions');
	is(await page.locator('.machine:has(.tag:text-is("store")) h4').allTextContents(), machines.filter(machine => machine.seat).map(machine => machine.name), 'cluster: the stores are marked');

	await show(page, '#/namespaces/shop');
	const [head] = await json('ns', 'show', 'shop');
	is(await page.locator('.diagram .name').allTextContents(), [...head.routes.map(route => route.key), ...head.services.map(service => service.name), 'data'], 'namespace: the diagram has what ns show has');
	is(await page.locator('.diagram path').count(), 2, 'namespace: it links the route and the volume to their services');
	await page.setViewportSize({ width: 360, height: 800 });
	await agrees('namespace: on a phone, the whole diagram is visible', async () => [await page.locator('.scrolls').evaluate(box => box.scrollWidth - box.clientWidth), 0]);
	await page.setViewportSize({ width: 1280, height: 800 });
	await agrees('namespace: the replicas are those of ns show', async () => [(await rows(page, 'Replicas')).map(row => row.slice(0, 3)),
		head.services.flatMap(({ name, slots }) => slots.map(({ slot, machine }) => [`${name}/${slot} logs`, 'ready', nameOf(machine)]))]);
	await says('namespace: a replica has the reason for its machine', 'tr[data-key="web/0"]', /best of 3 eligible machines/);
	await says('namespace: a moved replica has the reason for its move', 'tr[data-key="db/0"]', /migrat|moved/);
	const isAccounted = JSON.stringify(await json('top', 'shop')).match(/"service":"web"[^}]*"memory_bytes"/);
	await says('namespace: the plots have values if top has them', '.plots [data-key="web"]', isAccounted ? /CPU[\d.]+ %.*Memory[\d.]+ [KM]iB/ : /Memoryno value/);

	await show(page, '#/deploys/shop');
	const all = (await json('deploy', 'ls', 'shop')).reverse();
	const deploys = [...all.filter(({ changed }) => changed), ...all.filter(({ changed }) => !changed)];
	is((await rows(page, 'History')).map(row => [row[0], row[3], row[5]]), deploys.map(({ deploy, verb, why }) => [deploy, verb, why ?? '']), 'deploys: the history is that of deploy ls, with the commits first');
	is(await page.locator('.timeline li > :first-child').allTextContents(),
		[...deploys[0].phases.slice(0, -1).map(({ phase }) => phase), ...deploys[0].starts.map(({ service, slot, machine }) => `${service}/${slot} on ${nameOf(machine)}`)],
		'deploys: the timeline has the phases and slots of the record');
	const differences = await json('diff', 'shop', '2', '3');
	is((await rows(page, 'Difference')).map(row => row[1]), differences.map(({ field }) => field), 'deploys: the difference has the keys of diff');
	ok(!(await page.content()).includes('plain-'), 'deploys: variables are hidden at first');
	await page.getByText('Show variables and files').click();
	await agrees('deploys: on request, they are those of diff', async () => [await rows(page, 'Difference'), differences.map(({ part, field, from, to }) => [part, field, from, to])]);
	ok(!(await page.content()).includes('sesame'), 'deploys: no secret is shown');

	await show(page, '#/data');
	const copies = await json('volume', 'ls');
	is((await rows(page, 'Volumes')).map(row => row.slice(0, 2)), copies.filter(copy => copy.state === 'live').map(copy => [`${copy.namespace}/${copy.volume}`, nameOf(copy.machine)]), 'data: the volumes are those of volume ls');
	like(await text('tr[data-key^="shop/data"]'), /1, newest .*on m1, .*the last \d+ \w+ of writes/, 'data: a standby limits the loss');
	like(await text('tr[data-key^="pr-1/data"]'), /all its data/, 'data: without one, everything is lost');
	like(await text('.tree > [data-key="shop"] > ul > li'), /^pr-1 from revision 2 with a copy of the data/, 'data: the branch is below its source');
	await page.getByRole('button', { name: 'volume standby pr-1/data' }).press('Enter');
	await agrees('a command is copied with the keyboard, and names its cluster', async () => [await page.evaluate(() => navigator.clipboard.readText()), `${PLOYZCTL} volume standby pr-1/data`]);
	await show(page, '#/data/shop/data');
	const [{ moves, copies: own }] = await json('volume', 'show', 'shop/data');
	is((await rows(page, 'Moves')).map(([move, outcome]) => [move.replace(/ \(generation \d+\)/g, ''), outcome]), moves.map(move => [`move from ${nameOf(move.from)} to ${nameOf(move.to)}`, move.outcome]), 'data: the moves are those of volume show');
	is((await rows(page, 'Copies')).map(row => row[1]), own.map(copy => nameOf(copy.machine)), 'data: so are the copies');

	await must(['exec', 'shop/talker', '--', '/bin/sh', '-c', ': >/tmp/talk']);
	await show(page, '#/logs/shop/talker');
	const printed = (await json('logs', 'shop/talker')).map(line => line.message);
	await agrees('logs: the lines are those of logs', async () => [(await page.locator('.message').allTextContents()).slice(0, printed.length), printed]);
	is(await page.locator('.written').first().getAttribute('title'), (await json('logs', 'shop/talker'))[0].written, 'logs: a line has its time');
	await says('logs: new lines arrive', '.message', new RegExp(`^line ${printed.length + 2}$`, 'm'));
	await page.getByLabel('Filter').pressSequentially('ONERROR');
	is(await page.locator('.message').allTextContents(), [MARKUP], 'logs: the filter selects lines, and markup stays text');
	await page.reload();
	await agrees('logs: the address has the view and the filter', async () => [await page.locator('.message').allTextContents(), [MARKUP]]);

	const times = selector => page.locator(`${selector} time`).evaluateAll(list => list.map(time => Date.parse(time.dateTime) / 1000));
	await show(page, '#/schedules');
	const [schedule] = await json('schedule', 'ls');
	is(await times('tr[data-key="standby"]:has-text("succeeded")'), [schedule.runs[0].due_s, schedule.next_s], 'schedules: the last and next run are those of schedule ls');
	await show(page, '#/certificates');
	const [certificate] = await json('cert', 'ls');
	is(await times('tr[data-key="shop.test"]:has-text("valid")'), [certificate.certificate.not_after_s, certificate.renew_s], 'certificates: the expiry is that of cert ls');
}

async function checkClock() {
	const late = await context.newPage();
	const age = async target => Number(/the last (\d+) s of writes/.exec(await target.locator('tr[data-key^="shop/data"]').textContent())?.[1]);

	await must(['volume', 'standby', 'shop', '--on', 'm1']);
	await late.addInitScript(() => {
		const real = Date.now;

		Date.now = () => real() - 3600 * 1000;
	});
	await late.goto(ui.url);
	await Promise.all([show(late, '#/data'), show(page, '#/data')]);
	await agrees('a browser whose clock is an hour behind shows the same age', async () => [Math.abs(await age(late) - await age(page)) <= 2, true]);
	await late.close();
}

async function checkDeletedStandby() {
	const standby = (await json('volume', 'ls', 'shop')).find(copy => copy.state === 'standby');
	const { code, err } = await run('docker', ['volume', 'rm', standby.copy.engine_name]);

	if (code) throw new Error(err);
	// The copy that the move has left would be the next best one.
	await must(['volume', 'prune', '--yes']);
	await says('a standby whose data was deleted protects nothing', 'tr[data-key^="shop/data"]', /has been deleted from the disk.*all its data/);
	await says('that is a problem', '.overall', /^1 problem$/);
	like((await run('ployzctl', ['status'])).out, /volume shop\/data no longer has a standby/, 'also in status');
	// The earlier states went with that data, which is a problem for an hour unless they are deleted too.
	await must(['volume', 'rm', 'shop/data', 'standby', '--yes']);
	await must(['volume', 'standby', 'shop', '--on', 'm1']);
	await says('a refresh repairs it', 'tr[data-key^="shop/data"]', /the last \d+ s of writes/);
}

// Deploys a script that crashes. Its first run ends only after the commit, because an earlier exit would fail the deploy.
async function deployCrashing(namespace, script) {
	const command = ['/bin/sh', '-c', `echo run >>/tmp/runs; ${script}; [ -e /tmp/committed ] && exit 3
		until [ -e /tmp/committed ]; do sleep 1; done; sleep 2; exit 3`];

	await must(['deploy', '-f', manifestFile({ namespace, services: { app: { image: 'shop:1', command, stop_grace: '200ms', ready: { running: '200ms' } } } })]);
	await must(['exec', `${namespace}/app`, '--', '/bin/sh', '-c', ': >/tmp/committed']);
}

async function checkCrashes() {
	await deployCrashing('crash', 'echo "begins $(wc -l </tmp/runs)"');
	await show(page, '#/logs/crash');
	await agrees('logs: each short run of a crashing container is shown once', async () => [
		(await page.locator('.message').allTextContents()).slice(0, 4), [1, 2, 3, 4].map(number => `begins ${number}`)]);
	await must(['ns', 'rm', 'crash', '--yes']);
}

async function checkTraffic() {
	const routes = [{ http: { port: 'http', hosts: ['a.test', 'b.test'] } }];
	const visit = path => new Promise((resolve, reject) => request({ host: process.env.GATEWAY, path, headers: { Host: 'a.test' } },
		response => response.resume().on('end', resolve)).on('error', reject).end());
	const figures = ({ requests, errors: failed } = {}) => [requests, failed];
	const card = '.plots.routes .card';

	await must(['deploy', '-f', manifestFile({ namespace: 'visited', services: {
		web: { image: 'shop:1', command: ['/bin/testsvc'], stop_grace: '200ms', ports: { http: { port: 8080 } }, routes } } })]);
	await show(page, '#/namespaces/visited');
	await says('routes to one port share their plots', `${card} h3`, /^\S*a\.test\S*, \S*b\.test\S*$/);
	await says('without requests, they have no share of errors', card, /Requests0\.0\/s.*Errorsno value.*Slower than 1 sno value/);
	let slowestMs = 0;
	for (let i = 0; i < 100; i++) {
		const began = performance.now();

		await Promise.all([visit(i % 10 ? '/slow/300' : '/slow/1100'), visit('/append/line/nosuch/file')]);
		slowestMs = Math.max(slowestMs, performance.now() - began);
	}
	// The slowest pair of requests bounds the rate, however busy the computer is.
	await agrees('they show the requests, of which half fail, and the share of slow ones', async () => {
		const shown = await text(card);
		const [, rate, slow] = /Requests([0-7]\.\d)\/s.*Errors[45]\d\.\d %.*Slower than 1 s([\d.]+) %/.exec(shown) ?? [];

		return [Number(rate) >= Math.min(1, 1000 / slowestMs) && Number(slow) > 0 && Number(slow) <= 50 || shown, true];
	});
	await says('the diagram marks the route', '.diagram .bad .detail', /to web: failing/);
	await agrees('top counts these requests', async () => [figures((await json('top', 'visited', '--routes')).find(row => row.kind === 'route')), [200, 100]]);
	is(figures((await json('describe'))[0].routes.find(route => route.namespace === 'visited').observed_traffic), [200, 100], 'so does describe');
	await inspect(page, 'visited', '#/namespaces/visited');
	await must(['ns', 'rm', 'visited', '--yes']);
}

// The process exits three times, and is then ready.
async function checkCrashLoop() {
	await deployCrashing('loop', '[ "$(wc -l </tmp/runs)" -gt 3 ] && exec /bin/testsvc; sleep 4');
	await agrees('an instance is ready after three exits', async () => [(await json('ps', 'loop')).map(row => [row.state, row.recent_exits]), [['ready', 3]]]);
	await show(page, '#/');
	await agrees('cluster: its mark is not green', async () => [await page.locator('.mark[title^="loop/app/0"]').getAttribute('class'), 'mark bad']);
	await show(page, '#/namespaces/loop');
	await says('namespace: it is shown as restarting', 'tr[data-key="app/0"]', /restarting3 exits in a row; the last time, .*3/);
	is(await page.locator('main .good').count(), 0, 'namespace: nothing is green');
	await show(page, '#/deploys/loop');
	await says('deploys: so it is in the timeline', '.timeline li', /^app\/0 on m\d.*restarting$/m);
	await must(['ns', 'rm', 'loop', '--yes']);
}

async function checkKeyboard() {
	await show(page, '#/');
	await page.locator('.brand').focus();
	for (const key of ['Tab', 'Tab', 'Tab', 'Enter']) await page.keyboard.press(key);
	await agrees('the keyboard reaches a view, whose heading gets the focus', async () => [await page.evaluate(() => document.activeElement.outerHTML), '<h1 tabindex="-1">Deploys</h1>']);
	await page.keyboard.press('Tab');
	await sleep(2500);
	is(await page.evaluate(() => document.activeElement.closest('td')?.dataset.label), 'Namespace', 'updates keep the focus');
}

async function checkBroken(victim) {
	await show(page, '#/');
	await must(['dev', 'cut', 'm2', 'm3']);
	await says('a broken link is shown', '[data-machine="m2"] .cut', /No link to m3/);
	await must(['dev', 'heal']);
	await until('h1:has-text("No problems")');
	await run('ployzctl', ['deploy', '-f', shop(3, { command: ['/bin/sh', '-c', 'exit 3'], pre_deploy: { command: ['/bin/sh', '-c', 'true'] } }), '--why', 'a bad build']);
	const slow = manifestFile({ namespace: 'slow', services: { app: { image: 'shop:1', command: ['/bin/testsvc'], ready: { running: '10m' } } } });
	run('ployzctl', ['--machine', victim, 'deploy', '-f', slow]);
	await until('.notice:has-text("of namespace slow")');

	const noticed = until(`[data-machine="${victim}"] .badge:has-text("no answer")`);
	await must(['dev', 'kill', victim]);
	const delay = await noticed;
	console.log(`# figure dead_ms=${delay}`);
	is(await page.locator(`[data-machine="${victim}"] .marks .mark:not(.unknown)`).count(), 0, 'the state of its instances is unknown');
	await agrees('the problems are those of status', async () => [
		await page.locator('.problems .what').count(), (await json('status'))[0].problems.filter(({ cause }) => !cause).length]);
	for (const hash of ['#/', ...DETAILS.slice(0, 2), '#/data']) await inspect(page, 'broken', hash);
	like(await text('.alerts'), new RegExp(`Machine ${victim} does not answer`), 'every view says so');
	await says('the data has the command that continues with the standby', 'main .problems .command', new RegExp(`failover ${victim}`));
	await show(page, '#/deploys/shop');
	await says('a failed deploy has its reason', '.padded .notice', /exit.*3/);
	await says('the command for its output', 'section[data-key="Output"] .command', /^ployzctl .*logs --deploy/);
	await says('and its effects', '.effects', /pre_deploy of service web .* succeeded/);
	ok(!(await text()).includes('rollback'), 'it shows no other difference, and offers no rollback');
	await show(page, '#/deploys/slow');
	await says('a deploy whose machine has died is not shown as running', '.padded .title .badge', /^(unknown|stopped)$/);
}

// Resolves to the bytes that `ployzctl ui` has sent to the bus.
async function sentBytes() {
	const { out } = await run('nsenter', ['-t', `${ui.pid}`, '-n', 'ss', '-tinpHO']);

	return Number(/bytes_sent:(\d+)/.exec(out.split('\n').find(line => line.includes(`pid=${ui.pid},`)))[1]);
}

async function checkIdle() {
	const sentIn = async ms => -await sentBytes() + await sleep(ms).then(sentBytes);

	await show(page, '#/logs/shop');
	const before = await sentBytes();
	await agrees('an open page sends requests', async () => [await sentBytes() - before > 1000, true]);
	await page.goto('about:blank');
	await agrees('a page that nobody has open sends none', async () => [await sentIn(7000) <= 'PING\r\nPONG\r\n'.length * 4, true]);
}

async function checkStale() {
	const second = await serve('--machine', 'm2');
	const other = await context.newPage();

	await other.goto(second.url);
	await other.locator('.machine').first().waitFor();
	await must(['dev', 'pause', 'm1']);
	await agrees('without the store, the page says that it is out of date', async () => [/Out of date. The store does not answer/.test(await other.locator('.alerts').textContent()), true]);
	await other.reload();
	await agrees('a new page then shows the last known state', async () => [await other.locator('tr[data-key="shop"]').count(), 1]);
	await must(['dev', 'resume', 'm1']);
	await agrees('the notice ends when the store is back', async () => [await other.locator('.alerts').textContent(), '']);
	second.kill();
	await agrees('the page says when ployzctl has ended', async () => [/no connection to ployzctl/.test(await other.locator('.alerts').textContent()), true]);
	ok(await other.locator('h1').textContent() !== 'No problems', 'it does not claim that there are no problems');
	await inspect(other, 'stale', '#/');
	is(second.exitCode, 0, 'ployzctl ui ends with 0 on SIGTERM');
	await other.close();
}

async function checkLarge(events) {
	const { page: large, ms } = await replay(context, ui.url, events);

	console.log(`# figure draw_ms=${ms}`);
	is([await large.locator('.machine').count(), await large.locator('.machine .mark.good').count()], [MACHINES, INSTANCES], 'a large cluster is drawn whole');
	if (process.env.SHOTS) await large.screenshot({ path: `${process.env.SHOTS}/large.png` });
	await large.evaluate(() => { location.hash = '#/namespaces/app-1'; });
	await agrees('the plots add up the counters of the replicas', async () => [
		await large.locator('.plots [data-key="part-0"] figcaption').allTextContents(), ['CPU50.0 %', 'Memory30 MiB']]);
	await large.close();
}

page.on('pageerror', error => errors.push(error.message));
page.on('console', message => message.type() === 'error' && errors.push(message.text()));
page.on('request', sent => requested.add(new URL(sent.url()).origin));
await checkGuards();
await checkEmpty();
const victim = await populate();
await checkDeploy();
await checkViews();
await checkClock();
await checkDeletedStandby();
await checkCrashes();
await checkTraffic();
await checkCrashLoop();
await checkKeyboard();
for (const hash of [...VIEWS, ...DETAILS]) {
	await inspect(page, 'healthy', hash);
	is(await page.evaluate(() => [globalThis.injected ?? null, document.querySelectorAll('main img, main b:not(.plot b)').length]), [null, 0], `${hash}: markup has stayed text`);
}
console.log(`# figure views=${VIEWS.length}`);
const recorded = await record(ui.url);
await checkIdle();
await checkLarge(recorded);
await checkStale();
await page.goto(ui.url);
await checkBroken(victim);
is(errors, [], 'the page has reported no error');
is([...requested], [new URL(ui.url).origin], 'it has loaded nothing from elsewhere');
await browser.close();
finish();
