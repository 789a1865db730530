#!/usr/bin/python3
"""Runs clang-tidy on C files. It leaves out a file that has passed before with the same text, headers, flags and checks.

Usage: tidy.py BUILD FILE...

clang must have compiled BUILD, whose record of each file's headers is used. What has passed is noted in the engine's cache.
"""
import functools
import hashlib
import json
import os
import pathlib
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "wasm"))

from recipe.cache import locate, remove_unused

COMMAND = ["clang-tidy", "--quiet", "--warnings-as-errors=*"]
# The analyzer's full search takes several times as long, so only the sweep sets IDEM_FULL.
if not os.environ.get("IDEM_FULL"):
    COMMAND += [f"--extra-arg={word}" for word in ("-Xclang", "-analyzer-config", "-Xclang", "max-nodes=10000")]


@functools.cache
def digest(path: pathlib.Path) -> bytes:
    return hashlib.sha256(path.read_bytes()).digest() if path.exists() else b""


def read_dependencies(build: pathlib.Path) -> dict[str, list[str]]:
    """Returns each object's source and headers. An object that has failed to compile has none."""
    found = {}
    for entry in subprocess.check_output(["ninja", "-t", "deps"], cwd=build, text=True).split("\n\n"):
        head, *paths = entry.split("\n    ")
        if head.endswith("(VALID)"):
            found[head.partition(": ")[0]] = paths
    return found


class Tidy:
    def __init__(self, build: pathlib.Path) -> None:
        self.build = build
        self.dependencies = read_dependencies(build)
        self.version = subprocess.check_output([*COMMAND, "--version"])
        # A file that is part of several targets is analysed once, with its first command.
        entries = json.loads((build / "compile_commands.json").read_bytes())
        self.entries = {os.path.relpath(build / entry["file"]): entry for entry in reversed(entries)}
        (build / "tidy").mkdir(exist_ok=True)
        (build / "tidy/compile_commands.json").write_text(json.dumps(list(self.entries.values())), "utf-8")

    def find_note(self, file: str) -> pathlib.Path | None:
        """Returns the folder that exists if the file has passed, or nothing if its headers are unknown."""
        entry = self.entries.get(file)
        if not entry or entry["output"] not in self.dependencies:
            return None
        paths = [self.build / path for path in self.dependencies[entry["output"]]]
        paths += [folder / ".clang-tidy" for folder in pathlib.Path(file).parents]
        return locate("clang-tidy", (COMMAND, self.version, entry["command"].replace(os.getcwd(), ""), list(map(digest, paths))))

    def check(self, file: str) -> bool:
        """Each file gets a process, because after another file clang-tidy 14 takes some other function for va_start()."""
        note = self.find_note(file)
        if not (note and note.exists()):
            flags = [] if file.startswith("wasm/") else [f"-p={self.build}/tidy"]  # That folder has compile_flags.txt.
            done = subprocess.run([*COMMAND, *flags, file], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
            if done.returncode != 0:
                print(done.stdout.decode(errors="replace"), end="", flush=True)
                return False
        if note:
            note.mkdir(parents=True, exist_ok=True)
            os.utime(note)
        return True


def main() -> int:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(Tidy(pathlib.Path(sys.argv[1])).check, sys.argv[2:]))
    remove_unused(locate("clang-tidy", None).parent)
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
