// Makes one request with the official TypeScript SDK, and prints the result as the Inspector does.
//
//   sdk.mjs SERVER [TOOL ARGUMENTS]   without a tool, it lists them; NODE_PATH has the packages
import { createRequire } from 'node:module';
import { argv, stdout } from 'node:process';

const require = createRequire(import.meta.url);
const { Client } = require('@modelcontextprotocol/client');
const { StdioClientTransport } = require('@modelcontextprotocol/client/stdio');

const [command, name, text] = argv.slice(2);
const client = new Client({ name: 'ployz-tests', version: '1' }, { versionNegotiation: { mode: 'auto' } });

await client.connect(new StdioClientTransport({ command }));
try {
	const result = name ? await client.callTool({ name, arguments: JSON.parse(text) }) : await client.listTools();

	stdout.write(`${JSON.stringify(result)}\n`);
} finally {
	await client.close();
}
