"""idempotency_defaults lies below every directive, wherever each stands."""
import gzip
import pathlib
import re
import subprocess

import pytest

from harness.client import request
from harness.gateway import ROOT
from harness.idem import IDEM
from harness.outcomes import problem
from harness.stores import store_line
from harness.tokens import Signer, pay, publish, refusal
from harness.wait import wait_until

pytestmark = [pytest.mark.memory_only("the store is not the subject"), pytest.mark.level("off", reason="each scenario selects its own")]

ON, OFF, OWN = "idempotency_defaults 0.4;", "idempotency_defaults off;", "idempotency_doubt_status 409;"
CONTRACT, NO_CONTRACT = "idempotency_contract acp; idempotency_in_doubt reject;", "idempotency_contract off;"


@pytest.mark.parametrize("http, server", [("", ""), (ON, ""), ("", ON), (ON, OFF), (OWN, ON), (ON, OWN), (ON + CONTRACT, ""), (CONTRACT, ON), (OWN + CONTRACT, "")])
def test_the_innermost_level_counts_and_any_directive_wins(nginx, tally, http, server):
    locations = ["", ON, OFF, OWN, OWN + ON, CONTRACT, NO_CONTRACT, ON + NO_CONTRACT]
    gateway = nginx(f"idempotency keys; {server}" + "".join(
        f"location /{number} {{ {own} proxy_pass http://127.0.0.1:{tally.port}; }}" for number, own in enumerate(locations)), http=store_line() + http)
    for number, own in enumerate(locations):
        written = http + server + own
        expected = 502 if written.rfind(ON) > written.rfind(OFF) and OWN not in written else 409
        assert request(gateway, f"/{number}?drop=1", f"k{number}").status == expected, own


def test_a_contract_wins(guarded, key):
    assert request(guarded(ON, "idempotency_contract stripe;"), "/a?drop=1", key).status == 500


def test_what_is_printed_can_stand_in_its_place(guarded, key):
    printed = subprocess.check_output([IDEM, "defaults", "0.4"], text=True)
    assert printed == subprocess.check_output([IDEM, "defaults"], text=True)
    for directives in (printed, ON):
        gateway = guarded(directives + "proxy_read_timeout 50ms;")
        assert problem(request(gateway, "/a?gate=never", key)) == "in-progress" and "600000 ms more" in gateway.log()


def test_a_level_has_only_directives_that_it_can_set():
    table = pathlib.Path(ROOT, "nginx/setup/directives.c").read_text("utf-8")
    used = set(re.findall(r"^\w+", subprocess.check_output([IDEM, "defaults"], text=True), re.M))
    plain = re.findall(r"^SETTING\((\w+)", pathlib.Path(ROOT, "src/http/settings.def").read_text("utf-8"), re.M)
    assert used and used - {f"idempotency_{name}" for name in plain} <= set(re.findall(r'ngx_string\("(\w+)"\),[^}]*offsetof', table))


def test_an_unknown_level_is_refused_with_the_known_ones(nginx):
    code, said = nginx("idempotency_defaults 0.9;", run=False).test()
    assert code != 0 and "levels: 0.4" in said
    for words in (["defaults", "0.9"], ["serve", "-u", "http://127.0.0.1:1", "--defaults", "0.9", "--print-config"]):
        done = subprocess.run([IDEM, *words], capture_output=True, text=True, check=False)
        assert done.returncode == 2 and re.search("levels(:| are) 0.4", done.stderr)


@pytest.mark.parametrize("words, status, mentions", [
    ((), 409, 1), (("--defaults", "0.4"), 502, 0), (("--defaults", "off"), 409, 0), (("--defaults", "0.4", "--set", "doubt_status=409"), 409, 0)])
def test_idem_serve_mentions_the_level_until_one_is_chosen(serve, key, words, status, mentions):
    served = serve(*words, scope=None).ready()
    assert request(served, "/a?drop=1", key, headers=[("Authorization", "alice")]).status == status
    wait_until(lambda: ": guarding " in served.said())
    assert served.said().count("--defaults 0.5") == mentions


def test_the_policy_tells_clients_of_the_new_statuses(guarded):
    for level, told in ((ON, True), (OFF, False)):
        page = request(guarded(level, "location = /policy { idempotency_policy /; }"), "/policy", method="GET", headers=[("Accept", "text/html")]).body
        assert (b"may have status 504" in page, b"may be 502 or 504" in page) == (told, told)


@pytest.mark.parametrize("coding, pack", [("identity", bytes), ("gzip", gzip.compress)])
def test_a_replay_resumes_after_the_last_event_of_its_client(guarded, tally, key, coding, pack):
    events = [b"id: 10\ndata: id: 1\n\n", b"data: b\r\nid:1\r\n\r\n", b"id: 1\ndata: c\n\n", b"id: 3\ndata: d\n\n"]
    whole = tally.bodies["it"] = pack(b"".join(events))
    target = f"/?is=it&h=Content-Type:text/event-stream&h=Content-Encoding:{coding}"
    gateway, plain = guarded(ON), guarded()

    def after(last, *more, at=gateway):
        answer = request(at, target, key, headers=[("Last-Event-ID", last), *more])
        return answer.body, answer.get("Content-Encoding")

    assert after("") == after("") == after("7") == after("1", ("Idempotency-Attempt", "1")) == (whole, coding)
    assert [after(last) for last in ("10", "1", "3")] == [(b"".join(events[n:]), None) for n in (1, 2, 4)]
    assert tally.count("/") == 1
    assert after("", at=plain) == after("1", at=plain) == (whole, coding)


@pytest.mark.parametrize("level, required, code", [(ON, "off", None), (ON, "on", "key-missing"), ("", "off", "key-invalid")])
def test_an_empty_key_in_a_body_counts_as_absent(guarded, tally, level, required, code):
    gateway = guarded(f"{level} idempotency_required {required}; idempotency_key body=/key or $http_idempotency_key;")
    assert [problem(request(gateway, "/", body=b'{"key":""}')) for _ in range(2)] == [code] * 2
    assert tally.count("/") == (0 if code else 2) and "unguarded" not in gateway.log()
    assert problem(request(gateway, "/", '""')) == "key-invalid"


def test_a_token_for_another_purpose_is_refused(guarded, tally, tmp_path, key):
    signer = Signer()
    gateway = guarded(ON, f"""
        idempotency_token {publish(tmp_path / "jwks.json", signer.jwk)};
        add_header Caller $idempotency_caller always;
        location /any {{ idempotency keys; proxy_pass http://127.0.0.1:{tally.port}; }}""", workers=1)
    for kind in None, "JWT", "at+jwt", "application/own-at+jwt":
        assert problem(pay(gateway, key, signer.token({"typ": kind}))) is None
    for kind in "logout+jwt", "application/SecEvent+JWT":
        token = signer.token({"typ": kind})
        accepted = pay(gateway, kind, token, "/any")  # and now cached
        assert problem(accepted) is None and accepted.get("Caller")
        assert "not an access token" in refusal(pay(gateway, key, token))
        assert pay(gateway, None, token, method="GET").get("Caller") is None
