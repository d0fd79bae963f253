"""Runs long tasks, finishes the current one after SIGTERM, and serves metrics."""
import signal
import threading
import time
from pathlib import Path
from wsgiref.simple_server import make_server

from redis import Redis, RedisError

TASK_S = 40
stopping = False


def stop(*_):
    global stopping
    stopping = True


def metrics(_, start_response):
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [b"worker_up 1\n"]


signal.signal(signal.SIGTERM, stop)
threading.Thread(target=make_server("", 9100, metrics).serve_forever, daemon=True).start()
redis = Redis("redis", decode_responses=True, socket_timeout=5)
while not stopping:
    try:
        if task := redis.blpop("tasks", 1):
            Path("/media", f"{task[1]}-begun").touch()
            time.sleep(TASK_S)
            Path("/media", task[1]).touch()
    except RedisError as error:
        print(f"cannot use Redis: {error}; retrying in 1 s", flush=True)
        time.sleep(1)
