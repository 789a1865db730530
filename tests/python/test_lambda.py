"""The FastAPI function of docs/packages/serverless.md is frozen and killed under AWS's runtime client, as on Lambda."""

import os

import pytest

from harness.manual import find_recipe
from harness.python_package import find_package, find_python
from harness.serverless import check_freeze, check_kill

pytestmark = pytest.mark.release

ROUTE = """
import time, uuid
from idem_middleware.fastapi import idempotent

@app.post("/charges", status_code=201, dependencies=[idempotent(user=lambda: 7)])
def charge():
    with open("ledger", "a") as ledger:
        ledger.write("ran\\n")
    while os.path.exists("hold"):
        time.sleep(0.01)
    return {"id": uuid.uuid4()}
"""


def deploy(home, example):
    (home / "main.py").write_text(example + ROUTE)
    return home, [find_python("newest"), "-m", "awslambdaric", "main.handler"], {**os.environ, "PYTHONPATH": find_package()}


def test_a_response_is_recorded_before_the_freeze_and_a_thawed_instance_works(tmp_path):
    check_freeze(*deploy(tmp_path, find_recipe("python", "lambda-python")))


def test_a_kill_leaves_a_doubt_that_can_be_resolved(tmp_path):
    example = find_recipe("python", "lambda-python").replace("wait=0", 'wait=0, lease="3s"')
    check_kill(*deploy(tmp_path, example), idem=[find_python("newest"), "-m", "idem_middleware"])
