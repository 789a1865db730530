"""What idem report makes of logs in every wrapping, order and size."""
import datetime
import gzip
import json
import lzma
import os
import pathlib
import re
import subprocess
import sys
import uuid

import pytest

from harness.gateway import BUILD
from harness.idem import IDEM, at_a_terminal, idem
from observer import log_options


def line(second=0, zone=0, **members):
    time = datetime.datetime.fromtimestamp(1772373900 + second, datetime.timezone(datetime.timedelta(hours=zone)))
    return json.dumps({
        "time": time.isoformat(), "client": "192.0.2.1", "method": "POST", "uri": "/pay", "status": 201, "bytes": 120, "seconds": 0.012,
        "idempotency": "missing", "attempt": "", "traceparent": "", "id": "", "label": "", "mode": "observe", "code": "key-missing", "route": "/",
        "agent": "app", "caller": "ann", "auth": "authorization", "credential": "ann", "key": "", "digest": "d", "cause": "", "secret_id": "s",
        "request_id": uuid.uuid4().hex, "failure": "", "warnings": "", **members}, separators=(",", ":"), ensure_ascii=False) + "\n"


def keyed(second=0, result="executed", **members):
    return line(second, **{"idempotency": result, "attempt": "1" * (result == "executed"), "code": "", "key": "k:36", "id": "i", "digest": "e", **members})


def report(log, *words):
    return json.loads(idem("report", "--json", *words, input=log if isinstance(log, bytes) else "".join(log).encode()))


def duplicates(found):
    return found["duplicates"]["keyed"], found["duplicates"]["keyless"]


LOG = [line(), line(1), keyed(2), "idem: a message\n", keyed(3, "replayed"), line(4, method="GET", mode="", code="")]
BYTES = "".join(LOG).encode()


@pytest.mark.parametrize("wrap", [
    "gateway-1  | {}".format, "\033[36mgateway-1  | \033[0m2026-03-01T14:05:00.123456789Z {}".format,
    "[pod/idem-5d8f7-x2x/idem] 2026-03-01T14:05:00.123456789Z {}".format, "2026-03-01T14:05:00.1Z stdout F {}".format,
    "Mar 01 14:05:00 host idem[71]: {}".format, lambda text: text.replace("\n", "\033[0m\r\n"), lambda text: text.replace(":201,", ':"201",'),
    lambda text: json.dumps({"_PID": "71", "MESSAGE": text.strip(), "X": [1, {"uri": 2}]}) + "\n",
    '2026-03-01T14:05:00Z {{app="idem", note="a \\"}}"}}   {}'.format, "2026-03-01T14:05:00Z {{}} {}".format,
    lambda text: json.dumps({"labels": {"app": "idem"}, "line": text.strip(), "timestamp": "2026-03-01T14:05:00Z"}) + "\n",
    lambda text: f"EVENTS\t3161\t1772373900000\tecs/idem\t{text.strip()}\t1772373900000\n", lambda text: f"    {json.dumps(text)},\n",
    lambda text: json.dumps({"log": text, "stream": "stdout", "time": "2027-01-01T00:00:00.1Z"}) + "\n"])
def test_a_collector_changes_nothing(wrap):
    found = report(map(wrap, LOG))
    assert found == report(LOG) and duplicates(found) == (1, 1)
    assert found["lines"] == {"total": 6, "skipped": 1, "repeated": 0, "reads": 1}


def test_compression_and_encoding_change_nothing():
    start = gzip.compress(BYTES[:700])
    for data in (gzip.compress(BYTES), start + gzip.compress(BYTES[700:]), start + BYTES[700:], BYTES[:-1], bytes(300000) + BYTES,
                 BYTES.decode().encode("utf-16"), BYTES.decode().encode("utf-8-sig")):
        assert report(data) == report(LOG)


