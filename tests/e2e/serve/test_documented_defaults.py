"""A gateway that sets nothing behaves as the defaults in docs/gateway/settings.md say, at each level."""
import json
import re
import uuid

import pytest

from harness import settings_page
from harness.client import request
from harness.idem import idem
from harness.outcomes import problem
from harness.tokens import ISSUER, Signer, publish

pytestmark = pytest.mark.disk_only

ALICE = ("Authorization", "alice")


def read_defaults(level, in_nginx=False):
    """Returns the default that each entry shows for this level."""
    return {name.removeprefix("idempotency_"): value for name, value in settings_page.read_defaults(level, in_nginx).items()}


def test_what_idem_defaults_prints_is_what_the_levels_change():
    usual = read_defaults("off", in_nginx=True)
    for level in ("0.4", "0.5"):
        changed = {name: value for name, value in read_defaults(level, in_nginx=True).items() if value != usual[name]}
        assert changed == dict(re.findall(r"^idempotency_(\w+) +(.*);$", idem("defaults", level), re.M))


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


def try_out(gateway, tally, token):
    """Returns the value of each setting that a client or the backend can see, among those that a level changes."""
    def once(target, *headers, **more):
        return request(gateway, target, str(uuid.uuid4()), headers=headers or [ALICE], **more)

    def retry(target, *headers, first=(ALICE,), suffix="", **more):
        key = str(uuid.uuid4()) + suffix
        request(gateway, target, key, headers=first, **more)
        return request(gateway, target, key, headers=headers or first, **more)

    tally.bodies["events"] = b"id: 1\ndata: a\n\nid: 2\ndata: b\n\n"
    retry("/asked?drop=1")
    once("/ids")
    late = problem(once("/slow?gate=late"))
    tally.open("late")
    return {
        "late": "10m" if late == "in-progress" else "0",
        "doubt_status": "5xx" if once("/a?drop=1").status == 502 else "409",
        "resume": "off" if b"data: a" in retry("/a?is=events&h=Content-Type:text/event-stream", ALICE, ("Last-Event-ID", "1")).body else "on",
        "empty_key": {"key-missing": "absent", "key-invalid": "invalid"}[problem(once("/body", body=b'{"key":""}'))],
        "token_type": "access" if once("/jwt", ("Authorization", f"Bearer {token}")).status == 401 else "any",
        "methods": "POST PATCH" + " optional PUT DELETE" * retry("/a", method="PUT").replayed,
        "anonymous": "refuse" if problem(once("/a", ("Accept", "*/*"))) == "scope-missing" else "share",
        "new_credential": "refuse" if problem(retry("/a", ("Authorization", "renewed"))) == "caller-changed" else "execute",
        "other_host": "replay" if retry("/a", ALICE, ("Host", "b.example"), first=(ALICE, ("Host", "a.example")), suffix="-1").replayed else "refuse",
        "redirects": "record" if retry("/a?status=307&h=Location:/b").replayed else "release",
        "ask_proof": {1: "explicit", 2: "status"}[tally.count("/asked")],
        "status_lists": "coupled" if retry("/lists?status=403").replayed else "independent",
        "session_cookies": "replay" if retry("/a?h=Set-Cookie:sid=1").get("Set-Cookie") else "hide",
        "replay_coding": "recorded" if retry("/a?gz=1&text=a").get("Content-Encoding") else "accepted",
        "request_ids": "add" if tally.seen("/ids")[0].header("X-Request-Id") else "off",
    }


@pytest.mark.parametrize("level", ["off", "0.4", "0.5"])
def test_a_gateway_has_the_defaults_that_are_shown(serve, tally, tmp_path, level):
    signer = Signer()
    (tmp_path / "idem.conf").write_text(f"""
        guard /
        policy /keys
        set /slow proxy_read_timeout=100ms
        route POST /body key=body=/key
        route POST /lists unknown="500 502 504"
        route POST /asked ask=/lookup?status=404
        route POST /jwt caller="oidc {ISSUER} keys={publish(tmp_path / 'jwks.json', signer.jwk)}"
    """)
    gateway = serve("--config", str(tmp_path / "idem.conf"), "--defaults", level, scope=None).ready()
    seen, told = read_policy(gateway) | try_out(gateway, tally, signer.token({"typ": "logout+jwt"})), read_defaults(level)
    assert seen == {name: told[name] for name in seen}
