"""Joins the options on_result, prometheus and opentelemetry into a store's one hook."""

import contextlib
import functools
from collections.abc import Callable, Iterator

from ._monitoring import Result
from ._store import Store

Hook = Callable[[Result], object]


def add_hooks(store: Store, uri: str) -> None:
    """Imports only the libraries whose options are set."""
    if provider := store.options.get("opentelemetry"):
        with _name_missing_package("opentelemetry", "opentelemetry-api"):
            from ._opentelemetry import add_to_span, find_tracer
        tracer = find_tracer(provider)
        store.on_result = _join(functools.partial(add_to_span, tracer), store.on_result)
    if registry := store.options.get("prometheus"):
        with _name_missing_package("prometheus", "prometheus-client"):
            from ._prometheus import find_exporter
        exporter = find_exporter(registry)
        exporter.add_store(store, uri)
        store.on_result = _join(exporter.count, store.on_result)


@contextlib.contextmanager
def _name_missing_package(option: str, package: str) -> Iterator[None]:
    try:
        yield
    except ImportError as error:
        raise ImportError(
            f'idem: the option {option} needs the package {package}: run "pip install {package}"'
        ) from error


def _join(first: Hook, second: Hook | None) -> Hook:
    """Each hook runs even if the other fails."""
    if second is None:
        return first

    def call_both(result: Result) -> None:
        try:
            first(result)
        finally:
            second(result)

    return call_both
