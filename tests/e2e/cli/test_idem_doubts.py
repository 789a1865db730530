"""The command shows, selects and releases keys in doubt."""
import os
import re
import subprocess

import pytest

from harness.admin import Admin, admin_location
from harness.client import Http1, request
from harness.idem import IDEM, Store, at_a_terminal, idem
from harness.wait import wait_until

pytestmark = pytest.mark.durable_only
RISK = "may still be running"


@pytest.fixture
def gateway(guarded):
    """Its labels are so long that a scan cuts the notes off."""
    started = guarded(f"idempotency_label '$http_idempotency_key {'x' * 240}';", "location /idem/ { idempotency_status; }")
    for key, script in [("reset-1", "drop=1"), ("reset-2", "drop=1"), ("proxy", "status=504"), ("done", "")]:
        request(started, f"/a?{script}", key)
    return started


def names(store, *words):
    return {key["label"].split()[0] for key in store.list(*words)}


def test_the_table_has_the_note_only_if_asked(gateway, tally):
    store = Store(gateway)
    doubt, = store.list("--cause", "status-504", "--backend", "127.0.0.1", "--since", "1h")
    note = [doubt[name] for name in ("cause", "backend", "gateway", "sent_at", "in_doubt_since")]
    assert note[:2] == ["status-504", f"127.0.0.1:{tally.port}"]
    assert store("list", "--label", "proxy", "--wide").split()[-7:-2] == store("list", "--cause", "status-504").split()[-7:-2] == note
    assert store("list", "--label", "proxy").splitlines()[1][135:] == doubt["label"]
    shown = store("get", "proxy")
    assert all(text in shown for text in [*note, RISK])


@pytest.mark.each_store("ci")
def test_filters_release_only_their_keys_in_doubt(gateway, tally):
    store = Store(gateway)
    shown = store("resolve", "--retry", "--cause", "reset", "--dry-run", "--yes")
    assert store.get("reset-1")["id"] in shown and RISK in shown and shown.endswith("\n2 keys would be released\n")
    store("resolve", "--retry", "--cause", "reset", code=1, stdin=subprocess.DEVNULL)
    assert RISK in idem.said and "pass --yes" in idem.said
    for other in (("--backend", "127.0.0.2"), ("--until", "1h"), ("--scope", "bob"), ("--older", "1h"), ("--label", "done")):
        assert store("resolve", "--retry", "--yes", "--cause", "reset", *other, code=None) == "0 keys released\n" and idem.code == 0
        assert idem.said.count(f"reset (127.0.0.1:{tally.port})") == idem.said.count("status-504") == 1
    assert store("resolve", "--retry", "--yes", "--cause", "reset").endswith("\n2 keys released\n")
    with Http1(gateway.port) as client:
        client.send("/b?gate=g", "reset-1")
        wait_until(lambda: tally.count("/b"))
        assert store("resolve", "--retry", "--yes", "--quiet", "--older", "0") == "1 key released\n"
        assert names(store) == {"done", "reset-1"}
        tally.open("g")


def test_a_response_of_any_script_is_shown_as_text(gateway, tmp_path):
    store = Store(gateway)
    (tmp_path / "response").write_text("HTTP/1.1 201 Created\nContent-Type: text/plain\n\nзаказ\u202e1\nоплачен")
    store("resolve", "--done", str(tmp_path / "response"), "--yes", "proxy")
    assert "bytes: заказ?1\n" in idem.said
    assert store("get", "proxy").endswith("\nзаказ?1\nоплачен\n")


def test_a_release_by_label_matches_whole_words(gateway):
    store = Store(gateway)
    request(gateway, "/a?drop=1", "reset-10")
    assert idem("resolve", "--st", store.uri, "--retry", "-qy", "--state", "in_doubt", "--label", "reset-1") == "1 key released\n"
    assert names(store, "--label", "reset-1") == {"reset-10"}


