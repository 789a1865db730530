#!/usr/bin/python3
"""Counts the keys that restarts, overload and timeouts leave in doubt, for the table in docs/guarantees.md.

Usage: scripts/env tests/doubt/run.py BUILD [ROW...]

Exit status: 0 if all targets were met, else 1. IDEM_PORTS=FIRST-LAST gives the servers other ports than 10000-29999.
"""
import os
import pathlib
import signal
import sys


def main(build="", *names):
    if not pathlib.Path(build, "cli/idem").is_file():
        return __doc__
    # The harness reads these when it is imported.
    os.environ.update(IDEM_BUILD=os.path.abspath(build), IDEM_STORE="memory", IDEM_PORTS=os.environ.get("IDEM_PORTS", "10000-29999"))
    sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))
    sys.dont_write_bytecode = True
    from table import ROWS, measure, targets

    if not set(names) <= set(ROWS):
        return "Choose among these rows: " + " ".join(ROWS)
    results = list(targets(measure(names or ROWS)))
    print("", *(f"{'met' if met else 'MISSED':8}{text}" for met, text in results), sep="\n")
    return not all(met for met, _ in results)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main(*sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit("Interrupted: there is no verdict.")
