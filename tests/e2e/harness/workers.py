"""Requests to each worker of a gateway.

Each worker has its own connections to a store, and finds out by itself that the store is back. A new connection
reaches any worker, so one good answer says nothing about the next request.
"""
import contextlib

from .client import Http1
from .gateway import open_files
from .wait import wait_until

PID_LOCATION = "location = /pid { return 200 $pid; }"


def find_worker(gateway, client):
    """Returns the worker that has accepted the client's connection, or None if none has yet."""
    ports = [f"{port:04X}" for _, port in (client.socket.getpeername(), client.socket.getsockname())]
    workers = gateway.workers()
    with open(f"/proc/{gateway.pid()}/net/tcp", encoding="ascii") as table:
        sockets = {f"socket:[{row[9]}]" for row in map(str.split, table) if [row[1][-4:], row[2][-4:]] == ports}
    return next((worker for worker in workers if sockets.intersection(open_files(worker).values())), None)


def ask_for_worker(_, client):
    """Like find_worker(), but needs PID_LOCATION. It stays quick if the machine has thousands of sockets."""
    client.send("/pid")
    return int(client.read().body)


@contextlib.contextmanager
def connect_to_each_worker(gateway, find=find_worker):
    """Yields one client for each worker. nginx moves a worker to the end of the queue after 16 connections."""
    with contextlib.ExitStack() as stack:
        clients = {}

        def reaches_all():
            client = stack.enter_context(Http1(gateway.port))
            worker = wait_until(lambda: find(gateway, client), what="a worker to accept")
            if clients.setdefault(worker, client) is not client:
                client.close()
            return len(clients) == gateway.parts["workers"]

        wait_until(reaches_all, what="a connection to each worker")
        yield list(clients.values())


def recovers(gateway, key, seconds=20, target="/new"):
    """Repeats one request until every worker answers it with 200, which needs the store. Returns the last answer."""
    def ask(client):
        client.send(target, key)
        answer = client.read()
        return answer.status == 200 and answer

    with connect_to_each_worker(gateway) as clients:
        return [wait_until(lambda: ask(client), seconds, "a worker to reach its store") for client in clients][-1]
