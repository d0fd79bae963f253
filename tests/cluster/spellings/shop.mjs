// An Express application with a page at and below /admin. Usage: node shop.mjs ADDRESS PORT
import { createRequire } from 'node:module';

const app = createRequire(import.meta.url)('express')();

app.use('/admin', (_, response) => response.send('customers'));
app.use((_, response) => response.send('open'));
app.listen(process.argv[3], process.argv[2]);
