"""Reads and writes sets of files."""

import hashlib
import json
import os
import pathlib
from collections.abc import Mapping

ROOT = pathlib.Path(__file__).resolve().parents[2]

# Contents by relative path.
Files = Mapping[str, bytes]


def read_matching(directory: pathlib.Path, *patterns: str) -> dict[str, bytes]:
    """Leaves out hidden files, such as those of editors and of macOS."""
    paths = {path.relative_to(directory).as_posix(): path for pattern in patterns for path in directory.glob(pattern)}
    return {name: path.read_bytes() for name, path in sorted(paths.items()) if path.is_file() and not path.name.startswith(".")}


def read_version() -> str:
    """Reads the version only from package.json. packaging/version would check that all files agree, but needs GNU's
    tools.
    """
    return str(json.loads((ROOT / "package.json").read_bytes())["version"])


def move_into(folder: str, files: Files) -> dict[str, bytes]:
    return {f"{folder}/{name}": data for name, data in files.items()}


def list_digests(files: Files) -> bytes:
    """Returns a line for each file, as sha256sum prints it."""
    return "".join(f"{hashlib.sha256(data).hexdigest()}  {name}\n" for name, data in sorted(files.items())).encode()


def write(path: pathlib.Path, data: bytes) -> None:
    """Leaves an unchanged file alone. Replaces a changed file atomically, since a program may be using it."""
    if path.exists() and path.read_bytes() == data:
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    new = path.with_name(f".{path.name}.{os.getpid()}.new")
    new.write_bytes(data)
    new.replace(path)


def write_all(directory: pathlib.Path, files: Files) -> None:
    for name, data in files.items():
        write(directory / name, data)


def update_directory(directory: pathlib.Path, files: Files) -> None:
    """Writes the files, and removes all others except Python's caches."""
    write_all(directory, files)
    for path in sorted(directory.rglob("*"), reverse=True):
        name = path.relative_to(directory)
        if "__pycache__" in name.parts:
            continue
        if path.is_file() and name.as_posix() not in files:
            path.unlink()
        elif path.is_dir() and not any(path.iterdir()):
            path.rmdir()
