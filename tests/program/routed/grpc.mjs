// Both ends of gRPC calls that stay open.
//
//   node grpc.mjs serve ADDRESS PORT   prints the path of each call, and answers only /watch
//   node grpc.mjs call GATEWAY PATH    keeps sending only for /upload
import { connect, createServer } from 'node:http2';

const [role, address, argument] = process.argv.slice(2);
const GRPC = { 'content-type': 'application/grpc' }, MESSAGE = Buffer.alloc(5);

if (role === 'serve') {
	createServer().listen(argument, address).on('stream', (stream, headers) => {
		if (headers[':path'] === '/watch') {
			stream.respond(GRPC);
			stream.write(MESSAGE);
		}
		console.log(headers[':path']);
	});
} else {
	const stream = connect(`http://${address}`).request({ ...GRPC, ':method': 'POST', ':authority': 'rpc.test', ':path': argument });

	stream.write(MESSAGE);
	if (argument !== '/upload') stream.end();
}