def test_damage_is_counted_or_named():
    forged = f'2026/03/01 14:05:00 [error] 7#7: request: "POST /{line()}'
    found = report([" " * 600000 + line(), line()[:99] + "\n", forged, line(time="5m"), "{}\n", *LOG])
    assert (found["lines"]["skipped"], found["requests"]) == (6, 4)
    found = report(gzip.compress("".join(map(line, range(2000))).encode())[:-9000])
    assert 1000 < found["requests"] < 2000 and "truncated" in found["warnings"][0]


def decisions(found):
    return [decision["code"] for decision in found["decisions"]]


def test_an_export_may_begin_with_its_newest_line():
    log = [keyed(status=500), keyed(1, "replayed"), *map(line, range(2, 9000))]
    assert report(reversed(log)) == report(log) and report(log)["duplicates"]["recovered"] == 1


def test_compressed_data_in_the_middle_of_a_pipe_is_named():
    for packed, command in ((lzma.compress(BYTES), "xz"), (gzip.compress(BYTES), "gzip")):
        assert "Not ready" in idem("report", input=BYTES + packed, code=1) and f"<({command} -dc FILE)" in idem.said


@pytest.mark.parametrize("member", ["mode", "failure", "warnings"])
def test_lines_that_lack_a_needed_member_are_refused_unless_they_are_left_out(member):
    log = [json.dumps({name: value for name, value in json.loads(keyed()).items() if name != member}) + "\n", keyed(3600, key="l:36")]
    assert idem("report", input="".join(log).encode(), code=1) == ""
    assert f'"{member}"' in idem.said and "missing from 1 line" in idem.said and "--since" in idem.said
    found = report(log, "--since", "2026-03-01T15:00:00Z")
    assert found["ready"] and found["requests"] == 1


def test_unknown_members_change_nothing():
    assert report([keyed(defaults="0.5", other="x")]) == report([keyed()])


def under(options, second, **members):
    return keyed(second, **{**log_options(options), "key": f"{second}:36", "digest": str(second), **members})


@pytest.mark.parametrize("change, expected", [
    ("set=ttl=7d", ["token-expires"]), ("set=/hooks token=off", ["token-expires"]), ("admin-token-file=t", ["token-expires"]),
    ("token=keys.json", [])])
def test_a_finding_holds_until_a_setting_changes_that_concerns_it(change, expected):
    assert decisions(report([under("upstream=u", 0, warnings="token-expires"), under(f"upstream=u&{change}", 1)])) == expected


@pytest.mark.parametrize("options, members, expected", [
    ("listen=1", {"gateway": "b"}, ["stores-differ"]), ("listen=2", {}, []), ("listen=2&token=k", {}, ["settings-differ"]),
    ("listen=1", {"store": "redis://b"}, ["stores-differ"])])
def test_gateways_side_by_side_must_agree(options, members, expected):
    usual = {"store": "lmdb:/keys", "gateway": "a"}
    first = [under("listen=1", second, **usual) for second in (0, 100)]
    assert decisions(report(first + [under(options, second, **usual | members) for second in (1, 101)])) == expected
    assert decisions(report(first + [under(options, second, **usual | members) for second in (95, 200)])) == ["stores-differ"] * ("gateway" in members)


@pytest.mark.parametrize("until, expected", [(52, []), (99, ["settings-differ"]), (101, ["settings-differ"])])
def test_a_replica_must_not_go_on_observing_beside_a_guard(until, expected):
    guarding = [under("listen=1&observe=off", second, mode="guard") for second in (50, 100)]
    observing = [under("listen=1&observe=on", second, mode="observe") for second in (0, until)]
    assert decisions(report(observing + guarding)) == expected


@pytest.mark.parametrize("retries, omitted", [(2, []), (3, ["1"]), (7, ["5"])])
def test_a_list_of_examples_says_how_many_it_omits(retries, omitted):
    log = "".join([keyed(0), *(keyed(1 + second, "replayed") for second in range(retries))])
    assert re.findall(r"and (\d+) more, which only the log has", idem("report", input=log.encode())) == omitted


