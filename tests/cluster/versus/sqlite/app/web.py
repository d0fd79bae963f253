"""Keeps notes in SQLite, and announces them on WebSockets, which it closes after SIGTERM."""
import asyncio
import os
import sqlite3
from pathlib import Path

from aiohttp import WSCloseCode, web

db = sqlite3.connect("/data/notes.db", isolation_level=None)
db.execute(f"PRAGMA journal_mode = {os.environ['JOURNAL_MODE']}")
db.execute("CREATE TABLE IF NOT EXISTS notes (name text)")
routes = web.RouteTableDef()
sockets = set()


@routes.get("/")
async def home(_):
    return web.Response(text=Path("release").read_text())


@routes.get("/notes")
async def notes(_):
    return web.Response(text="".join(f"{name}\n" for name, in db.execute("SELECT name FROM notes")))


@routes.post("/notes/{name}")
async def add(request):
    name = request.match_info["name"]
    db.execute("INSERT INTO notes VALUES (?)", [name])
    await asyncio.gather(*(socket.send_str(name) for socket in sockets), return_exceptions=True)
    return web.Response()


@routes.get("/updates")
async def updates(request):
    socket = web.WebSocketResponse()
    await socket.prepare(request)
    sockets.add(socket)
    try:
        async for _ in socket:
            pass
    finally:
        sockets.remove(socket)
    return socket


async def close_sockets(_):
    await asyncio.gather(*(socket.close(code=WSCloseCode.GOING_AWAY) for socket in sockets))


application = web.Application()
application.add_routes(routes)
application.on_shutdown.append(close_sockets)
web.run_app(application, port=8000)
