"""A store's URI and options, and its connection to the engine (a Channel) in each process."""

import abc
import atexit
import os
import re
import sys
from collections.abc import Callable, Mapping
from typing import Any

from ._channel import Channel
from ._engine.instance import check_store, describe_environment
from ._local import make_local_state
from ._monitoring import Counters, Result, TransactionResult
from ._options import StoreOptions, make_layer
from ._route import FOR_REQUESTS, Route
from ._rules import ask
from ._time_limits import raise_time_limit
from ._warnings import warn, warn_by_row
from ._wire import Fields, Function, Reader, Reply

# The defaults where a waiting duplicate would occupy one of the few workers.
BLOCKING: Fields = [(b"wait", b"0")]
EXIT_SECONDS = 2


def _has_several_workers() -> bool:
    workers = re.search(r"--workers[= ](\d+)", " ".join(sys.argv))
    count = workers[1] if workers else os.environ.get("WEB_CONCURRENCY", "1")
    return count.isdigit() and int(count) > 1


def _refuse_platform() -> None:
    """Raises TypeError on a platform where each instance would have its own memory store."""
    if fault := Reader(ask(Function.PLATFORM, describe_environment())).read_text():
        raise TypeError(f"idem: {fault}")


def is_unit_test() -> bool:
    """Tells whether pytest, unittest or Django's command test runs this process.

    A server that a test starts does not count.
    """
    if "_pytest.main" in sys.modules and os.environ.keys() & {
        "PYTEST_VERSION",
        "PYTEST_CURRENT_TEST",
    }:
        return True
    main = getattr(sys.modules.get("__main__"), "__package__", None)
    return main == "unittest" or "django.core.management.commands.test" in sys.modules


def is_django_test() -> bool:
    """Tells whether a test runner has set up Django's test environment in this process.

    Django has no public sign of that: a server has mail.outbox too, if it keeps mail in memory.
    """
    state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    return hasattr(state, "saved_data") and ("django.test.runner" in sys.modules or is_unit_test())


class Plan(abc.ABC):
    """A store's URI and options, which are enough to declare a guard or a job.

    The store itself may be chosen later.
    """

    def __init__(self, uri: str, options: Mapping[str, Any]) -> None:
        self._uri = uri
        self._layer = make_layer(options, StoreOptions)
        self.options = options
        self.route = self.make_route(FOR_REQUESTS, [])
        self.is_memory = self.route.values["store"] == "memory"

    @abc.abstractmethod
    def find_store(self) -> "Store":
        """Returns the store to use now."""

    def make_route(
        self, use: int, layer: Fields, *, blocks: bool = False, has_transaction: bool = False
    ) -> Route:
        """Makes a route from the defaults, the store's options, and the options in `layer`.

        With the store "memory:", a transaction writes no record. A route for HTTP requests still
        gets the option `transaction`, because it needs the C engine's rules on when to roll back.
        """
        if has_transaction and (use == FOR_REQUESTS or not self.is_memory):
            layer = [*layer, (b"transaction", b"on")]
        defaults = BLOCKING if blocks else []
        route = Route(use, self._uri, [defaults, self._layer, layer])
        if has_transaction and not self.is_memory:
            route.refuse_fault("transaction_fault")
        for message in route.idle_options:
            warn(route, "option-ignored", message)
        return route


class Store(Plan):
    def __init__(self, uri: str, options: Mapping[str, Any], *, has_census: bool = True) -> None:
        super().__init__(uri, options)
        self._has_census = has_census
        self.on_result: Callable[[Result], object] | None = options.get("on_result")
        # Rewrites the commands named in the engine's warnings, for example to Django's manage.py.
        # The default, str, changes nothing. Unlike a lambda, it can be pickled.
        self.reword: Callable[[str], str] = str
        self.local = make_local_state()
        self.route.refuse_fault("store_fault")
        try:
            check_store(uri, self.route.values["store"] == "postgres")
        except ValueError as error:
            raise ValueError(f"idem: cannot use the store: {error}") from None
        if self.route.values["replica_fault"] and not is_unit_test() and not is_django_test():
            _refuse_platform()
            if _has_several_workers():
                self.refuse_replicas()

    def __getstate__(self) -> dict[str, Any]:
        if self.is_memory and os.getpid() in self.local.channels:
            raise TypeError(
                "idem: cannot pickle a memory: store that is in use, because another process "
                "would run its jobs again: use a store that processes share, such as Redis"
            )
        return vars(self)

    @property
    def counters(self) -> Counters:
        return self.local.counters

    def find_store(self) -> "Store":
        return self

    def refuse_replicas(self) -> None:
        """Raises TypeError if this store is not allowed in a program with several processes."""
        self.route.refuse_fault("replica_fault")

    def call_hook(self, route: Route, result: str, last: Reply | None, **subject: str) -> None:
        """Calls on_result. `subject` has a request's method and path, or a job's name."""
        if not self.on_result:
            return
        code, key_id, attempt = (
            (last.code.decode(), last.id.decode(), last.attempt) if last else ("", "", 0)
        )
        kind = TransactionResult if route.values["transaction"] == "on" else Result
        try:
            self.on_result(
                kind(result, code, key_id, attempt, route.values["repeatable"] == "on", **subject)
            )
        except Exception as error:
            raise_time_limit(error)
            warn_by_row(route, "HOOK_FAILED", error=error)

    def connect(self) -> Channel:
        """Returns this process's channel, which is open or is being opened."""
        process = os.getpid()
        channel = self.local.channels.get(process)
        if channel and not channel.has_ended and self in channel.users:
            return channel
        with self.local.find_lock():
            channel = self.local.channels.get(process)
            is_new = False
            if not channel or channel.has_ended:
                is_new = True
                channel = self.local.channels[process] = Channel(
                    self._uri,
                    self.route,
                    self.counters,
                    self.local.find_log(),
                    has_census=self._has_census,
                    reword=self.reword,
                )
                atexit.unregister(self.local.exit_hook)
                self.local.exit_hook = atexit.register(self.close_at_exit)
            channel.users.add(self)
        # Warn outside the lock, because a logging handler may block or call a job.
        if is_new and self.is_memory:
            warn_by_row(self.route, "MEMORY_STORE")
        return channel

    def close(self, timeout_s: float, *, for_all_copies: bool = False) -> None:
        """Closes the channel, unless another copy of this store still uses it.

        Closing it then would leave that copy's jobs in doubt. for_all_copies closes it anyway.
        """
        if log := self.local.logs.get(os.getpid()):
            # Flush first, because a logging handler may call a job, which needs the store.
            log.flush()
        with self.local.find_lock():
            channel = self.local.channels.get(os.getpid())
            if not channel:
                return
            channel.users.discard(self)
            if channel.users and not for_all_copies:
                return
            self.local.channels.pop(os.getpid(), None)
            self.local.logs.pop(os.getpid(), None)
            atexit.unregister(self.local.exit_hook)
        channel.close(timeout_s)

    def close_at_exit(self) -> None:
        """Closes with a short timeout, which mainly lets the last records be written.

        By this time, Python has already joined all threads except daemon threads.
        """
        self.close(EXIT_SECONDS, for_all_copies=True)