@pytest.mark.parametrize("store, reminds", [("redis://keys", True), ("lmdb:/keys", False)])
def test_ready_reminds_of_the_replicas_of_a_shared_store(store, reminds):
    assert ("pass the logs of all" in idem("report", input=under("listen=1", 0, store=store).encode())) == reminds


@pytest.mark.parametrize("members, change, expected", [
    ({"warnings": "header-ignored=X-Org"}, "scope=$http_x_api_key", "header-ignored"), ({"warnings": "host-ignored=b.example"}, "set=namespace=1", "host-ignored"),
    ({"key": "", "key_header": "x-github-delivery"}, "set=key=$http_x_key", "contract"), ({"key": "", "key_header": "x-dedup"}, "set=key=$http_x_key", "key-not-found"),
    ({"auth": "x-api-key"}, "token=k", "not-seen-again"), ({"uri": "/refund"}, "whoami=/me /id", "not-seen-again")])
def test_a_change_vouches_for_nothing_that_it_cannot_cure_or_has_not_met(members, change, expected):
    log = [under("upstream=u", 0, **members), under(f"upstream=u&{change}", 1)]
    assert decisions(report(log)) == [expected]
    found = report(log, "--accept", f"{expected},timeout")
    assert found["ready"] and [text.split()[0] for text in found["warnings"][-2:]] == ["You", "--accept"]


def test_earlier_traffic_does_not_make_refusals_rare():
    log = [under("listen=1", second) for second in range(300)]
    assert decisions(report([*log, under("listen=1&token=k", 300, result="invalid", code="token-invalid")])) == ["path-unguarded"]


def test_tenants_are_found_before_their_keys_collide_and_get_one_scope():
    log = [under("token=k", second, id=host, host=f"{host}.example", warnings="header-ignored=X-Org") for second, host in enumerate("ab")]
    assert [each["options"] for each in report(log)["decisions"]] == [["--scope", "$host $http_x_org $idempotency_caller"]] * 2


def test_cut_lines_and_a_memory_store_get_no_all_clear():
    good = keyed()
    assert decisions(report([good, good[:200]])) == [] and decisions(report([good, *[good[:200] + "\n"] * 3])) == ["unread"]
    assert decisions(report([keyed(store="memory:")])) == ["memory-store"]


def test_a_path_without_traffic_is_not_switched_on():
    log = [under("guard=/pay&set=/pay/old idempotency=keys observe", 0)]
    assert "keys observe" in report(log)["recommendation"]["whole_command"]
    assert decisions(report(log, "--", "idem", "serve", "--guard", "/")) == ["not-observed"]


def test_damaged_options_make_no_command():
    for text in (under("upstream=10.0.0.1", 0).replace("10.0.0.1", "[IP]"), under("upstream=u%0Anginx sh", 0), under("x;y=1", 0)):
        found = report([text])
        assert decisions(found) == ["options-unknown"] and found["recommendation"]["whole_command"] is None


def test_every_warning_of_the_gateway_is_shown():
    found = report([keyed(warnings="request-signed;label-sensitive;store-too-small;of-a-later-version")])
    assert decisions(found) == ["request-signed", "store-too-small", "of-a-later-version"] and "label-sensitive" in found["warnings"][0]


def test_the_harm_in_its_row_decides_whether_a_warning_is_a_decision():
    rows = map(json.loads, subprocess.check_output([os.path.join(BUILD, "scripts/docs/tables")]).splitlines())
    harms = {row["code"]: row["harm"] for row in rows if row["table"] == "warnings" and "gateway" in row}
    del harms["key-not-found"]  # The report judges missing keys by the whole log.
    found = report(keyed(key=f"{code}:36", digest=code, warnings=code) for code in harms)
    assert set(decisions(found)) == {code for code, harm in harms.items() if harm != "note"}


