"""A service that answers with the Authorization and Cookie headers that it has received, joined by `|`.

    echo-headers.py PORT

It sets a cookie of its own and permits caching. /away redirects, and an upgrade gets status 101 with the same text in
the header X-Got.
"""
import http.server
import sys

ACCEPT = 's3pPLMBiTxaQ9kYGzzhZRbK+xOo='  # for the key of the example in RFC 6455


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'

    def do_GET(self):
        got = '|'.join(f'{name}: {value}' for name in ('authorization', 'cookie')
                       for value in self.headers.get_all(name, ())) or 'nothing'
        if self.headers['upgrade']:
            status, body = 101, b''
            headers = {'Connection': 'upgrade', 'Upgrade': 'websocket', 'Sec-WebSocket-Accept': ACCEPT, 'X-Got': got}
        else:
            status, body = 302 if self.path == '/away' else 200, got.encode()
            headers = {'Location': '/', 'Content-Length': len(body), 'Set-Cookie': 'app=1',
                       'Cache-Control': 'max-age=60'}
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)
        self.close_connection = status == 101


http.server.ThreadingHTTPServer(('127.0.0.1', int(sys.argv[1])), Handler).serve_forever()
