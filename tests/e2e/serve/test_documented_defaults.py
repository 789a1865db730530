"""A gateway that sets nothing behaves as the defaults in docs/gateway/settings.md say."""
import json
import uuid

import pytest

from harness import settings_page
from harness.client import request
from harness.outcomes import problem

pytestmark = pytest.mark.disk_only

ALICE = ("Authorization", "alice")


def read_defaults():
    return {name.removeprefix("idempotency_"): value for name, value in settings_page.read_defaults().items()}


def read_policy(gateway):
    policy = json.loads(request(gateway, "/keys", method="GET", body=None, headers=[("Accept", "application/json")]).body)
    key = policy["key"]
    return {
        "key": "header " + key["fields"][0].title(), "required": "on" if key["required"] else "off", "key_syntax": key["syntax"],
        "key_format": key["format"], "key_length": f"{key['min_length']} {key['max_length']}", "fingerprint_body": policy["fingerprint"]["body"],
        "ttl": f"{policy['expires_after_seconds'] / 3600:g}h", "wait": f"{policy['wait_seconds']:g}s", "retry_after": f"{policy['retry_after_seconds']}s",
        "max_response": f"{policy['max_response_bytes'] / (1 << 20):g}m", "in_doubt": policy["in_doubt"], "store_error": policy["store_error"],
        "conflict_status": next(str(each["status"]) for each in policy["problems"] if each["code"] == "in-progress"),
    }


def try_out(gateway, tally):
    """Returns the value of each setting that a client or the backend can see."""
    def once(target, *headers, **more):
        return request(gateway, target, str(uuid.uuid4()), headers=headers or [ALICE], **more)

    def retry(target, *headers, first=(ALICE,), suffix="", **more):
        key = str(uuid.uuid4()) + suffix
        request(gateway, target, key, headers=first, **more)
        return request(gateway, target, key, headers=headers or first, **more)

    once("/ids")
    late = problem(once("/slow?gate=late"))
    tally.open("late")
    return {
        "late": "10m" if late == "in-progress" else "0",
        "methods": "POST PATCH" + " optional PUT DELETE" * retry("/a", method="PUT").replayed,
        "anonymous": "refuse" if problem(once("/a", ("Accept", "*/*"))) == "scope-missing" else "share",
        "new_credential": "refuse" if problem(retry("/a", ("Authorization", "renewed"))) == "caller-changed" else "execute",
        "other_host": "replay" if retry("/a", ALICE, ("Host", "b.example"), first=(ALICE, ("Host", "a.example")), suffix="-1").replayed else "refuse",
        "session_cookies": "replay" if retry("/a?h=Set-Cookie:sid=1").get("Set-Cookie") else "hide",
        "request_ids": "add" if tally.seen("/ids")[0].header("X-Request-Id") else "off",
    }


def test_a_gateway_has_the_defaults_that_are_shown(serve, tally):
    gateway = serve("--policy", "/keys", "--set", "/slow proxy_read_timeout=100ms", scope=None).ready()
    seen, told = read_policy(gateway) | try_out(gateway, tally), read_defaults()
    assert seen == {name: told[name] for name in seen}
