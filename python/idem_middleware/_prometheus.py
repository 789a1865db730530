"""The option prometheus. This module and prometheus_client are imported only if it is set.

Idem patches CollectorRegistry.collect() to add its metrics to each scrape. Registering a collector
would not work in multiprocess mode, where exporters such as django-prometheus make a new registry
for each scrape. Also, a collector could not see which of Idem's samples the application already
exports with its own code.
"""

import contextlib
import functools
import os
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Final

from prometheus_client import REGISTRY, CollectorRegistry, Counter, Metric

from ._admin import read_samples
from ._monitoring import Result, Sample
from ._store import Store
from ._warnings import warn

_REQUESTS: Final = "idempotency_requests"
_UNFINISHED: Final = "idempotency_unfinished_requests"
_KEYLESS: Final = "idempotency_keyless_requests"
_COUNTERS: Final[dict[str, tuple[str, list[str]]]] = {
    _REQUESTS: ("Requests and jobs, by result.", ["result"]),
    _UNFINISHED: ("Failures of repeatable work.", []),
    _KEYLESS: ("Writes that lack a key.", []),
}
_RECIPE_REMAINS: Final = (
    "The option prometheus does not count {}, because the application has registered the same "
    "metrics itself. Remove your own code for these metrics: its counters, "
    "its hook and its collector."
)
_STORE_REPLACED: Final = (
    "Two different {} stores share a registry, so the option prometheus reports only the newer "
    "store's health and keys in doubt. Give each Idem a registry of its own. "
    "In multiprocess mode, export the older store from another process."
)


class Exporter:
    """The metrics of all Idems that share a registry."""

    def __init__(self, registry: CollectorRegistry) -> None:
        # The labels distinguish stores only by their kind, so only the newest store of each kind is
        # reported.
        self._stores: dict[str, Store] = {}
        self._uris: dict[str, str] = {}
        self._counters: dict[str, Counter] = {}
        for name, (description, labels) in _COUNTERS.items():
            with contextlib.suppress(ValueError):  # The name is taken, which add_store() reports.
                self._counters[name] = Counter(name, description, labels, registry=registry)
        if requests := self._counters.get(_REQUESTS):
            for word in ("in_doubt", "store_error", "bypass"):
                # Start the series at 0, or Prometheus misses its first increase.
                requests.labels(word)

    def add_store(self, store: Store, uri: str) -> None:
        if taken := [f"{name}_total" for name in _COUNTERS if name not in self._counters]:
            warn(store.route, "option-ignored", _RECIPE_REMAINS.format(", ".join(taken)))
        kind = store.route.values["store"]
        if not store.is_memory and self._uris.get(kind, uri) != uri:
            warn(store.route, "option-ignored", _STORE_REPLACED.format(kind))
        self._stores[kind], self._uris[kind] = store, uri

    def count(self, result: Result) -> None:
        self._increase(_REQUESTS, result.result)
        if result.result == "in_doubt" and (result.repeatable or result.transaction):
            self._increase(_UNFINISHED)
        if result.result == "bypass" and result.method in ("POST", "PATCH"):
            self._increase(_KEYLESS)

    def _increase(self, name: str, *labels: str) -> None:
        if counter := self._counters.get(name):
            (counter.labels(*labels) if labels else counter).inc()

    def create_files(self) -> None:
        """Writes this process's counters to their files, for multiprocess mode.

        Otherwise a counter could be missing until its first increase. A forked worker writes a
        counter only at its first use, and the parent's files may be gone, because servers empty the
        folder after they preload the application.
        """
        for name in self._counters.keys() - {_REQUESTS}:
            # The next count() runs into the same error, and reports it.
            with contextlib.suppress(OSError):
                self._counters[name].inc(0)

    def collect(self) -> Iterator[Metric]:
        for counter in self._counters.values():
            yield from counter.collect()
        metrics: dict[str, Metric] = {}
        for store in list(self._stores.values()):
            for name, labels, value in _read_safely(store):
                if name not in metrics:
                    metrics[name] = Metric(name, "Idem's store.", "unknown")
                metrics[name].add_sample(name, labels, value)
        yield from metrics.values()


def _read_safely(store: Store) -> list[Sample]:
    """Reports the store as down after an error, which would otherwise fail the whole scrape."""
    try:
        return read_samples(store)
    except Exception as error:
        warn(store.route, "store", "cannot read the store's metrics", error)
        return [Sample("idempotency_store_up", {"store": store.route.values["store"]}, 0)]


_exporters: weakref.WeakKeyDictionary[CollectorRegistry, Exporter] = weakref.WeakKeyDictionary()
_lock = threading.Lock()


def _is_multiprocess() -> bool:
    return "PROMETHEUS_MULTIPROC_DIR" in os.environ or "prometheus_multiproc_dir" in os.environ


@functools.cache
def _complete_scrapes() -> None:
    collect = CollectorRegistry.collect

    @functools.wraps(collect)
    def collect_with_idem(self: CollectorRegistry) -> Iterator[Metric]:
        if _is_multiprocess() and (shared := _exporters.get(REGISTRY)):
            shared.create_files()
        names = set()
        for metric in collect(self):
            names.add(metric.name)
            yield metric
        has_read_workers = _REQUESTS in names and _is_multiprocess()
        if exporter := _exporters.get(REGISTRY if has_read_workers else self):
            yield from (metric for metric in exporter.collect() if metric.name not in names)

    CollectorRegistry.collect = collect_with_idem  # type: ignore[method-assign]


def find_exporter(option: object) -> Exporter:
    registry = REGISTRY if option is True else option
    if not isinstance(registry, CollectorRegistry):
        raise TypeError("idem: the option prometheus must be True, False or a CollectorRegistry")
    # In multiprocess mode, all counters of one name share a file, whatever their registry is.
    owner = REGISTRY if _is_multiprocess() else registry
    with _lock:
        _complete_scrapes()
        if owner not in _exporters:
            _exporters[owner] = Exporter(owner)
        return _exporters.setdefault(registry, _exporters[owner])


def make_counting_hook(option: object) -> Callable[[Result], None]:
    return find_exporter(option).count
