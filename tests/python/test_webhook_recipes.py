"""The recipe of docs/guides/webhooks.md for a sender without a contract, with Stripe's SDK as that sender's."""

import pathlib

import pytest

from harness.gateway import BUILD, ROOT
from harness.manual import find_recipe
from harness.python_jobs import run_python
from harness.python_package import find_package, install

pytestmark = pytest.mark.release

PROGRAM = """
import hmac, json, os, time, stripe
from fastapi import FastAPI, Request
from fastapi.testclient import TestClient
from idem_middleware import Idem

app, idem, tried = FastAPI(), Idem(os.environ["STORE"]), []

def verify(body, headers):
    return stripe.Webhook.construct_event(body, headers["Stripe-Signature"], "secret")

async def fulfil(order_id, status):
    tried.append(status)
    assert len(tried) > 1

%s
client, now = TestClient(app, raise_server_exceptions=False), int(time.time())
for attempt, status in enumerate(["forged", "paid", "paid", "refunded", "paid"]):
    # Each copy has its own event id.
    body = json.dumps({"object": "event", "id": f"evt_{attempt}", "order": {"id": 7}, "status": status, "attempt": attempt})
    signature = hmac.digest(b"secret" if attempt else b"other", f"{now}.{body}".encode(), "sha256").hex()
    print(client.post("/hooks/shop", content=body, headers={"Stripe-Signature": f"t={now},v1={signature}"}).status_code)
print(*tried)
"""


@pytest.mark.parametrize("store", ["redis"])
def test_each_change_runs_until_it_has_succeeded(uri):
    recipe = find_recipe("python", "fastapi-other-sender")
    home = install(f"{BUILD}/python-tests/checkout", f"{ROOT}/tests/checkout/requirements.txt")
    (sdk,) = pathlib.Path(home).glob("lib/*/site-packages")
    said = run_python("-c", PROGRAM % recipe, STORE=uri, PYTHONPATH=f"{find_package()}:{sdk}").stdout
    assert said.split() == ["500", "500", "200", "200", "200", "paid", "paid", "refunded"]
