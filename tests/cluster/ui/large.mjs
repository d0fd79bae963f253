// Replays a recorded stream as that of 200 machines with 5,000 instances, and measures the first drawing.
import { once } from 'node:events';
import { createServer } from 'node:http';

export const MACHINES = 200, INSTANCES = 5000;
const NAMESPACES = 100, SERVICES = 5;

// Resolves to the events of a page's stream, up to the first result of the topic `status`.
export async function record(url) {
	const { origin, hash } = new URL(url);
	const headers = { Authorization: `Bearer ${hash.replace('#token=', '')}` };
	const events = [];
	let rest = '';

	for await (const text of (await fetch(`${origin}/stream`, { headers })).body.pipeThrough(new TextDecoderStream())) {
		const lines = (rest + text).split('\n');

		rest = lines.pop();
		for (const event of lines.map(line => JSON.parse(line))) {
			events.push(event);
			if (event.type === 'hello') await fetch(`${origin}/watch?page=${event.page}&topic=status`, { headers });
		}
		if (events.some(event => event.key === 'status') && events.filter(event => event.state === 'live').length === 2) return events;
	}
	throw new Error('the stream has ended');
}

const range = count => [...Array(count).keys()];
const idOf = number => `m${String(number).padStart(11, '0')}`;

// Each new entry is a copy of a recorded one, with other names.
function enlarge(events) {
	const first = schema => events.find(event => event.schema === schema && (schema === 'member' || event.value.namespace === 'shop'));
	const copy = (event, subject, fields) => ({ ...event, subject, value: { ...event.value, ...fields } });
	const member = first('member'), head = first('head'), facts = first('instances'), status = events.find(event => event.key === 'status');
	const [service] = head.value.services, [instance] = facts.value.instances;
	const entries = range(MACHINES).map(n => copy(member, idOf(n), { id: idOf(n), name: `node-${n + 1}`, region: ['eu', 'us', 'asia'][n % 3], seat: n < 5 }));
	let placed = 0;

	for (const namespace of range(NAMESPACES).map(n => `app-${n + 1}`)) {
		const services = range(SERVICES).map(s => ({ ...service, name: `part-${s}`, slots: range(INSTANCES / NAMESPACES / SERVICES).map(slot => {
			const machine = idOf(placed++ % MACHINES), id = `${namespace}.part-${s}.${slot}.${instance.deploy}`;

			entries.push(copy(facts, `${machine}.${namespace}`, { machine, namespace, instances: [{ ...instance, id, namespace, state: 'ready' }] }));
			return { ...service.slots[0], slot, machine, instance: id };
		}) }));

		entries.push(copy(head, namespace, { namespace, services, volumes: undefined }));
	}
	const machines = Object.fromEntries(range(MACHINES).map(n => [idOf(n), status.value.machines[member.value.id]]));
	return [
		...events.filter(event => event.type === 'hello' || event.state === 'loading'),
		...entries,
		{ ...status, value: { ...status.value, machines, store: undefined } },
		...events.filter(event => event.state === 'live'),
	];
}

// Two replicas use a quarter of a core and 15 MiB each.
function usageAt(second) {
	const usage = { at_ms: second * 1000, cpu_usec: second * 250000, memory_bytes: 15 << 20 };
	const instances = range(2).map(slot => ({ instance: `app-1.part-0.${slot}`, namespace: 'app-1', service: 'part-0', usage }));

	return { type: 'topic', key: 'usage/app-1', value: [{ instances }] };
}

// Resolves to the page, and to the time from the arrival of the last byte to the frame after the drawing.
export async function replay(context, url, events) {
	const text = enlarge(events).map(event => `${JSON.stringify(event)}\n`).join('');
	const server = createServer(async (request, response) => {
		if (request.url === '/stream') {
			let second = 0;
			const beat = setInterval(() => response.write(`${JSON.stringify(usageAt(++second))}\n`), 1000);

			response.on('close', () => clearInterval(beat)).write(text);
		} else if (request.url.startsWith('/watch')) {
			response.end();
		} else {
			const asset = await fetch(new URL(request.url, url));

			response.writeHead(asset.status, [...asset.headers]).end(await asset.text());
		}
	});
	const page = await context.newPage();

	await once(server.listen(0, '127.0.0.1').unref(), 'listening');
	await page.addInitScript(count => {
		const original = fetch;
		let arrivedMs = 0;

		// The time counts from the first byte, so it includes the transfer and the parsing.
		globalThis.fetch = (...args) => original(...args).finally(() => { arrivedMs ||= performance.now(); });
		globalThis.drawn = new Promise(resolve => new MutationObserver(() => {
			if (document.querySelectorAll('.machine .marks .mark').length >= count) {
				requestAnimationFrame(() => setTimeout(() => resolve(performance.now() - arrivedMs)));
			}
		}).observe(document, { childList: true, subtree: true }));
	}, INSTANCES);
	await page.goto(`http://127.0.0.1:${server.address().port}/#token=recorded`);
	return { page, ms: Math.round(await page.evaluate(() => globalThis.drawn)) };
}
