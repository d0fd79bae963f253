"""Services that answer an upload before they have read it, and visitors who abandon uploads.

    uploads.py serve PORT H2C-PORT LOG    LOG gets a line for each event that a check needs
    uploads.py visit PORT TLS-PORT LOG    prints `pass NAME` or `fail NAME: REASON` for each case

The gateway routes plain.test, sticky.test and h2c.test to the services, and has the first service as its fallback. An
upload consists of the letter u, so any other byte in a body belongs to another request.
"""
import contextlib
import re
import select
import socket
import ssl
import struct
import sys
import threading

DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW = 0, 1, 3, 4, 6, 7, 8
END_STREAM = ACK = 1
END_HEADERS = 4
CONTENT_LENGTH, COOKIE = 28, 32  # in the static table of HPACK
PREFACE = b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
PROTOCOL_ERROR, CANCEL = struct.pack('>I', 1), struct.pack('>I', 8)
PART = b'u' * 1000
LARGE = 4 << 20
WAIT_S = 30


def frame(kind, flags, stream, payload=b''):
    return struct.pack('>I', len(payload))[1:] + struct.pack('>BBI', kind, flags, stream) + payload


def fields(*pairs):
    return b''.join(b'\0%c%s%c%s' % (len(name), name.encode(), len(str(value)), str(value).encode())
                    for name, value in pairs)


def read_exactly(connection, size):
    data = b''
    while len(data) < size:
        more = connection.recv(size - len(data))
        if not more:
            raise ConnectionError('the connection has ended')
        data += more
    return data


def read_frame(connection):
    head = read_exactly(connection, 9)
    return (*struct.unpack('>BBI', head[3:]), read_exactly(connection, int.from_bytes(head[:3], 'big')))


def read_head(connection):
    """Returns the words of the first line, and the headers."""
    text = b''
    while not text.endswith(b'\r\n\r\n'):
        text += read_exactly(connection, 1)
    first, *lines = text.decode().lower().split('\r\n')[:-2]
    return first.split(), dict(line.split(': ', 1) for line in lines)


# --- the services

def note(line):
    with open(log, 'a') as file:
        print(line, file=file)


def read_body(connection, size):
    while size:
        data = connection.recv(min(size, 1 << 16))
        if not data:
            raise ConnectionError('the body is short')
        if data.strip(b'u'):
            note(f'foreign {data.strip(b"u")[:200]!r}')
        size -= len(data)


def read_chunks(connection):
    text = b''
    while not text.endswith(b'\r\n0\r\n\r\n'):
        text += read_exactly(connection, 1)
        if text.endswith(b'cookie'):
            note(f'foreign {text[-200:]!r}')
    return text


def serve_http1(connection):
    """Keeps the connection after an early answer unless the client wants it closed, as Node.js does. /linger closes it
    as nginx does."""
    def answer(status, body, more=''):
        connection.sendall(f'HTTP/1.1 {status} X\r\n{more}content-length: {len(body)}\r\n\r\n{body}'.encode())

    note('connection')
    while True:
        (method, path, _), headers = read_head(connection)
        size = int(headers.get('content-length', 0))
        if method == 'get':
            answer(200, headers['cookie'])
        elif path == '/read':
            read_body(connection, size)
            answer(200, f'{size} from {headers["x-forwarded-for"]} by {headers["x-forwarded-proto"]}')
        elif path == '/linger':
            answer(413, 'too large', 'connection: close\r\n')
            connection.shutdown(socket.SHUT_WR)
            read_body(connection, size)
        else:
            answer(401, path)
            if headers.get('connection') == 'close':
                return
            if 'transfer-encoding' in headers:
                read_chunks(connection)
            read_body(connection, size)


def serve_http2(connection):
    """Resets a stream whose body is short, as Node.js does. HAProxy writes its fields as plain text."""
    def answer(stream, status, body):
        connection.sendall(frame(HEADERS, END_HEADERS, stream, fields((':status', status))) +
                           frame(DATA, END_STREAM, stream, body))

    def value(block, index):
        found = re.search(rb'\x%x([\x01-\x1f])([-a-z0-9]+)' % (0x40 | index), block)
        return found[2][:found[1][0]] if found else b'0'

    read_exactly(connection, len(PREFACE))
    connection.sendall(frame(SETTINGS, 0, 0))
    heads, missing = {}, {}
    while True:
        kind, flags, stream, payload = read_frame(connection)
        if kind in (SETTINGS, PING) and not flags & ACK:
            connection.sendall(frame(kind, ACK, 0, payload if kind == PING else b''))
        elif kind == HEADERS and stream not in heads:
            heads[stream] = payload
            missing[stream] = int(value(payload, CONTENT_LENGTH))
            if b'/refuse' in payload:
                answer(stream, 401, b'/refuse')
        elif kind == DATA and payload:
            missing[stream] -= len(payload)
            more = struct.pack('>I', len(payload))
            connection.sendall(frame(WINDOW, 0, 0, more) + frame(WINDOW, 0, stream, more))
        if kind not in (HEADERS, DATA) or not flags & END_STREAM:
            continue
        if missing[stream] > 0:
            connection.sendall(frame(RESET, 0, stream, PROTOCOL_ERROR))
        elif b'/refuse' not in heads[stream]:
            answer(stream, 200, value(heads[stream], COOKIE))


