"""createIdem(), and what a program is told at its start."""
import json
import subprocess

import pytest

from harness.node import find_modules, run_node


def test_create_idem(tmp_path):
    run_node("create.test.js", DIRECTORY=str(tmp_path))


def read_warnings(directory, program):
    (directory / "app.js").write_text('const { Idem, createIdem } = require("idem-middleware");' + program)
    return subprocess.run(["node", "app.js"], cwd=directory, env=find_modules(), capture_output=True, text=True, timeout=60, check=True).stderr


@pytest.mark.parametrize("options, count", [("", 1), ('defaults: "0.5"', 0), ('defaults: "off"', 0), ('silence: ["level-missing"]', 0)])
def test_a_forgotten_level_is_named_once(tmp_path, options, count):
    assert read_warnings(tmp_path, 2 * f'Idem.open("memory:", {{ scope() {{}}, {options} }});').count("[level-missing]") == count


@pytest.mark.parametrize("versions, count", [({"hono": "4.8.12", "next": "14.2.30"}, 2), ({"hono": "4.13.0", "next": "16.0.0-canary.1"}, 0)])
def test_an_old_framework_is_named(tmp_path, versions, count):
    for name, version in versions.items():
        (tmp_path / "node_modules" / name).mkdir(parents=True)
        (tmp_path / "node_modules" / name / "package.json").write_text(json.dumps({"version": version}))
    assert read_warnings(tmp_path, """const idem = createIdem({ store: "memory:", scope() {} });
        idem.hono();
        idem.fetch(() => {})(Object.assign(new Request("http://shop", { method: "POST" }), { nextUrl: {} }));""").count("[old-framework]") == count
