"""The gateway's log names each path that gets keys but has no route."""
import itertools
import re
import string
import uuid

import pytest

from harness.client import request
from harness.wait import wait_until

ROUTE = ("--route", "POST /charges")
WORDS = ["".join(letters) for letters in itertools.product(string.ascii_lowercase[:10], repeat=2)]


def send(served, *targets, **more):
    for target in targets:
        request(served, target, str(uuid.uuid4()), **more)


def read_named(served):
    return re.findall(r"idempotency: (.*) came with an idempotency key .*\[route-missing\]$", served.said(), re.M)


def end_for_named(served):
    assert served.end() == 0
    return read_named(served)


@pytest.mark.parametrize("words", [ROUTE, ("--guard", "/charges")])
def test_an_innocent_path_does_not_hide_a_renamed_one(serve, words):
    served = serve(*words).ready()
    send(served, "/users/0/avatar")
    wait_until(lambda: read_named(served))
    send(served, *(f"/users/{number}/avatar" for number in range(50)), "/v2/charges")
    assert end_for_named(served) == ["POST /users/{id}/avatar", "POST /v2/charges"]


def test_nothing_is_said_of_requests_that_need_no_route(serve):
    served = serve(*ROUTE, "--route", "POST /login off", "--set", "/search idempotency=off").ready()
    send(served, "/charges", "/login", "/search", "/wp-login.php?status=404", "/private?status=401")
    send(served, "/orders", method="GET")
    request(served, "/keyless", None)
    send(served, "/lost?drop=1")
    assert end_for_named(served) == ["POST /lost"]


def test_each_method_that_writes_and_each_header_for_keys_counts(serve):
    served = serve(*ROUTE).ready()
    for method in ("GET", "OPTIONS", "POST", "PUT", "PATCH", "DELETE"):
        send(served, f"/{method.lower()}", method=method)
    request(served, "/older", None, headers=[("X-Idempotency-Key", "order-1")])
    request(served, "/empty", None, headers=[("Idempotency-Key", "")])
    assert sorted(end_for_named(served)) == ["DELETE /delete", "PATCH /patch", "POST /older", "POST /post", "PUT /put"]


def test_only_a_4xx_shows_that_a_path_needs_no_route(serve):
    served = serve(*ROUTE).ready()
    statuses = {"created": 201, "moved": 303, "invalid": 400, "limited": 429, "failed": 500, "down": 503}
    send(served, *(f"/{name}?status={status}" for name, status in statuses.items()))
    assert sorted(end_for_named(served)) == ["POST /created", "POST /down", "POST /failed", "POST /moved"]


def test_the_note_can_be_silenced(serve):
    served = serve(*ROUTE, "--set", "silence=route-missing").ready()
    send(served, "/v2/charges")
    assert end_for_named(served) == []


def test_similar_paths_leave_room_for_another(serve):
    served = serve(*ROUTE).ready()
    send(served, *(f"/api/users/{word}/avatar" for word in WORDS), "/api/v2/charges")
    named = end_for_named(served)
    assert "POST /api/v2/charges" in named and len(named) < 15


def test_a_path_that_a_flood_has_hidden_is_named_later(serve, clock):
    served = serve(*ROUTE, "--set", "main env=IDEM_CLOCK", env=clock.environment).ready()
    send(served, *(f"/{word}" for word in WORDS), "/v2/charges")
    served.logged(len(WORDS) + 1)
    clock.set(minutes=2)
    send(served, "/v2/charges")
    named = end_for_named(served)
    assert "POST /v2/charges" in named and 30 < len(named) < 35


def test_secrets_and_unusual_bytes_stay_out_of_the_log(serve):
    served, secret = serve(*ROUTE).ready(), "Hq7TzcV1vGWJxfSe0fSAs9K5PALDzqxWm"
    send(served, f"/hooks/{secret}?token={secret}", "/users/ann@example.com", "/a/x%0Ay%22%1B", "/", "/z" * 2000)
    *named, long = sorted(end_for_named(served))
    assert named == ["POST /", "POST /a/{id}", "POST /hooks/{id}", "POST /users/{id}"]
    assert len(long) < 200 and secret not in served.said()
