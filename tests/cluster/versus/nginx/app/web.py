"""Keeps each note as a row in PostgreSQL and a file in the shared volume."""
import os
from contextlib import closing
from pathlib import Path

import psycopg2


def answer(page, note=None):
    if not page:
        return Path("release").read_text()
    with closing(psycopg2.connect(os.environ["DATABASE_URL"])) as db, db, db.cursor() as cursor:
        cursor.execute("CREATE TABLE IF NOT EXISTS notes (name text)")
        if note:
            Path("/media", note).write_text(note)
            cursor.execute("INSERT INTO notes VALUES (%s)", [note])
            return ""
        cursor.execute("SELECT name FROM notes")
        return "".join(f"{name}\n" for name, in cursor if Path("/media", name).exists())


def application(environ, start_response):
    body = answer(*environ["PATH_INFO"].split("/")[1:]).encode()
    start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]
