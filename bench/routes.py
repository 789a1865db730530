#!/usr/bin/python3
"""Counts the instructions of a first request in the nginx of "idem serve", with one route and with 200. Needs valgrind.

It counts as instructions.py does, on the memory store, and fails if the routes cost more than 15 %.
"""
import argparse
import contextlib
import os
import pathlib
import subprocess
import tempfile

from instructions import BODY, ROUNDS, UUID, read_cheapest, run_round
from load import table
from servers import NGINX, free_port, module_of, wait_for
from stores import BACKEND

ROUTES, LIMIT = 200, 1.15
# The routes differ only in their last segment, so that no prefix tells them apart.
PATTERN, PATH = "/api/v1/users/{{id}}/action{:03}", "/api/v1/users/7/action{:03}"
# The number of the only route, and that in the request's path.
CASES = {"the first route": (0, 0), "the last route": (ROUTES - 1, ROUTES - 1), "no route": (0, ROUTES)}


def measure(module: str, routes: list[int], path: str) -> int:
    command = pathlib.Path(module).parent.parent / "cli" / "idem"
    with tempfile.TemporaryDirectory(prefix="idem-bench.", dir="/dev/shm") as directory, contextlib.ExitStack() as running:
        counts = pathlib.Path(directory, "counts")
        counts.mkdir()
        backend, gateway = free_port(), free_port()
        temp = " ".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        texts = {"backend": BACKEND.format(dir=directory, backend=backend, body=BODY, user="", temp=temp)}
        texts["gateway"] = subprocess.check_output(
            [command, "serve", "--print-config", "--module", module, "--store", "memory:?size=16m",
             "--upstream", f"http://127.0.0.1:{backend}", "--listen", f"127.0.0.1:{gateway}", "--log-file", f"{directory}/log",
             "--set", f"main pid={directory}/gateway.pid", *(["--user", "root"] if os.geteuid() == 0 else []),
             *(f"--route=POST {PATTERN.format(number)}" for number in routes)], text=True).replace("\nhttp {", f"\nhttp {{ {temp}")
        counting = ["valgrind", "-q", "--tool=callgrind", f"--callgrind-out-file={counts}/%p", "--dump-before=ngx_event_accept"]
        for name, text in texts.items():
            conf = pathlib.Path(directory, f"{name}.conf")
            conf.write_text(text, "utf-8")
            nginx = running.enter_context(subprocess.Popen(
                [*(counting if name == "gateway" else []), NGINX, "-e", "start.log", "-p", directory, "-c", str(conf),
                 "-g", "daemon off; master_process off;"], stderr=subprocess.DEVNULL))
            running.callback(nginx.terminate)
        wait_for("nginx", lambda: all(pathlib.Path(directory, f"{name}.pid").exists() for name in texts))
        for _ in range(ROUNDS + 1):
            run_round(gateway, UUID.make_requests(path))
        count = read_cheapest(counts, nginx.pid).instructions
    return count


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help="a build directory or its module")
    module = module_of(parser.parse_args().build)
    counts = {title: [measure(module, routes, PATH.format(asked)) for routes in ([only], list(range(ROUTES)))]
              for title, (only, asked) in CASES.items()}
    print(table(["the request matches", "one route", f"{ROUTES} routes", "ratio"],
                [[title, f"{one:,}", f"{many:,}", f"{many / one:.2f}"] for title, (one, many) in counts.items()]))
    if any(many > LIMIT * one for one, many in counts.values()):
        raise SystemExit(f"{ROUTES} routes cost more than {LIMIT} times the instructions of one")


if __name__ == "__main__":
    main()
