"""Each helper under its framework's compression, CORS and sessions, behind the recipe of docs/guides/clients.md.

POST /login starts a session. POST /charges needs it, makes a charge and answers with 2 KB of JSON; its middleware sets the
session's cookie again.
"""
import contextlib
import json
import uuid
import zlib

import pytest

from harness.client import Http1
from shop import UNDER_MIDDLEWARE, case

ORIGIN = "https://shop.example"
pytestmark = pytest.mark.sweep
each = pytest.mark.parametrize("name", [case(name) for name in UNDER_MIDDLEWARE])


def send(shop, target, key, cookie="", body=b"{}", origin=ORIGIN, coding="gzip"):
    client = Http1(shop.gateway.port, timeout=60)
    client.send(target, key, body, headers=[("Origin", origin), ("Accept-Encoding", coding), ("Cookie", cookie),
                                            ("Content-Type", "application/json")])
    return client


def post(*arguments, **more):
    with send(*arguments, **more) as client:
        return client.read()


def login(shop):
    return post(shop, "/login", None).get("Set-Cookie").split(";")[0]


def assert_readable(response):
    """As a browser reads it."""
    assert response.all("Access-Control-Allow-Origin") == [ORIGIN] and response.all("Access-Control-Allow-Credentials") == ["true"]
    window = {None: None, "gzip": 31, "deflate": -15}[response.get("Content-Encoding")]
    return json.loads(zlib.decompress(response.body, window) if window else response.body)


@each
@pytest.mark.parametrize("coding", ["gzip", "deflate", "identity"])
def test_a_page_reads_the_first_response_a_replay_and_a_refusal(shop, coding):
    cookie = login(shop)
    first, again, refusal = (post(shop, "/charges", shop.key, cookie, body, coding=coding) for body in (b"{}", b"{}", b"[]"))
    assert [(response.status, response.replayed) for response in (first, again, refusal)] == [(201, False), (201, True), (422, False)]
    assert assert_readable(first) == assert_readable(again) == {"padding": "x" * 2000}
    assert assert_readable(refusal)["type"].endswith("key-reused")
    assert shop.database.column("SELECT count(*) FROM charges, idem.cells WHERE charges.xmin = cells.xmin") == [1]
    assert (len(first.all("Set-Cookie")), again.all("Set-Cookie")) == (1, [])


@each
def test_a_replay_does_not_admit_another_origin(shop):
    cookie = login(shop)
    assert post(shop, "/charges", shop.key, cookie).status == 201
    again = post(shop, "/charges", shop.key, cookie, origin="https://other.example")
    assert again.replayed and again.all("Access-Control-Allow-Origin") == []


@each
def test_without_a_key_the_middleware_still_compresses(shop):
    response = post(shop, "/charges", None, login(shop))
    assert response.get("Content-Encoding") == "gzip" and assert_readable(response) == {"padding": "x" * 2000}


@each
def test_without_a_login_nothing_is_charged(shop):
    response = post(shop, "/charges", shop.key)
    assert response.status in (401, 403) and response.all("Access-Control-Allow-Origin") == [ORIGIN] and shop.database.charges() == []


@pytest.mark.parametrize("name", ["under_python-fastapi"])
def test_logins_with_sessions_of_their_own_do_not_exhaust_the_pool(shop):
    cookie, count = login(shop), 60  # The pool has 15 connections, and FastAPI has 40 threads.
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(send(shop, f"/charges?together={count}", str(uuid.uuid4()), cookie)) for _ in range(count)]
        assert [client.read().status for client in clients] == [201] * count
    assert len(shop.database.charges()) == count