def serve(port, function):
    def run(connection):
        with connection, contextlib.suppress(OSError):
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            function(connection)

    with socket.create_server(('127.0.0.1', port)) as listener:
        while True:
            threading.Thread(target=run, args=(listener.accept()[0],)).start()


# --- the visitors

def connect(is_secure, protocol):
    connection = socket.create_connection(('127.0.0.1', ports[is_secure]), WAIT_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if not is_secure:
        return connection
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols([protocol])
    return context.wrap_socket(connection, server_hostname='plain.test')


class Http1:
    def __init__(self, host, is_secure):
        self.host, self.connection = host, connect(is_secure, 'http/1.1')

    def begin(self, method, path, size=None, body=b'', cookie='uploader', ends=False):
        length = '' if size is None else f'content-length: {size}\r\n'
        head = f'{method} {path} HTTP/1.1\r\nhost: {self.host}\r\ncookie: {cookie}\r\n{length}\r\n'
        self.connection.sendall(head.encode() + body)

    def send(self, size):
        self.connection.sendall(b'u' * size)

    def answer(self):
        (_, status, *_), headers = read_head(self.connection)
        if 'content-length' in headers:
            return int(status), read_exactly(self.connection, int(headers['content-length'])).decode()
        return int(status), read_chunks(self.connection).split(b'\r\n')[1].decode()

    def end(self):
        self.connection.shutdown(socket.SHUT_WR)

    def cancel(self):
        self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
        self.connection.close()


class Http2:
    """Has one stream at a time."""

    def __init__(self, host, is_secure):
        self.host, self.connection, self.stream = host, connect(is_secure, 'h2'), -1
        self.scheme = 'https' if is_secure else 'http'
        self.window = {0: 65535}
        self.connection.sendall(PREFACE + frame(SETTINGS, 0, 0))

    def begin(self, method, path, size=None, body=b'', cookie='uploader', ends=False):
        self.stream += 2
        self.heads, self.body, self.is_over = [], b'', False
        self.window = {0: self.window[0] - len(body), self.stream: 65535 - len(body)}
        head = fields((':method', method), (':scheme', self.scheme), (':authority', self.host), (':path', path),
                      ('cookie', cookie), *([] if size is None else [('content-length', size)]))
        frames = frame(HEADERS, END_HEADERS | (ends and not body), self.stream, head)
        self.connection.sendall(frames + (frame(DATA, ends, self.stream, body) if body else b''))

    def receive(self):
        kind, flags, stream, payload = read_frame(self.connection)
        if kind == SETTINGS and not flags & ACK:
            self.connection.sendall(frame(SETTINGS, ACK, 0))
        elif kind == GOAWAY:
            raise ConnectionError(f'the gateway ends the connection with code {payload[7]}')
        elif kind == WINDOW and stream in self.window:
            self.window[stream] += int.from_bytes(payload, 'big')
        elif stream == self.stream:
            self.heads += [payload] if kind == HEADERS else []
            self.body += payload if kind == DATA else b''
            self.is_over |= kind == RESET or bool(flags & END_STREAM)
        return kind

    def send(self, size, until_answered=False):
        while size and not (until_answered and self.is_over):
            room = min(size, 16384, *self.window.values())
            if not room or select.select([self.connection], [], [], 0)[0]:
                self.receive()
                continue
            size -= room
            self.window = {stream: window - room for stream, window in self.window.items()}
            self.connection.sendall(frame(DATA, 0 if size else END_STREAM, self.stream, b'u' * room))

    def answer(self):
        while not self.is_over:
            self.receive()
        if not self.heads:
            raise ConnectionError('the stream was reset')
        return 200 if self.heads[0][0] == 0x88 else int(self.heads[0][2:5]), self.body.decode()

    def finish_with(self, *arguments):
        """Returns when the gateway has read the frame."""
        self.connection.sendall(frame(*arguments) + frame(PING, 0, 0, b'12345678'))
        while self.receive() != PING:
            pass

    def end(self):
        self.finish_with(DATA, END_STREAM, self.stream)

    def end_with_trailers(self):
        self.finish_with(HEADERS, END_HEADERS | END_STREAM, self.stream, fields(('digest', 'none')))

    def cancel(self):
        self.finish_with(RESET, 0, self.stream, CANCEL)


def expect(got, wanted):
    if got != wanted:
        raise ValueError(f'got {got}, expected {wanted}')


def notes(word):
    with open(log) as file:
        return [line for line in file if line.startswith(word)]


def get(client, name):
    client.begin('GET', '/', cookie=name, ends=True)
    expect(client.answer(), (200, name))


def refused(client, size=LARGE):
    client.begin('PUT', '/refuse', size, PART)
    expect(client.answer(), (401, '/refuse'))
    return client


def unanswered(client):
    client.begin('PUT', '/read', LARGE, PART)
    return client


def at_once(client, size, body):
    client.begin('PUT', '/refuse', size, body, ends=True)
    with contextlib.suppress(ConnectionError):
        client.answer()


# The name, the kinds of clients that can do it, and what the client does.
UPLOADS = [
    ('is refused and ends early', (Http1, Http2), lambda client: refused(client).end()),
    ('is refused and cancelled', (Http1, Http2), lambda client: refused(client).cancel()),
    ('is refused and ends with trailers', (Http2,), lambda client: refused(client).end_with_trailers()),
    ('is refused and sent whole', (Http1, Http2), lambda client: refused(client).send(LARGE - len(PART))),
    ('has no length, and is refused and ends', (Http2,), lambda client: refused(client, None).end()),
    ('has no length, and is refused and cancelled', (Http2,), lambda client: refused(client, None).cancel()),
    ('lacks exactly 4 GiB', (Http2,), lambda client: refused(client, (1 << 32) + len(PART)).end()),
    ('ends before the answer', (Http1, Http2), lambda client: unanswered(client).end()),
    ('is cancelled before the answer', (Http1, Http2), lambda client: unanswered(client).cancel()),
    ('is short in its first packet', (Http2,), lambda client: at_once(client, LARGE, PART)),
    ('ends with its headers', (Http2,), lambda client: at_once(client, LARGE, b'')),
]


def between_visitors(kind, host, is_secure, upload):
    """HAProxy gives any idle connection to a client that has had an answer, so the neighbours begin before the upload.
    It may end an uploader's connection for a malformed request, and a CDN then opens another."""
    neighbours = [Http1(host, is_secure), Http2(host, is_secure)]
    for round in range(3):
        client = kind(host, is_secure)
        for visitor in neighbours + [client]:
            get(visitor, f'before-{round}')
        try:
            upload(client)
        except ConnectionError as error:
            if 'code 1' not in str(error):
                raise
            client = kind(host, is_secure)
        for visitor in ([client] if kind is Http2 else []) + neighbours + [kind(host, is_secure)]:
            get(visitor, f'after-{round}')
    expect(notes('foreign'), [])


def answered_while_sending(is_secure, path, wanted):
    for _ in range(10):
        client = Http2('plain.test', is_secure)
        client.begin('PUT', path, 8 * LARGE)
        client.send(8 * LARGE, until_answered=True)
        expect(client.answer(), wanted)


def read_whole(is_secure):
    client = Http2('plain.test', is_secure)
    client.begin('PUT', '/read', LARGE)
    client.send(LARGE)
    expect(client.answer(), (200, f'{LARGE} from 127.0.0.1 by {client.scheme}'))


def reused(is_secure):
    client = Http2('plain.test', is_secure)
    for _ in range(10):
        get(client, 'visitor')
        client.begin('PUT', '/read', len(PART), PART, ends=True)
        expect(client.answer()[0], 200)
    expect(len(notes('connection')) <= 2, True)


def check(name, function, *arguments):
    try:
        function(*arguments)
        print('pass', name, flush=True)
    except (OSError, ValueError) as error:
        print(f'fail {name}: {error}; {notes("foreign")[:1]}', flush=True)
    open(log, 'w').close()


def visit():
    for is_secure, layer in (False, 'without TLS'), (True, 'with TLS'):
        for host in ['plain.test', 'h2c.test'] + ([] if is_secure else ['sticky.test', 'unrouted.test']):
            for name, kinds, upload in UPLOADS:
                for kind in kinds:
                    check(f'{host}, {kind.__name__} {layer}: every visitor is answered around an upload that {name}',
                          between_visitors, kind, host, is_secure, upload)
        check(f'{layer}: a fast uploader gets the early 401', answered_while_sending, is_secure, '/refuse',
              (401, '/refuse'))
        check(f'{layer}: and the early 413 of a service that closes', answered_while_sending, is_secure, '/linger',
              (413, 'too large'))
        check(f'{layer}: an upload keeps its visitor and its scheme', read_whole, is_secure)
        check(f"{layer}: requests that arrive whole reuse the service's connection", reused, is_secure)


ports, log = [int(port) for port in sys.argv[2:4]], sys.argv[4]
if sys.argv[1] == 'visit':
    visit()
else:
    threading.Thread(target=serve, args=(ports[1], serve_http2)).start()
    serve(ports[0], serve_http1)
