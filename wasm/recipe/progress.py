"""Tells the user how far the build is."""

import contextlib
import sys

_is_output_hidden = False


def use_terminal() -> None:
    """pip, uv and npm hide a build's output unless it fails. After this call, progress goes to the terminal if there is one."""
    global _is_output_hidden
    _is_output_hidden = True


def say(text: str) -> None:
    if _is_output_hidden and not sys.stderr.isatty():
        with contextlib.suppress(OSError), open("/dev/tty", "w", encoding="utf-8") as terminal:
            print(f"\r\033[Kidem: {text}", file=terminal)  # The escape sequence erases the spinner of pip, uv or npm.
            return
    # A single write, so that the lines of different threads do not interleave.
    print(f"idem: {text}\n", end="", file=sys.stderr, flush=True)
