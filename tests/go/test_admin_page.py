"""An operator follows docs/operate/doubts.md with a Go service."""
import json
import os
import secrets
import subprocess
import uuid

import pytest

from harness.go_service import GoService
from harness.manual import find_recipe
from harness.outcomes import describe

pytestmark = pytest.mark.release

COMMANDS = {name.removeprefix("go-admin-"): find_recipe("sh", name) for name in ("go-admin-list", "go-admin-release", "go-admin-record")}


def test_the_commands_resolve_doubts(tmp_path, monkeypatch):
    monkeypatch.setenv("IDEM_ADMIN_TOKEN", secrets.token_hex(32))
    service = GoService(tmp_path, "go", "memory:", caller="user").start()

    def run(name, **variables):
        environment = {**os.environ, "ADMIN": f"http://127.0.0.1:{service.port}/idem", **variables}
        return subprocess.run(COMMANDS[name], shell=True, env=environment, capture_output=True, check=True).stdout

    try:
        for command, retry in (("release", "502"), ("record", "200 replayed")):
            key = str(uuid.uuid4())
            assert [describe(service.post("/a?status=502", key)) for _ in range(2)] == ["502", "409 outcome-unknown"]
            (doubt,) = (each for each in json.loads(subprocess.check_output(["jq", "--slurp", "."], input=run("list"))) if key in each["label"])
            run(command, ID=doubt["id"], ETAG=doubt["etag"])
            assert describe(service.post("/a?status=502", key)) == retry
    finally:
        service.stop()
