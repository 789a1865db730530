"""Puts a store into the state that it has while a service boots.

    healthy    It works.
    evicting   Redis works, but may evict keys, so Idem logs an alert.
    refusing   It refuses connections. SQLite lacks its directory.
    silent     It takes connections, and never answers. Another program has locked SQLite's file.
    late       It refuses at first, and comes up later.
"""
import collections
import contextlib
import socket
import sqlite3

from harness.postgres import Postgres, postgres
from harness.redis import Redis, redis

DOWN_AT_BOOT = "refusing", "silent", "late"

# options: the query of the URI. come_up() ends the outage of a late store.
Store = collections.namedtuple("Store", "uri port options come_up")


def prepare_store(row, folder, stack):
    """A store that will answer gets a long timeout, for a busy machine. The others keep their defaults."""
    options = "" if row.state in ("refusing", "silent") else "timeout=10s"
    if row.store == "sqlite":
        come_up = prepare_sqlite(row.state, folder / "keys", stack)
        return Store(f"sqlite:{folder}/keys?single_server=yes&{options}".rstrip("&"), None, options, come_up)
    port, come_up = prepare_server(row, stack)
    address = f"redis://127.0.0.1:{port}" if row.store == "redis" else f"postgres://gateway@127.0.0.1:{port}/postgres"
    return Store(f"{address}?{options}".rstrip("?"), port, options, come_up)


def prepare_sqlite(state, directory, stack):
    if state in ("healthy", "silent"):
        directory.mkdir(0o700)
    if state == "silent":
        (directory / "idem.sqlite3").touch(0o600)
        stack.enter_context(contextlib.closing(sqlite3.connect(directory / "idem.sqlite3"))).execute("BEGIN EXCLUSIVE")
    return lambda: directory.mkdir(0o700)


def prepare_server(row, stack):
    """Returns the port, and for a late server the function that starts it."""
    if row.state in ("refusing", "silent"):
        holder = stack.enter_context(socket.socket())
        holder.bind(("127.0.0.1", 0))
        if row.state == "silent":
            holder.listen(128)
        return holder.getsockname()[1], None
    if row.store == "postgres":
        server = postgres() if row.state == "healthy" else Postgres()
        server.need("idem")
    elif row.state == "healthy":
        server = redis()
    else:
        policy = "volatile-lru" if row.state == "evicting" else "noeviction"
        server = Redis("--appendonly", "yes", "--maxmemory", "99mb", "--maxmemory-policy", policy)
    if row.state != "healthy":
        stack.callback(server.stop)
    if row.state == "late":
        server.kill()
    return server.port, server.start
