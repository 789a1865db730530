"""Joins the options on_result, prometheus and opentelemetry into a store's one hook."""

import contextlib
import functools
from collections.abc import Callable, Iterator

from ._monitoring import Result
from ._store import Store

Hook = Callable[[Result], object]


class _LibraryHook:
    """A hook for the option prometheus or opentelemetry.

    Pickling saves only the option's value and the hook's factory, because tracers and counters hold
    locks.
    """

    def __init__(self, make_hook: Callable[[object], Hook], option: object) -> None:
        self._arguments = make_hook, option
        self._hook = make_hook(option)

    def __call__(self, result: Result) -> None:
        self._hook(result)

    def __reduce__(self) -> tuple[type, tuple[object, ...]]:
        return _LibraryHook, self._arguments


def add_hooks(store: Store, uri: str) -> None:
    """Imports only the libraries whose options are set."""
    if provider := store.options.get("opentelemetry"):
        with _name_missing_package("opentelemetry", "opentelemetry-api"):
            from ._opentelemetry import make_tracing_hook
        store.on_result = _join(_LibraryHook(make_tracing_hook, provider), store.on_result)
    if registry := store.options.get("prometheus"):
        with _name_missing_package("prometheus", "prometheus-client"):
            from ._prometheus import find_exporter, make_counting_hook
        find_exporter(registry).add_store(store, uri)
        store.on_result = _join(_LibraryHook(make_counting_hook, registry), store.on_result)


@contextlib.contextmanager
def _name_missing_package(option: str, package: str) -> Iterator[None]:
    try:
        yield
    except ImportError as error:
        raise ImportError(
            f'idem: the option {option} needs the package {package}: run "pip install {package}"'
        ) from error


def _join(first: Hook, second: Hook | None) -> Hook:
    return functools.partial(_call_both, first, second) if second is not None else first


def _call_both(first: Hook, second: Hook, result: Result) -> None:
    """Calls the second hook even if the first one raises."""
    try:
        first(result)
    finally:
        second(result)
