"""Keeps notes and tasks in Redis. The list of notes includes the files that the worker has written."""
import os
from pathlib import Path

from redis import Redis

redis = Redis("redis", decode_responses=True)


def answer(key, name=None):
    if not key:
        return Path("release").read_text()
    if name:
        redis.rpush(key, name)
        return ""
    return "".join(f"{note}\n" for note in redis.lrange(key, 0, -1) + os.listdir("/media"))


def application(environ, start_response):
    body = answer(*environ["PATH_INFO"].split("/")[1:]).encode()
    start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]
