"""Loads the compiled engine. In a clone of Idem, it may be missing or older than its sources."""

import ctypes
import hashlib
import os
import pathlib
import shlex
import sys
import sysconfig

_MACHINES = {"x86_64": "x64", "win-amd64": "x64", "aarch64": "arm64", "win-arm64": "arm64"}
_BUILD_IT = (
    "On a platform without an engine, install the source distribution: "
    'see "Platforms" in docs/packages/install.md.'
)


def _name_platform() -> str:
    """Returns this platform's name, as cross.py spells it.

    Under emulation, it names the processor for which the interpreter was built.
    """
    if sys.platform == "win32":
        system, machine = "windows", sysconfig.get_platform()
    else:
        system, machine = sys.platform.replace("darwin", "macos"), os.uname().machine
    return f"{system}-{_MACHINES.get(machine, machine)}"


def _find_installed(library: pathlib.Path) -> pathlib.Path:
    """Returns the path of the installed engine.

    The wheel for all platforms has one folder for each platform. Other wheels have only one engine.
    """
    platform = _name_platform()
    folder = library.parent / platform
    for path in folder / "engine.bin", folder / library.name, library:
        if path.exists():
            return path
    if others := sorted(path.parent.name for path in library.parent.glob("*-*/engine.*")):
        raise ImportError(
            f"idem: this package has no engine for {platform}, but only for {', '.join(others)}. "
            + _BUILD_IT
        )
    raise ImportError(
        f"idem: the engine {library} is missing. "
        "Install idem-middleware again, with pip on this platform."
    )


def find_library() -> pathlib.Path:
    library = pathlib.Path(__file__).with_name("engine.dll" if os.name == "nt" else "engine.so")
    root = (library.parent / "../../..").resolve()
    if not os.path.exists(root / "wasm/recipe/engine.py"):
        return _find_installed(library)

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


def load_library() -> ctypes.PyDLL:
    path = find_library()
    try:
        # PyDLL holds the GIL during calls, which runner.c needs. That is harmless, because the
        # engine never waits.
        return ctypes.PyDLL(str(path))
    except OSError as error:
        raise ImportError(
            f"idem: the engine does not load on {_name_platform()}: {error}. "
            "Install idem-middleware again, for a 64-bit Python on this platform, "
            f"into a folder whose programs may run. {_BUILD_IT}"
        ) from error