def test_many_notes_hide_no_harmful_warning_and_a_cut_code_is_none():
    notes = [keyed(key=f"{number}:36", digest=str(number), warnings=f"label-sensitive={number}") for number in range(1000)]
    assert decisions(report([*notes, keyed(warnings=f"scope-constant={'x' * 235};token")])) == ["scope-constant"]


@pytest.mark.parametrize("log, stopped", [
    ([line(), line(4)], 1), ([line(), line(7)], 0), ([line(), line(4), line(8)], 1), ([line(), line(20, seconds=18.0)], 1),
    ([line(), line(method="PUT", digest="e"), line()], 0), ([line(), line(uri="/other", digest="e"), line()], 1), ([line(method="PUT"), line(method="PUT")], 0)],
    ids=["soon", "late", "window of the first", "slow", "edit between", "other path between", "no POST"])
def test_the_offer_of_double_submit_follows_its_rules(log, stopped):
    assert [f"about {stopped} of" in offer["text"] for offer in report(log)["offers"]] == [True] * stopped


def test_logs_may_overlap_and_come_in_any_order(tmp_path):
    one, other = [line(second) for second in (0, 500, 1000)], [line(second, zone=2) for second in (60, 561, 941)]
    for name, lines in (("a", one), ("b", other), ("c", one[1:])):
        (tmp_path / name).write_text("".join(lines))
    for found in (report([], *(tmp_path / name for name in "abca")), report(one + other + one), report(other + one)):
        assert (found["requests"], duplicates(found), found["approximate"]) == (6, (0, 2), False)
    assert duplicates(report(one + other, "--window", "61s")) == (0, 3)
    assert '"log-secret-file"' in report([*one, line(5, secret_id="t")])["warnings"][0]


@pytest.mark.parametrize("log, expected", [
    ([line(status=422), line()], (0, 0)), ([line(status=499), line()], (0, 1)),
    ([keyed(0, "in_progress"), keyed(1)], (1, 0)), ([keyed(), keyed(100)], (1, 0)), ([keyed(0, "released", status=503), keyed()], (0, 0)),
    ([keyed(0, "", status=499), keyed()], (0, 0)), ([line(status=301), line(status=301)], (0, 0)),
    ([keyed(), keyed(0, "replayed", key="l:36", secret_id="t")], (1, 0)),
    ([keyed(key="k:1"), keyed(key="k:1", caller="bob", credential="bob", digest="f", id="j")], (0, 0))],
    ids=["rejected", "client left", "overtaken", "two stores", "released", "left before the claim", "moved", "two secrets", "two counters"])
def test_what_counts_as_a_duplicate(log, expected):
    assert duplicates(report(log)) == expected


def test_risks_are_named_and_outages_relax_nothing():
    assert "meant as new operations" in report([keyed(), keyed(3600, "replayed")])["warnings"][0]
    found = report([keyed(), keyed(1, "store_error", code="store-unavailable"), line(code="token-invalid", status=401)])
    assert found["recommendation"]["set"] == [] and "still refuses" in found["warnings"][0]
    assert report(LOG[-1:])["recommendation"] is None


@pytest.mark.parametrize("stray", [
    keyed(1, "in_doubt", code="outcome-unknown"), keyed(1, "in_progress", code="in-progress"), keyed(1, "not_kept", code="response-not-kept"),
    line(key="l:36", code="scope-missing", status=401), line(uri="/", code="token-invalid", status=404)],
    ids=["in doubt", "running", "not kept", "logged out", "scanner"])
def test_a_duplicate_or_a_rejected_request_does_not_weaken_the_guard(stray):
    shown = idem("report", input=(keyed() + stray).encode())
    assert shown.endswith("\n  --observe off\n") and "This refuses 1 (see the warnings)" in shown


def test_an_expired_token_is_no_reason_to_change_the_scope():
    expired = line(key="k:36", caller="", credential="old", code="token-invalid", status=401)
    for log in ([expired, keyed(1)], [keyed(credential="first"), expired, keyed(1, "replayed")]):
        assert report(log)["recommendation"]["unguarded"] == []


