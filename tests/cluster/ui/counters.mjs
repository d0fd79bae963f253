// The checks of the plots with the counters of a real container, and of the link of its site, as TAP.
import { json, launch, must, run, serve, show } from './browser.mjs';
import { agrees, finish, is, reader } from './tap.mjs';

const PLOTS = '.plots [data-key="web"]';
const browser = await launch();
const page = await browser.newPage();
const { says, text } = reader(page);

await page.goto((await serve()).url);
await show(page, '#/namespaces/shop');
const busy = run('ployzctl', ['exec', 'shop/web', '--', '/bin/sh', '-c', 'until [ -e /tmp/enough ]; do :; done']);
await says('the plots show the work of a busy replica', PLOTS, /CPU[1-9]\d+\.\d %/);
await must(['exec', 'shop/web', '--', '/bin/sh', '-c', ': >/tmp/enough']);
await busy;
await says('and its end', PLOTS, /CPU\d\.\d %/);
await agrees('they have the memory that top has', async () => {
	const { memory_bytes: bytes } = (await json('top', 'shop')).find(row => row.service === 'web');

	return [await text(`${PLOTS} .plot:last-child b`), bytes ? await page.evaluate(async count => (await import('/format.js')).bytes(count), bytes) : 'no value'];
});
const link = await page.locator('.diagram').getByRole('link').getAttribute('href');
is((await page.goto(`${link}health`)).status(), 200, "the link of a site has the gateway's port");
await browser.close();
finish();
