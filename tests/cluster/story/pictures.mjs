// Saves pictures of the page while two sites are down, and prints what the story checks: one line for each fact.
import { launch, serve, show } from '../ui/browser.mjs';

const browser = await launch();
const page = await browser.newPage({ viewport: { width: 1200, height: 900 } });

await page.goto((await serve()).url);
await show(page, '#/');
await page.locator('.problems > li').first().waitFor();
await page.locator('tbody a[target]').first().waitFor();
await page.screenshot({ path: `${process.argv[2]}/cluster.png`, fullPage: true });
console.log('harms', ...await page.locator('.problems > li').evaluateAll(items => items.map(item => item.className)));
console.log('links', ...await page.locator('tbody a[target]').evaluateAll(links => links.map(link => link.href)));
await show(page, '#/namespaces/board');
await page.screenshot({ path: `${process.argv[2]}/board.png`, fullPage: true });
console.log('badge', await page.locator('.heading .badge.bad').textContent());
await browser.close();
process.exit(0);
