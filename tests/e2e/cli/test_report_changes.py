"""The report follows a file through its changes: mistakes, their cures, and rollbacks."""
import datetime
import json
import re

import pytest

from harness.ports import free_ports
from harness.tally import Tally
from harness.wait import wait_until
from observer import REPORT, log_options, new_key, start_user

pytestmark = pytest.mark.release
user = pytest.fixture(start_user, name="user")

CALLER, WHOAMI, PAY = "caller header Authorization", "caller whoami /me /id", "route POST /pay"


def serve(user, count=1, **request):
    """Sends requests through a gateway with the file as it is, and returns their statuses."""
    with user.serve_file():
        return {user.post(new_key(), body=new_key().encode(), **request).status for _ in range(count)}


def test_the_evidence_goes_by_the_files_route(user):
    route = "POST /repos/{owner}/{repo}/issues"
    user.write_guard(CALLER, f"route {route}")
    with user.serve_file():
        for number in range(20):
            user.post(new_key(), target="/repos/alice/r/issues", body=b"%d" % number)
        for number in range(40):
            user.post(new_key(), target=f"/repos/org{number}/shop{number}/issues", X_Status="404")
    text, report = user.decide("route-fails")[0], user.report()
    assert f"40 of 60 requests on {route}" in text and f"{route} on 201: 20, 404: 40 60 100% 0 40" in text
    assert [(row["route"], row["requests"], row["failed"]) for row in report["evidence"]] == [(route, 60, 40)]
    assert len(report["routes"]) == 41 and f"Whether a retry is recognized on {route}." in text
    user.rewrite(route, f"{route} ask=/issues")  # It cannot cure a 404.
    serve(user, target="/repos/alice/r/issues")
    assert "40 of 61 requests" in user.decide("route-fails")[0]


def test_requests_without_keys_are_counted_by_the_files_route(user):
    user.write_guard(CALLER, "route POST /repos/{owner}/issues", "required off")
    with user.serve_file():
        for owner, key in [("ann", new_key()), ("bob", None), ("eve", None)]:
            user.post(key, target=f"/repos/{owner}/issues")
    user.rewrite("required off", "")
    text, _ = user.decide("not-loaded", "keys-missing")
    assert "2 of 3 requests on POST /repos/{owner}/issues." in text and text.count("issues required=off") == 2


@pytest.mark.parametrize("route, target, words", [
    ("POST /repos/{owner}/:repo/issues", "/repos/ann/shop/issues", "/repos/OWNER/REPO/issues \\"),
    ("PUT,POST /jobs/{id}.json", "/jobs/first.json", "/jobs/ID.json \\"), ("POST /files/*", "/files/ann/a", "/files/NAME \\")])
def test_the_printed_check_has_capitals_for_a_routes_parameters(user, route, target, words):
    user.write_guard(CALLER, f"route {route}")
    serve(user, target=target)
    assert words in user.report()["check_command"]


def test_the_printed_check_avoids_a_path_that_only_failed(user):
    user.write_guard(CALLER, "guard /")
    serve(user, 2, target="/gone", X_Status="404")
    serve(user)
    assert " /pay \\" in user.report()["check_command"]


def test_the_printed_check_avoids_a_route_that_is_gone(user):
    user.write_guard(CALLER, "route POST /pay/{old}")
    serve(user, 2, target="/pay/7")
    user.rewrite("{old}", "{new}")
    serve(user, target="/pay/7")
    assert " /pay/NEW \\" in user.report()["check_command"]


@pytest.mark.parametrize("upstream, codes", [("http://127.0.0.1", ["probe-wrong"]), ("http://localhost", [])])
def test_a_warning_about_the_apis_answers_ends_with_another_upstream(user, upstream, codes):
    user.write_guard(CALLER, PAY)
    serve(user)
    log = user.home / "idem.log"
    log.write_text(log.read_text().replace('"warnings":""', '"warnings":"probe-wrong"'))
    user.rewrite("upstream http://127.0.0.1", f"ttl 7d\nupstream {upstream}")
    serve(user)
    assert [each["code"] for each in user.report()["decisions"]] == codes


@pytest.mark.parametrize("status, code", [(400, "path-unguarded"), (503, "outages")], ids=["another service", "a closed port"])
def test_refusals_under_a_wrong_upstream_end_with_its_cure(user, status, code):
    class Other(Tally):
        def _answer(self, connection, sent, number):
            sent.query["status"] = ["404"]
            return super()._answer(connection, sent, number)

    other = Other()
    right, wrong = (f"upstream http://127.0.0.1:{port}" for port in (user.api.port, other.port if status == 400 else free_ports(1)[0]))
    user.write_guard(WHOAMI, PAY)
    assert serve(user, 5) == {201}
    user.rewrite(right, wrong)
    assert serve(user, 5) == {status}
    other.close()
    assert code in [each["code"] for each in user.report()["decisions"]]
    user.rewrite(wrong, right)
    with user.serve_file():
        early = " ".join(user.shell(REPORT + " || true").split())
    assert "observe=on" not in early and "Run the report again" in early
    assert serve(user) == {201}
    text = user.read_ready_report()
    assert "observe=on" not in text and "later settings may have cured" in text


def test_another_upstream_does_not_cure_a_missing_header(user):
    user.write_guard("caller header X-Api-Key", PAY)
    serve(user, 5)
    user.rewrite("upstream http://127.0.0.1", "upstream http://localhost")
    serve(user, X_Api_Key="ann")
    assert "path-unguarded" in [each["code"] for each in user.report()["decisions"]]


