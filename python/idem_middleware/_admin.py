"""Lists, shows and resolves keys, and makes PostgreSQL's schema.

It reaches the keys through the gateway's admin API in src/admin/.
"""

import json
import queue
import re
import urllib.parse
from collections.abc import Iterator, Mapping
from typing import Any

from . import _uwsgi
from ._advice import advising
from ._channel import Channel, drain_logs
from ._engine.instance import Instance, describe_process
from ._engine.messages import In, Out
from ._errors import IdemError, TryLater, make_error
from ._exchange import Exchange
from ._monitoring import Sample
from ._progress import Progress
from ._store import Store
from ._warnings import warn
from ._wire import Command, Kind, frame, number, sized

START_SECONDS = 1
_UNUSED_KEY = f"keys/{'0' * 64}"


def request(
    store: Store,
    method: str,
    path: str,
    query: Mapping[str, object] | None = None,
    etag: str = "",
    body: object = None,
) -> Any:
    texts = (
        method,
        path,
        urllib.parse.urlencode(
            {name: value for name, value in (query or {}).items() if value is not None}
        ),
        etag,
    )
    head = _encode_head(*texts)
    return _call(store, Command.ADMIN, head if body is None else head + json.dumps(body).encode())


def _encode_head(method: str, path: str, query: str = "", etag: str = "") -> bytes:
    return b"".join(sized(text.encode() + b"\0") for text in (method, path, query, etag))


def _call(store: Store, command: int, rest: bytes = b"") -> Any:
    exchange = Exchange(store.connect(), store.route)
    exchange.begin_admin(command, rest)
    reply = exchange.wait()
    if reply.kind == Kind.FAIL:
        raise IdemError(
            "unconfirmed",
            "Idem was closed or has run out of memory, so any change may or may not have been "
            "made. Read the key to find out.",
        )
    answer = json.loads(reply.body or b"null")
    if reply.status >= 400:
        raise make_error(
            answer["code"], re.sub("See the error log.*", "See Idem's warnings.", answer["detail"])
        )
    return answer


def _open(store: Store, timeout_s: float) -> Channel:
    """Makes the engine connect. A failure is not raised here, because the class Channel logs it."""
    channel = store.connect()
    exchange = Exchange(channel, store.route)
    exchange.begin_admin(Command.ADMIN, _encode_head("GET", _UNUSED_KEY))
    exchange.discard_reply(timeout_s)
    return channel


def _open_in_worker(store: Store) -> None:
    with advising(store.route, "open the store in a new worker"):
        _open(store, 0)


def start(store: Store) -> None:
    """Waits briefly for the store, so that a healthy store is connected before the process forks.

    In uWSGI's master, it starts no thread, and lets each worker open the store instead.
    """
    # With gevent, uWSGI may patch a worker after its hook, and an earlier thread would then hang.
    if _uwsgi.is_master() and not _uwsgi.has_gevent():
        _uwsgi.call_in_each_worker(lambda: _open_in_worker(store))
        return
    _open(store, START_SECONDS).log.wait_briefly(has_job_alert=False)
    _prepare_for_uwsgi()


def wait_until_ready(store: Store) -> None:
    try:
        probe(store)
    finally:
        _prepare_for_uwsgi()


def _prepare_for_uwsgi() -> None:
    """Does now what Python's fork hook would do, because uWSGI does not call that hook."""
    if _uwsgi.is_master():
        drain_logs()


def probe(store: Store) -> None:
    channel = store.connect()
    try:
        request(store, "GET", _UNUSED_KEY)
    except IdemError as error:
        if error.code != "no-such-key":
            raise TryLater(
                "store-unavailable",
                f"the store is not ready: {channel.last_report or error.args[1]}",
            ) from None


def _spell_names(figures: dict[str, Any]) -> dict[str, Any]:
    return {re.sub("[A-Z]", r"_\g<0>", name).lower(): value for name, value in figures.items()}


def read_stats(store: Store) -> dict[str, Any]:
    health: dict[str, object] = {"kind": store.route.values["store"], "up": True}
    figures = {}
    try:
        figures = _spell_names(_call(store, Command.STATS))
        probe(store)
    except IdemError as error:
        health.update(up=False, error=str(error))
    counters = store.counters
    return {
        "requests": {
            result: count for result, count in counters.requests.items() if result != "none"
        },
        "executions": counters.executions.copy(),
        "asks": counters.asks.copy(),
        "late_executions": counters.late_executions,
        "requests_in_flight": store.connect().count_exchanges(),
        **figures,
        "store": health | _spell_names(figures.get("store", {})),
    }


def read_samples(store: Store) -> list[Sample]:
    try:
        was_used = store.connect().family.has_another_worked()
        return [Sample(**sample) for sample in _call(store, Command.METRICS, number(was_used))]
    except IdemError:  # A warning has said why the store cannot be opened.
        return [Sample("idempotency_store_up", {"store": store.route.values["store"]}, 0)]


def list_keys(store: Store, query: Mapping[str, object]) -> Iterator[dict[str, Any]]:
    """Reads all keys, because the store's index of keys in doubt can miss a dead process's keys."""
    cursor, found, progress = None, 0, Progress()
    while True:
        progress.show(found)
        try:
            page = request(store, "GET", "keys", {**query, "index": "false", "cursor": cursor})
        finally:
            progress.hide()
        found += len(page["keys"])
        if page.get("warning"):
            warn(store.route, "store", f"About this listing: {page['warning']}")
        yield from page["keys"]
        if not (cursor := page["next"]):
            return


class _SchemaTask:
    def __init__(self) -> None:
        self.results: queue.SimpleQueue[tuple[bool, str]] = queue.SimpleQueue()
        self.instance = Instance(self)

    def receive(self, kind: int, which: int, rest: bytes) -> None:
        if kind in (Out.DONE, Out.FAILED):
            self.results.put((kind == Out.DONE, rest.decode(errors="replace")))
            self.instance.stop()

    def finish_step(self) -> None:
        pass

    def end(self, error: Exception | None) -> None:
        self.results.put((False, str(error)))


def make_schema(
    uri: str, role: str, only_prints: bool, upgrades: bool, is_single_statement: bool = False
) -> str:
    task = _SchemaTask()
    rest = (
        describe_process(True)
        + sized(uri.encode())
        + sized(role.encode())
        + number(only_prints)
        + number(upgrades)
        + number(is_single_statement)
    )
    task.instance.start(frame(In.INIT, 0, rest))
    is_done, report = task.results.get()
    task.instance.join()
    if not is_done:
        raise IdemError("init-failed", report.rstrip())
    return report
