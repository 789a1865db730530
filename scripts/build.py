#!/usr/bin/python3
"""Configures a build directory if that is needed, and compiles. Prints progress, warnings and errors only.

Usage: build.py BUILD [--cross-file=FILE] [-DOPTION=VALUE...] [TARGET...]
"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence

from parts import MESON


def current_options(build: pathlib.Path) -> set[str]:
    """Empty unless Meson has configured the directory to the end."""
    if not all((build / name).exists() for name in ("build.ninja", "meson-private/coredata.dat", "meson-info/meson-info.json")):
        return set()
    try:
        options = json.loads((build / "meson-info/intro-buildoptions.json").read_bytes())
    except (FileNotFoundError, ValueError):
        return set()
    return {f"-D{option['name']}=" + json.dumps(option["value"]).strip('"') for option in options}


def run_quietly(*command: str) -> None:
    """Of Meson's log, shows only the warnings or the error."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode != 0:
        error = re.search(r"^[^\n]*ERROR: .*", done.stdout, re.M | re.S)
        sys.exit((error[0] if error else done.stdout).replace("\n\n", "\n").strip())
    for warning in re.findall(r"WARNING: .*", done.stdout):
        print(warning, file=sys.stderr)


def configure(build: pathlib.Path, options: Sequence[str], cross_files: Sequence[str]) -> None:
    current = current_options(build)
    # nginx's headers are links into sources that may have been deleted since, and their making may have been interrupted.
    headers = build / "nginx/headers"
    usable = not headers.exists() or all((headers / name).exists() for name in ("src", "complete"))
    if current and current.issuperset(options) and usable:
        run_quietly("ninja", "-C", str(build), "build.ninja")
        return
    print(f"Configuring {build}/", flush=True)
    if not current:
        for name in ("meson-info", "meson-private"):
            shutil.rmtree(build / name, ignore_errors=True)
        # Meson remembers the compiler of the first configuration. A cross file overrides CC.
        os.environ["CC"] = subprocess.check_output([pathlib.Path(__file__).with_name("compiler")], text=True).strip()
    run_quietly(MESON, "setup", *(["--reconfigure"] if current else cross_files), *options, str(build))


def compile_targets(build: pathlib.Path, targets: Sequence[str]) -> int:
    shown = -1
    with subprocess.Popen(["ninja", *targets], cwd=build, env={**os.environ, "NINJA_STATUS": "[%f/%t] "},
                          stdout=subprocess.PIPE, text=True, errors="replace") as ninja:
        for line in ninja.stdout or ():
            if step := re.match(r"\[(\d+)/(\d+)\] ", line):
                quarter = 4 * (int(step[1]) - 1) // int(step[2])
                if quarter > shown:
                    shown = quarter
                    print(f"Compiling: step {step[1]} of {step[2]}", flush=True)
            elif line != "ninja: no work to do.\n":
                print(line, end="", flush=True)
    return ninja.returncode


def main() -> int:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    build, words = pathlib.Path(sys.argv[1]), sys.argv[2:]
    try:
        configure(build, [word for word in words if word.startswith("-D")], [word for word in words if word.startswith("--cross-file=")])
        return compile_targets(build, [word for word in words if not word.startswith(("-D", "--cross-file="))])
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
