"""JSON is compared by value also within gzip, and a switch to that keeps the records."""
import gzip

import pytest

from harness.client import request
from harness.outcomes import problem

ORDER, SAME, OTHER = b'{"a":1,"b":2}', b'{"b": 2, "a": 1}', b'{"a":1,"b":3}'


@pytest.fixture
def send(nginx, tally, key):
    """Each location stands for a gateway with another setting."""
    gateway = nginx("idempotency keys; idempotency_fingerprint $request_method; idempotency_fingerprint_body json unpack;" + "".join(
        f"location /{name} {{ {own} proxy_pass http://127.0.0.1:{tally.port}; }}"
        for name, own in [("raw", "idempotency_fingerprint_body raw;"), ("json", "idempotency_fingerprint_body json;"), ("unpack", "")]))

    def one(setting, body, packed_at=None):
        more = {"body": gzip.compress(body, mtime=packed_at), "headers": [("Content-Encoding", "gzip")]} if packed_at else {"body": body}
        answer = request(gateway, "/" + setting, key, **more)
        return "replayed" if answer.replayed else problem(answer) or "executed"
    return one


def test_packed_json_is_compared_by_value(send, tally):
    assert send("unpack", ORDER, 1) == "executed" and tally.requests[0].body == gzip.compress(ORDER, mtime=1)
    assert [send("unpack", SAME, 2), send("unpack", SAME), send("unpack", OTHER, 1)] == ["replayed", "replayed", "key-reused"]
    assert send("unpack", ORDER + b" " * 2**20, 1) == "key-reused"


@pytest.mark.parametrize("before, after, packed_at", [("raw", "json", None), ("raw", "unpack", 1), ("json", "unpack", 1)])
def test_the_same_bytes_are_replayed_after_a_switch(send, before, after, packed_at):
    assert send(before, ORDER, packed_at) == "executed"
    assert [send(after, ORDER, packed_at), send(after, OTHER, packed_at)] == ["replayed", "key-reused"]
