"""A standalone build of Next.js has all that WebAssembly needs, although only the worker thread loads pg."""
import os
import shutil
import subprocess

import pytest

from harness.client import request
from harness.node import WASM, find_modules
from harness.outcomes import describe

pytestmark = pytest.mark.release

FILES = {
    "package.json": "{}",
    "next.config.js": 'module.exports = { output: "standalone", serverExternalPackages: ["idem-middleware"] };',
    "app/charges/route.js": """import { createIdem } from "idem-middleware";
      export async function POST(request) {
        const idem = createIdem({ store: process.env.STORE, scope: () => "alice" });
        return idem.fetch(() => Response.json({}, { status: 201 }))(request);
      }""",
}
START = """Object.assign(process.env, { HOSTNAME: "127.0.0.1", PORT: JSON.parse(process.argv[2]).port });
require("http").Server.prototype.listen = function (...words) {
  return require("net").Server.prototype.listen.apply(this.once("listening", () => console.log("ready")), words);
};
require("./standalone/server.js");"""


@pytest.mark.sweep
@pytest.mark.parametrize("store", ["postgres"])
def test_next_traces_the_worker_and_pg(start, uri, key, tmp_path):
    project = tmp_path / "project"
    shutil.copytree(find_modules(for_sweep=True)["NODE_PATH"], project / "node_modules")
    for name, text in {**FILES, "private.txt": ""}.items():
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_text(text)
    subprocess.run(["node", "node_modules/next/dist/bin/next", "build"], cwd=project, check=True, timeout=900, env={**os.environ, "NEXT_TELEMETRY_DISABLED": "1"})
    shutil.move(project / ".next/standalone", tmp_path)
    shutil.rmtree(project)
    assert not (tmp_path / "standalone/private.txt").exists()  # A path that the tracer cannot predict may make it copy everything.
    (tmp_path / "start.js").write_text(START)
    site = start(uri, program=tmp_path / "start.js", environment={**WASM, "STORE": uri, "NODE_PATH": ""})
    assert [describe(request(site, "/charges", key)) for _ in range(2)] == ["201", "201 replayed"]
