"""Caches the result of each build step. All checkouts of one user share the cache."""

import atexit
import fcntl
import functools
import hashlib
import os
import pathlib
import shutil
import sys
import tempfile
import time
from collections.abc import Callable

from .progress import say

UNUSED_MAX_S = 30 * 24 * 3600


@functools.cache
def find_cache() -> pathlib.Path:
    chosen = os.environ.get("IDEM_BUILD_CACHE")
    if chosen and not os.path.isabs(chosen):
        sys.exit("idem: IDEM_BUILD_CACHE must be an absolute path, because installers build in folders of their own.")
    try:
        cache = pathlib.Path(chosen or os.path.join(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "idem-build"))
        cache.mkdir(parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=cache).close()
    # Path.home() raises KeyError or RuntimeError for a user without a home.
    except (OSError, KeyError, RuntimeError) as error:
        if chosen:
            sys.exit(f"idem: IDEM_BUILD_CACHE must name a folder that you can write to: {error}")
        say(f"this build keeps no cache ({error}). To keep one, name a folder in IDEM_BUILD_CACHE.")
        cache = pathlib.Path(tempfile.mkdtemp(prefix="idem-build-"))
        atexit.register(shutil.rmtree, cache, ignore_errors=True)
    return cache.resolve()


def locate(step: str, inputs: object) -> pathlib.Path:
    """Returns the folder of a step's result, which exists only if it is complete."""
    return find_cache() / step / f"result-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:32]}"


def remove_unused(results: pathlib.Path) -> None:
    """Removes old results, and what killed builds have left. The caller has the step's lock."""
    for folder in list(results.glob("result-*")):
        if folder.stat().st_mtime < time.time() - UNUSED_MAX_S:
            # Rename before deleting, so that a killed build cannot leave a half-deleted result.
            folder.replace(tempfile.mkdtemp(prefix="partial-", dir=results))
    for folder in list(results.glob("partial-*")):
        # Ignore errors, because a killed build's compiler may still write there. The next cleanup tries again.
        shutil.rmtree(folder, ignore_errors=True)


def make_once(step: str, inputs: object, doing: str, make: Callable[[pathlib.Path], object]) -> pathlib.Path:
    """Returns the folder that make() has filled for these inputs. Of parallel builds, only one calls make()."""
    folder = locate(step, inputs)
    if folder.exists():
        os.utime(folder)
        return folder
    folder.parent.mkdir(exist_ok=True)
    with open(folder.parent / "lock", "wb") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            say(f"waiting for another build, which has locked {lock.name}")
            fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            say(doing)
            remove_unused(folder.parent)
            with tempfile.TemporaryDirectory(prefix="partial-", dir=folder.parent) as work:
                new = pathlib.Path(work, "new")
                new.mkdir()
                make(new)
                new.rename(folder)
    return folder
