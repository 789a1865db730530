"""Runs the programs of a build."""

import os
import pathlib
import shlex
import subprocess
import sys

# These variables are removed, because they would bring a user's headers into the engine, and a user's hooks into Node.
DISTURBING = "CPATH", "C_INCLUDE_PATH", "LIBRARY_PATH", "ZIG_LIB_DIR", "ZIG_LIBC", "NODE_OPTIONS"


def attempt(*command: object, cwd: pathlib.Path, **variables: str) -> subprocess.CompletedProcess[bytes]:
    """A program that cannot start counts as one that has failed."""
    words = [str(word) for word in command]
    environment = {name: value for name, value in os.environ.items() if name not in DISTURBING}
    try:
        return subprocess.run(words, cwd=cwd, env=environment | variables, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    except OSError as error:
        return subprocess.CompletedProcess(words, 127, b"", f"{error}\n".encode())


def run(*command: object, cwd: pathlib.Path, advice: str = "", **variables: str) -> bytes:
    """Returns the output. After a failure, it ends the build with the program's messages and the advice."""
    done = attempt(*command, cwd=cwd, **variables)
    if done.returncode != 0:
        messages = (done.stdout + done.stderr).decode(errors="replace")
        words = [os.path.basename(word) for word in done.args if word != "env" and "=" not in word]
        sys.exit(f"{messages}idem: this failed with status {done.returncode}: {shlex.join(words[:4])} ...\n{advice}".strip())
    return done.stdout
