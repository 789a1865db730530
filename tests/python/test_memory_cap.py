"""What a client and an operator see when the engine cannot get the memory that a request needs."""

import pytest

from harness.python_jobs import run_python

pytestmark = pytest.mark.release

PROGRAM = """
import asyncio, logging.handlers, pathlib, re, resource
import fastapi, httpx
from idem_middleware import Idem
from idem_middleware.fastapi import idempotent, install

app, idem, log = fastapi.FastAPI(), Idem("memory:?size=1m"), logging.handlers.BufferingHandler(100)
install(app, idem)
logging.getLogger("idem").addHandler(log)

async def user_id():
    return 7

@app.post("/orders")
@idempotent(user=user_id)
async def order():
    return "ordered"

async def main():
    client, large = httpx.AsyncClient(transport=httpx.ASGITransport(app)), b"[0" + b",0" * 500_000 + b"]"

    def post(key, body):
        return client.post("http://shop/orders", content=body, headers={"Idempotency-Key": key, "Content-Type": "application/json"})

    assert (await post("order-1", b"[1]")).status_code == 200
    used = int(re.search(r"VmData:\\s*(\\d+)", pathlib.Path("/proc/self/status").read_text())[1]) << 10
    resource.setrlimit(resource.RLIMIT_DATA, (used + (12 << 20), resource.RLIM_INFINITY))
    refusal = await post("order-2", large)
    assert (refusal.status_code, refusal.json()["code"]) == (503, "store-unavailable"), refusal.text
    assert "short of memory" in refusal.json()["detail"], refusal.text
    assert "Idempotent-Replayed" in (await post("order-1", b"[1]")).headers
    assert (await post("order-2", b"[2]")).status_code == 200

asyncio.run(main())
idem.close()
assert any("ran out of memory" in record.getMessage() for record in log.buffer)
"""


def test_under_a_cap_a_large_body_gets_idems_error_and_other_requests_go_on():
    run_python("-c", PROGRAM)