def test_only_the_versions_that_were_shown_are_released(gateway):
    store = Store(gateway)
    ours, its = os.openpty()
    with subprocess.Popen([IDEM, "resolve", "-s", store.uri, "--retry", "--cause", "reset"], stdin=its, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as process, open(ours, "wb", 0) as keyboard:
        os.close(its)
        asked = b""
        while b"[y/N]" not in asked and (more := process.stderr.read1()):
            asked += more
        store("resolve", "--retry", "--yes", "reset-1")
        for key in ("reset-1", "reset-3"):
            request(gateway, "/a?drop=1", key)
        keyboard.write(b"y\n")
        out, said = process.communicate(timeout=60)
    assert RISK in asked.decode() and process.returncode == 1 and out.endswith(b"1 key released\n") and b"1 key changed" in said
    assert names(store, "--cause", "reset") == {"reset-1", "reset-3"}


def test_each_way_to_release_warns_before_its_question(gateway):
    for words in (("resolve", "--retry", "proxy"), ("forget", "proxy"), ("purge", "--state", "in_doubt")):
        status, seen = at_a_terminal(*words, "-s", Store(gateway).uri, typed="n\n")
        assert status == 1 and re.search(rf"{RISK}.*a second time.*\[y/N\]", seen, re.S)
        assert words[0] == "purge" or "cause status-504" in seen


def test_a_question_about_an_id_names_its_key(guarded, tmp_path):
    gateway = guarded("idempotency_label '$http_idempotency_key $uri';")
    request(gateway, "/a?drop=1", "order-7")
    (doubt,) = Store(gateway).list()
    (tmp_path / "response").write_text("HTTP/1.1 201 Created\n\n", encoding="ascii")
    for words in (("resolve", "--retry"), ("resolve", "--done", str(tmp_path / "response")), ("forget",)):
        status, seen = at_a_terminal(*words, "--id", doubt["id"], "-s", Store(gateway).uri, typed="n\n")
        assert status == 1 and re.search(r"label is order-7 /a\n.*\[y/N\]", seen, re.S)


def test_one_key_is_resolved_quietly_or_in_a_dry_run(gateway):
    store, response = Store(gateway), b"HTTP/1.1 201 Created\n\nok"
    for words in (("--retry",), ("--done", "-")):
        assert "would be resolved" in store("resolve", *words, "--dry-run", "--yes", "proxy", input=response)
    assert store("resolve", "--done", "-", "--yes", "--quiet", "proxy", input=response) == "resolved\n" and idem.said == ""


def test_an_unclear_selection_is_refused(gateway):
    for words in ((), ("--scope", "a"), ("--cause", ""), ("--backend", ""), ("--label", ""), ("--since", "14:05"), ("--cause", "reset", "proxy"),
                  ("--cause", "reset", "--cause", "timeout"), ("--older", "0", "--replace"), ("--older", "0", "--namespace", "/a"),
                  ("--until", "1h", "--until", "0s"), ("--label", "a", "--label", "proxy"), ("--older", "0", "--scope", "a", "--scope", ""),
                  ("--state", "done"), ("--since", "1m", "--until", "1h")):
        Store(gateway)("resolve", "--retry", "--yes", *words, code=2)


@pytest.mark.each_store("ci")
def test_the_doctor_names_each_cause_with_its_cure_and_keeps_its_exit_code(gateway):
    store = Store(gateway)
    said, status = store("doctor", code=None), idem.code
    assert re.search("^warning +2 keys are in doubt with cause reset: .* — .*upstream-idle 50ms.*upstream-idle 0.*background tasks.*tcp_tw_reuse=1", said, re.M)
    assert re.search("^warning +1 key is in doubt with cause status-504: .* — Make that proxy wait", said, re.M)
    wait_until(lambda: "keys: 2 keys are in doubt with cause reset" in idem("doctor", f"http://127.0.0.1:{gateway.port}/idem/"))
    store("resolve", "--retry", "--yes", "--older", "0")
    assert "with cause" not in store("doctor", code=status)


@pytest.mark.release
def test_the_doctor_finds_the_doubt_of_the_only_gateway_after_its_death(guarded, tally, key, tmp_path):
    gateway = guarded("idempotency_lease 600ms;", admin_location(tmp_path))
    store, admin = Store(gateway), Admin(gateway)
    for lost in "ab":
        request(gateway, "/a?drop=1", lost)
    admin("GET", "status")
    wait_until(lambda: "warning" not in admin("GET", "keys?state=in_doubt&limit=1").json, 60)  # the index is built
    with Http1(gateway.port) as client:
        client.send("/b?gate=g", key)
        wait_until(lambda: tally.count("/b"))
        gateway.kill()
    tally.open("g")
    wait_until(lambda: store.list("--cause", "gateway-died"))
    assert re.findall(r"^warning +(\d+) .* with cause (\S+):", store("doctor", code=None), re.M) == [("1", "gateway-died"), ("2", "reset")]


def test_a_release_says_if_its_keys_belong_to_several_callers(gateway):
    request(gateway, "/a?drop=1", "reset-1", headers=[("Authorization", "bob")])
    words = ("resolve", "--retry", "--dry-run", "--label", "reset-1")
    assert "several callers" in Store(gateway)(*words)
    assert "several callers" not in Store(gateway)(*words, "--scope", "bob")


def test_equal_labels_of_different_callers_are_marked_but_not_for_scripts(guarded):
    gateway = guarded("idempotency_label $uri; idempotency_scope $http_x_user verified; idempotency_request_ids keep; idempotency_doubt_caller on;")
    for number, (caller, path) in enumerate([("alice", "/shared"), ("alice", "/own"), ("alice", "/own"), ("bob\x1b[2J", "/shared")]):
        request(gateway, f"{path}?drop=1", f"key-{number}", headers=[("X-User", caller), ("X-Request-Id", f"req-{number}")])
    store = Store(gateway)
    detailed = store("list", "--requests")
    for shown in (detailed, at_a_terminal("list", store.uri)[1]):
        assert re.findall("/.*", shown) == ["/own"] * 2 + ["/shared  (another caller has this label)"] * 2
    assert re.search(r"req-3 +- +bob\?\[2J +/shared", detailed) and "another" not in store("list", "--wide")
