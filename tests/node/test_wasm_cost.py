"""The CPU time of a whole Express process for each request, with the addon and as WebAssembly. pytest -s prints it."""
import pathlib
import statistics
import subprocess

import pytest

from harness.gateway import ROOT
from harness.node import WASM

pytestmark = pytest.mark.release

SERVICE = """
const { uri, port } = JSON.parse(process.argv[2]), express = require("express");
const idem = require("idem-middleware").createIdem({ store: uri, scope: () => "alice" });
idem.start().then(() =>
  express().post("/", express.json(), idem.route(() => ({ status: 201, body: { id: 1 } }))).listen(port, "127.0.0.1", () => console.log("ready")));
"""


def read_cpu_us(service):
    return sum(int(path.read_text().split()[0]) for path in pathlib.Path(f"/proc/{service.process.pid}/task").glob("*/schedstat")) / 1000


def measure(service, prefix, stored):
    """Returns the number of requests, and the cost of each."""
    before = read_cpu_us(service)
    output = subprocess.check_output(["wrk", "-t1", "-c32", "-d2", "--timeout=10", "-s", f"{ROOT}/bench/keys.lua", f"http://127.0.0.1:{service.port}/",
                                      "--", '{"amount":1}', f"{service.port}-{prefix}-00000000", str(stored), "0", "1", "alice"], text=True)
    requests, *_, errors = map(int, output.partition("result ")[2].split())
    assert errors == 0
    return requests, (read_cpu_us(service) - before) / requests


@pytest.mark.sweep
@pytest.mark.parametrize("store", ["redis", "postgres"])
def test_webassembly_costs_at_most_half_as_much_again_as_the_addon(start, store, uri, tmp_path):
    (tmp_path / "service.js").write_text(SERVICE)
    services = [start(uri, program=tmp_path / "service.js", environment=engine) for engine in ({}, WASM)]
    for service in services:
        sent = 0
        while sent < 15_000:  # until V8 has compiled it all, however busy the machine is
            sent += measure(service, f"warm{sent}", 0)[0]
    for kind, stored in {"first request": 0, "replay": 200}.items():
        rounds = [[measure(service, "warm0" if stored else number, stored)[1] for service in services] for number in range(5)]
        addon, wasm = map(statistics.median, zip(*rounds))
        print(f"{store}, {kind}: addon {addon:.0f} µs, WebAssembly {wasm:.0f} µs")
        assert wasm <= 1.5 * addon
