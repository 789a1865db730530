#!/usr/bin/python3
"""Runs clang-tidy on C files. It reads a header through a source that includes it.

Usage: tidy.py BUILD FILE...

BUILD must be configured with the tests, by GCC or clang. It need not be compiled.
"""
import functools
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

COMMAND = ["clang-tidy-22", "--quiet", "--warnings-as-errors=*", "--extra-arg=-Wno-unknown-warning-option"]
# Precompiled headers may be missing or belong to another compiler, and clang refuses GCC's flag for padding.
UNUSABLE_FLAGS = re.compile(r" (-include(-pch)? \S*precompiled\.h\S*|-fpch-preprocess|-fzero-init-padding-bits=\S+)")
INCLUDE = re.compile(r'^#\s*include\s*["<](.+?)[">]', re.MULTILINE)


class Source(NamedTuple):
    directory: pathlib.Path  # the paths in the flags are relative to it
    command: list[str]
    output: str | None = None  # its object, if Meson compiles it


def read_sources(build: pathlib.Path) -> dict[str, Source]:
    """A file that is part of several targets gets its first command. wasm/ has its own flags."""
    sources = {}
    for entry in reversed(json.loads((build / "compile_commands.json").read_bytes())):
        path = (build / entry["file"]).resolve()
        if not path.is_relative_to(build):
            sources[os.path.relpath(path)] = Source(build, shlex.split(UNUSABLE_FLAGS.sub("", entry["command"])), entry["output"])
    wasm = pathlib.Path("wasm").resolve()
    flags = (wasm / "compile_flags.txt").read_text("utf-8").split()
    for path in wasm.rglob("*.c"):
        sources[os.path.relpath(path)] = Source(wasm, ["clang", *flags, str(path)])
    return sources


@functools.cache
def find_includes(file: str, folders: tuple[str, ...]) -> list[str]:
    """Returns the files that this one includes directly. It ignores #if."""
    found = []
    for name in INCLUDE.findall(pathlib.Path(file).read_text("utf-8")):
        candidates = (os.path.normpath(os.path.join(folder, name)) for folder in (os.path.dirname(file), *folders))
        found += [path for path in candidates if os.path.isfile(path)][:1]
    return found


def find_headers(file: str, source: Source | None) -> set[str]:
    """Returns the files that a source includes, directly or not."""
    folders: tuple[str, ...] = ()
    if source:
        named = (re.fullmatch(r"-(?:I|isystem)([^/].*)", word) for word in source.command)
        folders = tuple(os.path.relpath(source.directory / flag[1]) for flag in named if flag)
    found: set[str] = set()
    unread = [file]
    while unread:
        new = set(find_includes(unread.pop(), folders)) - found
        found |= new
        unread += new
    return found


def choose_sources(files: list[str], sources: dict[str, Source]) -> list[str]:
    """Returns the sources among the files, and one more for each header that none of them includes."""
    chosen = [file for file in files if file.endswith(".c")]
    unread = set(files) - set(chosen)
    for file in chosen:
        if unread:
            unread -= find_headers(file, sources.get(file))
    candidates = {*sources, *(str(path) for header in unread for path in pathlib.Path(header).parent.glob("*.c"))}
    # The header's own source comes first, and tests last, because they have fewer checks.
    stems = {os.path.splitext(header)[0] for header in unread}
    for file in sorted(candidates, key=lambda file: (file.removesuffix(".c") not in stems, file.startswith("tests/"), file)):
        if unread and (included := unread & find_headers(file, sources.get(file))):
            unread -= included
            chosen.append(file)
    for header in sorted(unread):
        print(f"{header}: not read, because no source was found that includes it", flush=True)
    return chosen


def generate_headers(build: pathlib.Path, objects: list[str]) -> None:
    """Meson lists the generated headers of an object as its order-only inputs."""
    if not objects:
        return
    inputs = subprocess.check_output(["ninja", "-t", "query", *objects], cwd=build, text=True)
    if headers := set(re.findall(r"^ +\|\| (.+\.h)$", inputs, re.MULTILINE)):
        subprocess.run(["scripts/build.py", build, *sorted(headers)], check=True)


def check(database: str, file: str) -> bool:
    """A file that the database lacks gets the flags of a similar one, which may lack the public headers."""
    command = [*COMMAND, f"-p={database}", f"--extra-arg=-I{os.path.abspath('include')}", file]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    if done.returncode != 0:
        print(done.stdout.decode(errors="replace"), end="", flush=True)
    return done.returncode == 0


def main() -> int:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    build = pathlib.Path(sys.argv[1]).resolve()
    sources = read_sources(build)
    files = choose_sources(sys.argv[2:], sources)
    generate_headers(build, [output for file in files if file in sources and (output := sources[file].output)])
    entries = [{"directory": str(source.directory), "arguments": source.command, "file": os.path.abspath(file)} for file, source in sources.items()]
    print(f"clang-tidy reads {len(files)} files", flush=True)
    with tempfile.TemporaryDirectory() as database, ThreadPoolExecutor(os.cpu_count()) as pool:
        pathlib.Path(database, "compile_commands.json").write_text(json.dumps(entries), "utf-8")
        results = list(pool.map(functools.partial(check, database), files))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
