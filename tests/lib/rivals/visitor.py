"""Sends requests to a site at a fixed rate, and records each of them.

Like a browser with several A records, the visitor tries the next gateway if it gets no connection. It never repeats a
request that it has sent.
"""
import asyncio
import contextlib
import itertools
import math
import re
import socket
import time
from collections.abc import Collection
from dataclasses import dataclass

RATE = 20  # requests a second, GET and POST in turn
TIMEOUT_S = 10
CONNECT_POLLS_S = (0, 0.01, 0.04, 0.2)


@dataclass
class Request:
    method: str
    began: float
    ended: float = math.inf
    gateway: str | None = None
    status: str = 'open'  # an HTTP status, or the reason why there is none
    replica: str | None = None

    @property
    def succeeded(self) -> bool:
        return self.status == '200'


async def connect(address: str) -> socket.socket | None:
    """Polls the socket's state, because a timer would also expire when this program is short of CPU time."""
    connection = socket.socket()
    connection.setblocking(False)
    connection.connect_ex((address, 80))
    for pause in CONNECT_POLLS_S:
        await asyncio.sleep(pause)
        with contextlib.suppress(OSError):
            connection.getpeername()
            return connection
        if connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            break
    connection.close()
    return None


async def exchange(connection: socket.socket, method: str, host: str) -> tuple[str, str | None]:
    """Returns the status, and the name of the replica that has answered."""
    reader, writer = await asyncio.open_connection(sock=connection)
    with contextlib.closing(writer):
        writer.write(f'{method} / HTTP/1.1\r\nHost: {host}\r\nContent-Length: 0\r\n\r\n'.encode())
        head = (await reader.readuntil(b'\r\n\r\n')).decode().lower()
        status = head.split()[1]
        if status != '200':
            return status, None
        length = re.search(r'content-length: (\d+)', head)
        if not length:
            return 'no length', None
        return status, (await reader.readexactly(int(length[1]))).decode()


class Visitor:
    def __init__(self, host: str, gateways: list[str]) -> None:
        self.requests: list[Request] = []
        self._host = host
        self._gateways = gateways

    async def visit(self) -> None:
        """Runs until it is cancelled."""
        began = time.time()
        async with asyncio.TaskGroup() as tasks:
            for number in itertools.count():
                await asyncio.sleep(began + number / RATE - time.time())
                tasks.create_task(self._request(number))

    async def _request(self, number: int) -> None:
        request = Request(('GET', 'POST')[number % 2], time.time())
        self.requests.append(request)
        try:
            async with asyncio.timeout(TIMEOUT_S):
                await self._send(request, number)
        except TimeoutError:
            request.status = 'timeout'
        except (OSError, EOFError):
            request.status = 'reset'
        finally:
            request.ended = time.time()

    async def _send(self, request: Request, number: int) -> None:
        for attempt in range(2 * len(self._gateways)):
            gateway = self._gateways[(number + attempt) % len(self._gateways)]
            if connection := await connect(gateway):
                request.gateway = gateway
                request.status, request.replica = await exchange(connection, request.method, self._host)
                return
        request.status = 'no gateway'

    async def requests_during(self, began: float, ended: float) -> list[Request]:
        """Returns the requests that were open in that period, once all of them have ended."""
        requests = [request for request in self.requests if request.ended > began and request.began < ended]
        while any(request.ended == math.inf for request in requests):
            await asyncio.sleep(0.1)
        return requests

    def first_answers(self, since: float) -> dict[str, float]:
        """Returns for each replica when it first answered a request that began after `since`."""
        first: dict[str, float] = {}
        for request in self.requests:
            if request.replica and request.began >= since:
                first[request.replica] = min(request.ended, first.get(request.replica, math.inf))
        return first

    def is_served_by(self, gateways: Collection[str]) -> bool:
        """Tests that two seconds of recent requests have all succeeded, and that these gateways have had some."""
        now = time.time()
        recent = [request for request in self.requests if now - 3 < request.began < now - 1]
        used = {request.gateway for request in recent}
        return all(request.succeeded for request in recent) and used.issuperset(gateways)
