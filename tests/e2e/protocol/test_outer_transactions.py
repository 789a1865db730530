"""Only the inner one of two gateways sends the claim, so the service records its response under the outer one's key."""
import contextlib

import pytest

from harness.client import request
from harness.ports import free_port
from harness.stores import store_line
from harness.transactions import CLAIM, TARGET, Execution

pytestmark = pytest.mark.postgres_only

BODY = b"paid" * 1000
SENT = BODY + b"\n"  # as the service's framework writes it


@pytest.mark.parametrize("mode", ["", "observe"])
@pytest.mark.parametrize("is_chunked", [False, True])
def test_a_large_response_arrives(nginx, tally, key, mode: str, is_chunked: bool) -> None:
    def answer(connection, sent, number):
        sent.query.update({"status": ["201"], "is": ["order"], "chunked": ["1" * is_chunked]})
        return usual(connection, sent, number)

    usual, tally._answer, tally.bodies["order"] = tally._answer, answer, SENT
    inner = free_port()
    gateway = nginx(f"location / {{ idempotency keys {mode}; proxy_http_version 1.1; proxy_pass http://127.0.0.1:{inner}; }}", http=store_line() + f"""
        idempotency_anonymous share; idempotency_max_response 1k;
        server {{ listen 127.0.0.1:{inner}; location / {{ idempotency keys; {CLAIM} proxy_http_version 1.1; proxy_pass http://127.0.0.1:{tally.port}; }} }}""")
    with contextlib.ExitStack() as stack:
        service = Execution(gateway, tally, key, stack)
        service.begin_work()
        service.finish(BODY)
        response = service.commit()
    assert (response.status, response.body) == (201, SENT if mode else BODY)
    assert mode or (request(gateway, TARGET, key).body, tally.count()) == (BODY, 1)
