#!/usr/bin/python3
"""The CPU time that idem/web.h adds to a first request on CivetWeb, beside what the adapter adds on libmicrohttpd."""
import argparse
import dataclasses
import itertools
import json
import pathlib
import subprocess
import sys
import tempfile

from load import HERE, NEW, Client, Round, alternating, cpu_ratio, measure, per_request, table
from servers import cpu_seconds, free_port

KINDS = {"epoll": "the adapter, epoll", "threads": "the adapter, a thread for each connection", "civetweb": "`web.h` on CivetWeb"}
CONNECTIONS = 16
ROUNDS = 9


def build_server(build: str, *sources: str) -> pathlib.Path:
    """Meson would not notice that CivetWeb was installed after the build's configuration."""
    program = pathlib.Path(build, "bench", pathlib.Path(sources[0]).stem)
    flags = subprocess.check_output(["env", f"PKG_CONFIG_PATH={build}/meson-uninstalled", "pkg-config", "--cflags", "--libs", "libidem-microhttpd"], text=True)
    subprocess.run(["cc", "-O2", "-Wall", "-Wextra", "-o", program, *sources, *flags.split(), "-lcivetweb",
                    f"-Wl,-rpath,{build}/src:{build}/microhttpd"], cwd=HERE, check=True)
    return program


def run_round(program: pathlib.Path, kind: str, is_guarded: bool) -> Round:
    """Each round has a new process, so that its store never fills."""
    port = free_port()
    command = [str(program), kind, str(port), *(["memory:?size=256m"] if is_guarded else [])]
    with tempfile.TemporaryFile("w+") as log, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log) as server:
        if not (server.stdout and server.stdout.readline()):
            log.seek(0)
            sys.exit(f"{KINDS[kind]} did not start: {log.read()}")
        before = cpu_seconds(server.pid)
        result = measure([f"http://127.0.0.1:{port}/charges"], NEW, CONNECTIONS, 2)
        result.total_cpu = cpu_seconds(server.pid) - before
        if json.loads(Client(port).send("GET /", {}).read()[1])["charge"] < result.requests:
            sys.exit(f"{KINDS[kind]} did not execute each first request")
        if Client(port).send("POST /charges", {}).read()[0] != (400 if is_guarded else 201):
            sys.exit(f"{KINDS[kind]} must demand a key if it has a store, and only then")
    return result


def subtract(guarded: Round, bare: Round) -> Round:
    return dataclasses.replace(guarded, total_cpu=guarded.total_cpu - guarded.requests * bare.total_cpu / bare.requests)


def get_cpu(result: Round) -> float:
    return result.total_cpu


def c_table(build: str, rounds: int) -> str:
    program = build_server(build, "c_server.c", "../examples/civetweb/guard.c")
    results: dict[tuple[str, bool], list[Round]] = {case: [] for case in itertools.product(KINDS, (False, True))}
    for case in alternating(list(results), rounds):
        results[case].append(run_round(program, *case))
    added = {kind: list(map(subtract, results[kind, True], results[kind, False])) for kind in KINDS}
    return table(["", "CPU per request without Idem", "Idem adds", "compared with the first row"],
                 ([title, per_request(results[kind, False], get_cpu), per_request(added[kind], get_cpu),
                   "1" if kind == "epoll" else cpu_ratio(added[kind], added["epoll"], get_cpu)] for kind, title in KINDS.items()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, help='a build directory, after "make"')
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    options = parser.parse_args()
    print(c_table(str(options.build.resolve()), options.rounds))


if __name__ == "__main__":
    main()
