"""Keeps each note as a file."""
import os
from pathlib import Path


def answer(key, name=None):
    if not key:
        return Path("release").read_text()
    if name:
        Path("/notes", name).touch()
        return ""
    return "".join(f"{note}\n" for note in os.listdir("/notes"))


def application(environ, start_response):
    body = answer(*environ["PATH_INFO"].split("/")[1:]).encode()
    start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]
