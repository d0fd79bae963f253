"""Keeps notes in the Redis that the Sentinels name. A request waits for a failover.

`GET /quorum` has each Sentinel's opinion of the quorum, and `GET /link` the state of the replication. `GET /primary`
names the primary, and `POST /hang` blocks it.
"""
import socket
import time
from pathlib import Path

from redis import RedisError, Sentinel

FAILOVER_S = 45
SENTINELS = [(f"sentinel-{number}", 26379) for number in (1, 2, 3)]


def connect():
    return Sentinel(SENTINELS, socket_timeout=2, decode_responses=True)


def on_primary(*command):
    deadline = time.monotonic() + FAILOVER_S
    while True:
        try:
            return connect().master_for("notes").execute_command(*command)
        except RedisError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def ask(address, command):
    with socket.create_connection(address, timeout=2) as connection, connection.makefile() as lines:
        connection.sendall(f"{command}\r\n".encode())
        return lines.readline()


def answer(key, name=None):
    if not key:
        return Path("release").read_text()
    if key == "quorum":
        return "".join(ask(address, "SENTINEL CKQUORUM notes") for address in SENTINELS)
    if key == "link":
        return connect().sentinels[0].sentinel_slaves("notes")[0]["master-link-status"]
    if key == "primary":
        return connect().discover_master("notes")[0]
    if key == "hang":
        with socket.create_connection(connect().discover_master("notes")) as connection:
            connection.sendall(b"DEBUG SLEEP 600\r\n")
        return ""
    if name:
        on_primary("RPUSH", key, name)
        return ""
    return "".join(f"{note}\n" for note in on_primary("LRANGE", key, 0, -1))


def application(environ, start_response):
    body = answer(*environ["PATH_INFO"].split("/")[1:]).encode()
    start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]