def rewrite_log(user, turns, store_of_b="redis://shared"):
    """Makes a log from the gateway's first and last line. A turn names a machine, one of those lines, and its seconds."""
    log = user.home / "idem.log"
    lines = [json.loads(each) for each in log.read_text().splitlines()]
    start, made = datetime.datetime.fromisoformat(lines[0]["time"]), []
    for machine, name, seconds in turns:
        for second in seconds:
            time = (start + datetime.timedelta(seconds=second)).isoformat()
            unique = {member: f"{len(made):016x}" for member in ("id", "key", "digest", "request_id")}
            store = "redis://shared" if name == "A" else store_of_b
            made.append(lines[0 if name == "A" else -1] | unique | {"time": time, "gateway": machine, "store": store})
    log.write_text("".join(json.dumps(each) + "\n" for each in sorted(made, key=lambda each: each["time"])))


ROLLBACK = [("A", range(0, 10)), ("B", range(10, 20)), ("A", range(20, 100))]


@pytest.mark.parametrize("old, new", [(PAY, f"{PAY} ttl=7d"), ("observe off", "observe on")], ids=["a setting", "the guard"])
@pytest.mark.parametrize("turns, differ", [
    ([("a", *turn) for turn in ROLLBACK], False),
    ([(machine, *turn) for machine in "ab" for turn in ROLLBACK], False),
    ([("a", "AB"[number % 2], range(10 * number, 10 * number + 10)) for number in range(9)], False),
    ([("a", "A", range(0, 12)), ("a", "B", range(10, 22)), ("a", "A", range(20, 100))], False),
    ([("a", "A", range(100)), ("b", "B", range(99))], True),
    ([("a", *turn) for turn in ROLLBACK] + [("b", "B", range(10, 99))], True),
    ([("a", "A", range(100)), ("a", "B", range(99))], True)],
    ids=["one gateway", "replicas", "four times", "old workers", "side by side", "one was left out", "equal names"])
def test_a_rollback_is_no_difference_between_gateways(user, old, new, turns, differ):
    user.write_guard(CALLER, PAY)
    serve(user)
    user.rewrite(old, new)
    serve(user)
    user.rewrite(new, old)
    rewrite_log(user, turns)
    assert [each["code"] for each in user.report()["decisions"]] == ["settings-differ"] * differ


@pytest.mark.parametrize("machine, codes", [("a", []), ("b", ["stores-differ"])])
def test_a_rollback_of_the_store_is_no_difference_between_gateways(user, machine, codes):
    user.write_guard(CALLER, PAY)
    serve(user)
    user.rewrite("lmdb:keys", "lmdb:others")
    serve(user)
    user.rewrite("lmdb:others", "lmdb:keys")
    rewrite_log(user, [(machine if name == "B" else "a", name, seconds) for name, seconds in ROLLBACK], store_of_b="redis://other")
    assert [each["code"] for each in user.report()["decisions"]] == codes


@pytest.mark.parametrize("new, codes", [
    ("store-name h2", ["not-loaded", "retries-repeated"]), ("", ["not-loaded", "retries-repeated"]),
    ("store-name h\nupstream-host api.example", ["not-loaded"]), ("store-name h\nupstream-idle 50ms", [])])
def test_a_changed_line_that_is_not_loaded_needs_a_decision(user, new, codes):
    user.write_guard(CALLER, PAY)
    serve(user)
    # As root, a gateway with store-name would write to /var/lib/idem, so only its log gets that line.
    log = user.home / "idem.log"
    line = json.loads(log.read_text())
    options = re.sub("&store=[^&]*", "&store-name=h", line["options"].removeprefix("1/1 "))
    log.write_text(json.dumps(line | log_options(options)) + "\n")
    user.rewrite("store lmdb:keys", "store-name h")
    user.read_ready_report()
    user.rewrite("store-name h", new)
    assert [each["code"] for each in user.report()["decisions"]] == codes
    assert ("That needs no change" in user.shell(REPORT)) == (not codes)


def test_an_empty_pipe_gives_way_to_the_files_log(user):
    user.write_guard(CALLER, PAY)
    with user.serve_file():
        user.post(new_key())
        user.post(new_key(), body=b"2")
        wait_until(lambda: (user.home / "idem.log").read_text().count("\n") == 2)
    text = user.shell(": | idem report")
    assert "2 requests from" in text and "standard input is empty, so the report reads the log-file of idem.conf" in text
    assert "1 request from" in user.shell("head -n 1 idem.log | idem report")
    assert "the log is empty" in user.shell(": | idem report -", code=1)
    user.rewrite("log-file idem.log", "")
    assert "the log is empty" in user.shell(": | idem report", code=1)


@pytest.mark.parametrize("observe, words", [("on", "A guard would have refused these"), ("off", "The guard refused these")])
def test_an_outage_names_what_failed(user, observe, words):
    user.write_guard(WHOAMI, PAY)
    user.rewrite("observe off", f"observe {observe}")
    serve(user)
    serve(user, 2, caller="bob", X_Status="500")  # Whoami fails, too.
    text, _ = user.decide("outages")
    assert f"Repair whoami [outages] The gateway could not use whoami for 2 requests. {words} with 503." in text
