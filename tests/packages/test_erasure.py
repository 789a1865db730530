"""The users of each package find and erase a customer's keys as docs/operate/maintenance.md says."""
import os
import subprocess

import pytest

from harness.gateway import BUILD
from harness.go_service import GoService, build_command
from harness.manual import find_recipe
from harness.outcomes import describe
from harness.python_package import find_package, find_python

pytestmark = pytest.mark.release


@pytest.mark.parametrize("language, store", [("python", "postgres"), ("node", "redis"), ("go", "redis")])
def test_only_that_customer_is_erased(tmp_path, uri, key, language):
    service = GoService(tmp_path, "go", uri, caller="user").start()
    leaving, staying = f"leaving {key}", f"staying {key}"
    environment = {**os.environ, "IDEM_STORE_URI": uri, "SCOPE": leaving}

    def run(script):
        return subprocess.check_output(script, shell=True, env=environment, text=True, timeout=120)

    def order(caller):
        return [describe(service.post(target, name, caller)) for name, target in (("order-1", "/a"), ("order-2", "/a?status=502"))]

    try:
        assert order(leaving) == order(staying) == ["201", "502"]
        if language == "go":
            command = str(build_command())
        elif language == "node":
            command = f"node {BUILD}/node/package/lib/cli.js"
        else:
            command = f"PYTHONPATH={find_package()} {find_python('newest')} -m idem_middleware"
        assert run(command + find_recipe("sh", "find-customer").removeprefix("idem")).count("order-") == 1
        script = find_recipe("sh", "erase-in-package").replace("python -m idem_middleware", command)
        assert len(run(script).splitlines()) == 2
        assert order(leaving) == ["201", "502"] and order(staying) == ["201 replayed", "409 outcome-unknown"]
    finally:
        service.stop()