@pytest.mark.parametrize("mode", ["guard", "observe"])
def test_the_advice_to_change_a_guarded_scope_names_the_former_one(mode):
    found = report([keyed(mode=mode), keyed(1, caller="renewed", credential="renewed", mode=mode)])
    assert '"whoami"' in found["recommendation"]["unguarded"][0]
    assert ("former-scope" in " ".join(found["warnings"])) == (mode == "guard")


def test_caller_changed_leaves_no_path_unguarded():
    found = report([keyed(), keyed(1, "mismatch", caller="renewed", credential="renewed", code="caller-changed")])
    assert found["recommendation"]["unguarded"] == [] and '"whoami"' in " ".join(found["warnings"])


def test_a_client_that_fails_everywhere_gets_one_rule():
    log = [line(uri=f"/{letter}/do", key=f"{letter}:36", code="scope-missing") for letter in "abcdefghijklmnopqrstuvwxyz"]
    found = report([*log, keyed(key="other:36")])
    assert found["recommendation"]["set"] == ["/ idempotency=keys observe", "/pay idempotency=keys"]
    assert "for the sake of 26 requests" in found["warnings"][0]


def test_ids_are_folded_and_names_are_not():
    ids = ["7", str(uuid.UUID(int=7)), "cus_NffrFeUfNV2Hib", "ann@example.com", "order-7", "01ARZ3NDEKTSV4RRFFQ69G5FAV"]
    assert [row["route"] for row in report(line(uri=f"/v1.0/oauth2/{each}/payment_intents?a=1") for each in ids)["routes"]] == \
        ["POST /v1.0/oauth2/{id}/payment_intents"]


def test_mistakes_are_refused_with_their_cure(tmp_path):
    for data in (b"", b'2026-03-01T14:05:00+00:00 192.0.2.1 "POST / HTTP/1.1" 200 3 0.001s executed\n'):
        assert idem("report", input=data, code=1) == "" and "--log-format json" in idem.said
        assert ("the log is empty" in idem.said) == (not data)
    for path in (tmp_path, tmp_path / "absent"):
        assert idem("report", "-", path, input=BYTES, code=1) == "" and str(path) in idem.said
    for words in (["--window", "0"], ["--json", "--html"], ["--", "log"], ["--", "idem", "serve", "--store", "redis://:hunter2@host"]):
        assert "hunter2" not in idem("report", *words, input=BYTES, code=2) + idem.said
    assert at_a_terminal("report")[0] == 2


ODD = "<img src=x>&amp;\033[2J\n\u202e\udcff'"
ODD_LOG = (line(**dict.fromkeys(["agent", "auth", "method", "code", "warnings", "key_header", "label", "client"], ODD), uri="/" + ODD) + keyed(cause=ODD)).encode(errors="surrogateescape")


def test_logged_text_stays_text():
    for words in ([], ["--nginx"], ["--json"], ["--html"]):
        shown = idem("report", *words, input=ODD_LOG)
        assert shown.isascii() and shown.replace("\n", "").isprintable()
    assert "<img" not in shown


def test_a_key_of_any_script_is_shown_as_text():
    labels = ["заказ-\u202e1", "я" * 200]
    log = "".join(keyed(second, label=f"{label} POST /pay", key=f"{number}:36", id=str(number), digest=str(number), traceparent="00-trace")
                  for number, label in enumerate(labels) for second in (0, 100)).encode()
    assert [each["label"] for each in report(log)["examples"]["executed"]] == ["заказ-?1 POST /pay", "я" * 127]
    rows = [row for row in idem("report", input=log).splitlines() if row.endswith("  trace")]
    assert "  заказ-?1  " in rows[0] and len(rows[0]) == len(rows[1])


def test_a_route_of_any_script_is_shown_as_text():
    log = "".join(keyed(second, route="POST /заказ\u202e1", uri="/заказ") for second in (0, 100)).encode()
    for words in ([], ["--html"]):
        assert "POST /заказ?1" in idem("report", *words, input=log)


