"""Detects different functions or classes that use the same key, so that Idem can warn.

With a shared key, only the first of them runs.
"""

import collections
import functools
import inspect
from collections.abc import Callable, Mapping
from typing import Any

KEYS_MAX = 1000


def describe_function(work: Callable[..., Any]) -> str:
    """Describes a function by its name and line.

    id(work) would not do, since a program may declare its job anew for each call.
    """
    work = inspect.unwrap(work)
    if isinstance(work, functools.partial):
        return describe_function(work.func)
    named = work if hasattr(work, "__qualname__") else type(work)
    description = f"{getattr(named, '__module__', 'builtins')}.{named.__qualname__}()"
    if inspect.isfunction(work):  # Lambdas differ only in their lines.
        description += f" in line {work.__code__.co_firstlineno}"
    return description


def describe_receiver(work: Callable[..., Any], arguments: Mapping[str, object]) -> str:
    """Returns " for module.Class" if work is a method, and otherwise ""."""
    first = next(iter(arguments), None)
    if inspect.ismethod(work):
        receiver = work.__self__
    elif first in ("self", "cls"):
        receiver = arguments[first]
    else:
        return ""
    # isinstance() would read __class__, which evaluates a lazy object, and can raise.
    owner: Any = receiver if issubclass(type(receiver), type) else type(receiver)
    return f" for {owner.__module__}.{owner.__qualname__}"


class RecentWork:
    """Remembers which function this process has called for each recent key, by the key's id."""

    def __init__(self) -> None:
        self._work: collections.OrderedDict[bytes, str] = collections.OrderedDict()

    def note_execution(self, key_id: bytes, work: str) -> None:
        self._work[key_id] = work
        if len(self._work) > KEYS_MAX:
            self._work.popitem(last=False)

    def note_replay(self, key_id: bytes, work: str) -> str:
        """Returns the function that was remembered for the key, or `work` if there is none.

        A replay never evicts a key from this cache. Otherwise Idem would miss two functions that
        loop over the same long list of keys: the second function would evict each key before
        reaching it.
        """
        if len(self._work) < KEYS_MAX:
            return self._work.setdefault(key_id, work)
        return self._work.get(key_id, work)
