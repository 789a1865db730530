"""What a gateway does without any setting, and the line "defaults", which changes nothing."""
import gzip
import subprocess

import pytest

from harness.client import request
from harness.embedded import PROGRAM
from harness.outcomes import problem
from harness.stores import store_line
from harness.tokens import Signer, pay, publish, refusal


def start_adapter(*words):
    return subprocess.run([PROGRAM, "threads", "0", "memory:", *words], input="", capture_output=True, text=True, check=False)


def test_the_line_defaults_changes_nothing_wherever_it_stands(guarded, serve, tmp_path, key):
    line = "idempotency_defaults 0.5;"
    (tmp_path / "idem.conf").write_text("defaults 0.5\nroute PUT /a defaults=0.5\n")
    gateways = [guarded(line * 2, line, http=store_line() + line), serve("--config", str(tmp_path / "idem.conf"), "--defaults", "0.5").ready(),
                serve(env={"IDEM_SERVE_DEFAULTS": "0.5"}).ready(), serve("--set", "defaults=0.5").ready()]
    for number, gateway in enumerate(gateways):
        assert [request(gateway, "/a", f"{key}-{number}", method="PUT").replayed for _ in range(2)] == [False, True]
    assert start_adapter("defaults=0.5").returncode == 0


@pytest.mark.parametrize("level", ["off", "0.4"])
def test_another_level_is_refused(nginx, serve, tmp_path, level):
    (tmp_path / "idem.conf").write_text(f"defaults {level}\n")
    adapter = start_adapter(f"defaults={level}")
    refusals = [nginx(f"idempotency_defaults {level};", run=False).test(), (adapter.returncode, adapter.stderr)]
    for words in ["--defaults", level], ["--config", str(tmp_path / "idem.conf")], ["--route", f"POST /a defaults={level}"]:
        gateway = serve(*words)
        refusals.append((gateway.process.wait(30), gateway.said()))
    for code, said in refusals:
        assert code != 0 and "must be removed" in said, said


def test_a_setting_of_an_outer_block_overrides_the_default(guarded):
    gateway = guarded(http=store_line() + "idempotency_required off;")
    assert request(gateway, "/a").status == 200


def test_an_outer_block_may_list_502_for_locations_that_set_both_lists(guarded, key):
    gateway = guarded("idempotency_unknown 504;", "idempotency_retryable 502;")
    assert [request(gateway, "/a?status=502", key).replayed for _ in range(2)] == [False, False]


def test_the_policy_tells_clients_of_the_statuses_of_a_timeout_and_a_doubt(guarded):
    page = request(guarded("", "location = /policy { idempotency_policy /; }"), "/policy", method="GET", headers=[("Accept", "text/html")]).body
    assert b"may have status 504" in page and b"may be 502 or 504" in page


@pytest.mark.parametrize("coding, pack", [("identity", bytes), ("gzip", gzip.compress)])
def test_a_replay_resumes_after_the_last_event_of_its_client(guarded, tally, key, coding, pack):
    events = [b"id: 10\ndata: id: 1\n\n", b"data: b\r\nid:1\r\n\r\n", b"id: 1\ndata: c\n\n", b"id: 3\ndata: d\n\n"]
    whole = tally.bodies["it"] = pack(b"".join(events))
    target = f"/?is=it&h=Content-Type:text/event-stream&h=Content-Encoding:{coding}"
    gateway = guarded()

    def after(last, *more):
        answer = request(gateway, target, key, headers=[("Last-Event-ID", last), ("Accept-Encoding", "gzip"), *more])
        return answer.body, answer.get("Content-Encoding")

    assert after("") == after("") == after("1", ("Idempotency-Attempt", "1")) == (whole, coding)
    assert after("7") == (b"".join(events), coding if coding == "identity" else None)
    assert [after(last) for last in ("10", "1", "3")] == [(b"".join(events[n:]), None) for n in (1, 2, 4)]
    assert tally.count("/") == 1


def test_a_body_with_several_codings_is_replayed_as_it_is(guarded, tally, key):
    packed = tally.bodies["it"] = gzip.compress(gzip.compress(b"paid"))
    gateway = guarded()
    answers = [request(gateway, "/?is=it&h=Content-Encoding:gzip,gzip", key, headers=[("Accept-Encoding", "gzip")]) for _ in range(2)]
    assert [(each.replayed, each.body, each.get("Content-Encoding")) for each in answers] == [(is_replay, packed, "gzip,gzip") for is_replay in (False, True)]


def test_a_body_is_also_replayed_as_it_is_if_its_codings_stand_in_two_lines(guarded, tally, key):
    packed = tally.bodies["it"] = gzip.compress(gzip.compress(b"paid"))
    gateway = guarded()
    answers = [request(gateway, "/?is=it" + "&h=Content-Encoding:gzip" * 2, key, headers=[("Accept-Encoding", each)]) for each in ("gzip", "identity")]
    assert [(each.replayed, each.body) for each in answers] == [(False, packed), (True, packed)]


@pytest.mark.parametrize("required, code", [("off", None), ("on", "key-missing")])
def test_an_empty_key_in_a_body_counts_as_absent(guarded, tally, required, code):
    gateway = guarded(f"idempotency_required {required}; idempotency_key body=/key or $http_idempotency_key;")
    assert [problem(request(gateway, "/", body=b'{"key":""}')) for _ in range(2)] == [code] * 2
    assert tally.count("/") == (0 if code else 2) and "unguarded" not in gateway.log()
    assert problem(request(gateway, "/", '""')) == "key-invalid"


def test_a_token_for_another_purpose_is_refused(guarded, tally, tmp_path, key):
    signer = Signer()
    gateway = guarded("", f"""
        idempotency_token {publish(tmp_path / "jwks.json", signer.jwk)};
        add_header Caller $idempotency_caller always;""", workers=1)
    for kind in None, "JWT", "at+jwt", "application/own-at+jwt":
        assert problem(pay(gateway, key, signer.token({"typ": kind}))) is None
    for kind in "logout+jwt", "application/SecEvent+JWT":
        token = signer.token({"typ": kind})
        assert "not an access token" in refusal(pay(gateway, key, token))
        assert pay(gateway, None, token, method="GET").get("Caller") is None
