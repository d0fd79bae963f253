"""Keeps notes in PostgreSQL. It also works with the schemas of later releases."""
import os
from contextlib import closing
from pathlib import Path

import psycopg2


def answer(page, note=None):
    if not page:
        return Path("release").read_text()
    with closing(psycopg2.connect(os.environ["DATABASE_URL"])) as db, db, db.cursor() as cursor:
        if note:
            cursor.execute("INSERT INTO notes (name) VALUES (%s)", [note])
            return ""
        cursor.execute("SELECT name FROM notes")
        return "".join(f"{name}\n" for name, in cursor)


def application(environ, start_response):
    body = answer(*environ["PATH_INFO"].split("/")[1:]).encode()
    start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]
