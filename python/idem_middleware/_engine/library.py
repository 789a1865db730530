"""Finds the compiled engine. In a clone of Idem, it may be missing or older than its sources."""

import hashlib
import os
import pathlib
import shlex


def find_library() -> pathlib.Path:
    library = pathlib.Path(__file__).with_name("engine.dll" if os.name == "nt" else "engine.so")
    root = (library.parent / "../../..").resolve()
    if not os.path.exists(root / "wasm/recipe/engine.py"):
        if not library.exists():
            raise ImportError(
                f"idem: the engine {library} is missing. "
                "Install idem-middleware again, with pip on this platform."
            )
        return library

    command = shlex.join(["python3", str(root / "python/checkout.py")])
    sources = library.with_name("sources.txt")
    if not (library.exists() and sources.exists()):
        raise ImportError(f"idem: the engine is not built yet. Run: {command}")
    for line in sources.read_text("utf-8").splitlines():
        digest, name = line.split(maxsplit=1)
        path = root / name
        if not path.exists() or hashlib.sha256(path.read_bytes()).hexdigest() != digest:
            raise ImportError(f"idem: the engine is older than {name}. Run: {command}")
    return library
