"""Queues notes and tasks. The notes stay in their queue, because the list does not acknowledge them."""
from pathlib import Path

import broker


def answer(queue, name=None):
    if not queue:
        return Path("release").read_text()
    with broker.connect() as channel:
        if name:
            broker.publish(channel, queue, name)
            return ""
        return "".join(f"{body.decode()}\n" for body in iter(lambda: channel.basic_get(queue)[2], None))


def application(environ, start_response):
    body = answer(*environ["PATH_INFO"].split("/")[1:]).encode()
    start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]