@pytest.mark.release
def test_a_long_path_leaves_the_figures_on_the_screen(browser, tmp_path):
    path = "/" + "/".join(["subscriptions"] * 12)
    log = "".join(keyed(second, uri=uri, route=f"POST {uri}", id=uri, key=f"{len(uri)}:36") for uri in (path, "/pay") for second in (0, 100)).encode()
    assert max(len(row) for row in idem("report", input=log).splitlines() if "subscriptions" not in row) <= 140
    page = tmp_path / "report.html"
    page.write_text(idem("report", "--html", input=log))
    browser.look(1280)
    browser.open(page.as_uri())
    browser.value("for (const part of document.querySelectorAll('details')) part.open = true")
    assert path in browser.text(".evidence")
    browser.screenshot(tmp_path / "report.png")
    assert browser.value("[...document.querySelectorAll('.table')].every(table => table.scrollWidth === table.clientWidth)")


@pytest.mark.release
def test_the_page_plots_every_request_and_needs_nothing_else(browser, tmp_path):
    page = tmp_path / "report.html"
    page.write_text(idem("report", "--html", input=ODD_LOG + "".join(map(line, range(90000, 0, -900))).encode()))
    browser.open(page.as_uri())
    assert "<img src=x>&amp;" in browser.text("body") and "--observe off" in browser.text("pre")
    assert browser.text("h1").startswith("Not ready") and browser.text(".figures").startswith("0 double executions")
    assert browser.value("[...document.querySelectorAll('figure:first-child text')].filter((_, i) => i % 2 == 0).map((tick) => tick.textContent)") == ["0", "1", "2"]
    browser.look(375)
    assert browser.value("document.documentElement.scrollWidth") <= 375
    assert browser.value("document.querySelectorAll('[src], [href], script').length") == 0
    assert browser.value("[...document.querySelectorAll('figure:first-child rect')].reduce((sum, bar) => sum + +bar.textContent.split(' ')[1], 0)") == 102


@pytest.mark.sweep
def test_ten_million_distinct_requests_fit_in_200_mb():
    """With -s, it prints the processor time and the memory."""
    names = ["".join(chr(97 + int(digit)) for digit in f"{number:04}") for number in range(10000)]
    block = "".join(keyed(time="TIME", uri=f"/{name}/@@@@/pay", agent=f"shop/{name}.@@@@ (Linux)", key=f"01234567{name}@@@@:36", id="0" * 56 + name + "@@@@",
                          label=f"{uuid.uuid4()} POST /pay", **dict.fromkeys(["caller", "credential", "digest"], f"01234567{name}@@@@"))
                    for name in names[:1000]).encode()
    # Linux counts a parent's peak in its child's ru_maxrss, so a small process starts the command, and prints its usage.
    measure = ("import resource, subprocess, sys; subprocess.call(sys.argv[1:]); used = resource.getrusage(resource.RUSAGE_CHILDREN); "
               "print(); print(used.ru_utime + used.ru_stime, used.ru_maxrss, end='')")
    with subprocess.Popen([sys.executable, "-c", measure, IDEM, "report", "--json"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        for second, name in enumerate(names):
            process.stdin.write(block.replace(b"@@@@", name.encode()).replace(b"TIME", json.loads(line(second))["time"].encode()))
        process.stdin.write((line(10000) + line(10001)).encode())
        process.stdin.close()
        report, _, usage = process.stdout.read().rpartition(b"\n")
    found, (seconds, kilobytes) = json.loads(report), map(float, usage.split())
    print(f"{seconds:.1f} s, {kilobytes / 1024:.0f} MB")
    assert (found["requests"], duplicates(found), found["approximate"]) == (10_000_002, (0, 1), True)
    assert kilobytes * 1024 < 200e6 or b"__asan_init" in pathlib.Path(IDEM).read_bytes()
