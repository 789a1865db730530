"""The Express function of docs/packages/serverless.md is frozen and killed, as on Lambda."""
import pytest

from recipes import STAND_INS, replace

from harness.manual import find_recipe
from harness.node import find_modules
from harness.serverless import check_freeze, check_kill

pytestmark = pytest.mark.release

SHOP = STAND_INS + """
const login = (req, res, next) => { req.user = findUser(req.get("Authorization")); next(); };
const charge = async (req, res) => res.status(201).json(await work());
"""
# In place of AWS's client for Node, which compiles curl when it is installed.
CLIENT = """
import { handler } from "./index.mjs";
const api = `http://${process.env.AWS_LAMBDA_RUNTIME_API}/2018-06-01/runtime/invocation`;
for (;;) {
  const next = await fetch(`${api}/next`), awsRequestId = next.headers.get("Lambda-Runtime-Aws-Request-Id");
  const body = JSON.stringify(await handler(await next.json(), { awsRequestId }));
  await (await fetch(`${api}/${awsRequestId}/response`, { method: "POST", body })).text();
}
"""


def deploy(home, example):
    (home / "node_modules").symlink_to(find_modules()["NODE_PATH"])
    (home / "index.mjs").write_text(SHOP + example)
    (home / "client.mjs").write_text(CLIENT)
    return home, ["node", "client.mjs"], find_modules()


def test_a_response_is_recorded_before_the_freeze_and_a_thawed_instance_works(tmp_path):
    check_freeze(*deploy(tmp_path, find_recipe("js", "lambda-node")))


def test_a_kill_leaves_a_doubt_that_can_be_resolved(tmp_path):
    example = replace(find_recipe("js", "lambda-node"), "wait: 0", 'wait: 0, lease: "3s"')
    check_kill(*deploy(tmp_path, example), idem=["node", "node_modules/idem-middleware/lib/cli.js"])
