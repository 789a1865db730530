"""createIdem(), and what a program is told at its start."""
import json
import shutil
import subprocess

import pytest

from harness.gateway import BUILD
from harness.node import WASM, find_modules, run_node
from harness.postgres import postgres

pytestmark = pytest.mark.release


def test_create_idem(tmp_path):
    run_node("create.test.js", DIRECTORY=str(tmp_path))


@pytest.mark.parametrize("store", ["postgres"])
@pytest.mark.parametrize("engine", [{}, WASM], ids=["addon", "wasm"])
def test_the_last_close_undoes_what_the_package_has_changed(uri, engine, tmp_path):
    copy = shutil.copytree(f"{BUILD}/node/package", tmp_path / "copy")
    run_node("--expose-gc", "close.test.js", COPY=str(copy), STORE=uri, DATABASE=postgres().uri("idem", "service"), **engine)


def read_warnings(directory, program):
    (directory / "app.js").write_text('const { createIdem } = require("idem-middleware");' + program)
    return subprocess.run(["node", "app.js"], cwd=directory, env=find_modules(), capture_output=True, text=True, timeout=60, check=True).stderr


@pytest.mark.parametrize("versions, count", [({"hono": "4.8.12", "next": "14.2.30"}, 2), ({"hono": "4.13.0", "next": "16.0.0-canary.1"}, 0)])
def test_an_old_framework_is_named(tmp_path, versions, count):
    for name, version in versions.items():
        (tmp_path / "node_modules" / name).mkdir(parents=True)
        (tmp_path / "node_modules" / name / "package.json").write_text(json.dumps({"version": version}))
    assert read_warnings(tmp_path, """const idem = createIdem({ store: "memory:", scope() {} });
        idem.hono();
        idem.fetch(() => {})(Object.assign(new Request("http://shop", { method: "POST" }), { nextUrl: {} }));""").count("[old-framework]") == count
