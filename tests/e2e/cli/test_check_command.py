"""The command line of idem check: what it sends, asks and prints."""
import base64
import gzip
import json
import os
import pathlib
import re
import signal
import socket
import ssl
import subprocess
import threading
import urllib.parse

import pytest

from harness.check import ALICE, CALLERS, CHARGE, check, run, shop
from harness.idem import IDEM, at_a_terminal, idem
from harness.wait import wait_until

assert shop


@pytest.fixture
def api(shop):
    return shop(work=0)


@pytest.fixture
def closed(shop):
    """An API that refuses the first request, so that there is only one."""
    return shop(intercept=lambda _: (400, {}))


@pytest.fixture(autouse=True)
def in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


# What people see


def test_the_report_has_a_line_for_each_rule_and_the_fix(shop):
    api = shop(fault="no scope", work=0)
    said = run(api.url, *ALICE, *CHARGE, *CALLERS[:2], "--yes", code=1)
    assert f"at most 28 real requests, and the API may execute each of them:\n  POST {api.url}\n" in said
    assert "/amount raised by 1" in said
    for line in ("passed +replay +the retry got 201 with the first /id", "failed +other-caller +.* the first caller's response",
                 "inconclusive +retry +.* not counted", "not tried +renewed +.* --renewed", "Note: .* --count .*",
                 rf"6 passed, 1 failed, 3 inconclusive, after {len(api.requests)} requests\.", "To fix other-caller: .*"):
        assert re.search(f"^{line}$", said, re.M), line
    assert "\x1b" not in said


def test_the_summary_names_what_was_not_tried(shop):
    api = shop(fault="no scope", work=0)
    said = run(api.url, *ALICE, *CHARGE, "--yes", code=4)
    assert " requests.\n2 not tried: other-caller, renewed.\nOnly --other-caller shows whether one caller can get another's" in said
    said = run(api.url, *ALICE, *CHARGE, *CALLERS, "--yes", code=1)
    assert "not tried" not in said and "Only --other-caller" not in said


def test_nothing_is_sent_or_run_without_a_confirmation(api):
    words = (api.url, *ALICE, *CHARGE, "--count", "touch counted; echo 0", "--settle", "0")
    assert "--yes" in run(*words, code=1, stdin=subprocess.DEVNULL)
    code, seen = at_a_terminal("check", *words, typed="n\n")
    assert code == 1 and re.search(r"at most \d+ real requests.*Send them\? \[y/N\]", seen, re.S)
    assert not api.requests and not os.path.exists("counted")
    code, seen = at_a_terminal("check", *words, typed="y\n")
    assert code == 4 and api.requests


def test_the_help_has_groups_an_example_and_the_contracts():
    text = idem("check", "--help")
    assert all(part in text for part in ("as for curl:", "More evidence:", "Example:\n  idem check https://", "stripe-webhooks"))


@pytest.mark.parametrize("words,said", [
    ((), "no URL given"),
    (("localhost/zqx",), "must begin with https:// or http://"),
    (("file:///zqx",), "must begin with https:// or http://"),
    (("http://me:zqx#zqx@127.0.0.1/",), "the URL is not valid"),
    (("URL", "-H", "Authorization:", "Bearer", "zqx"), "in quotes"),
    (("URL", "-H", "Bearer zqx"), "-H takes headers such as"),
    (("URL", "-H", "@zqx"), "-H: cannot read its file: No such file"),
    (("URL", "-H", "@/dev/null"), "empty"),
    (("URL", *("-H", "A: zqx") * 65), "more than 64 headers"),
    (("URL", "-u", "zqx"), "keep the colon"),
    (("URL", "-F", "a=zqx"), "-F is not supported"),
    (("URL", "--api-key=zqx"), "unrecognized option"),
    (("URL", "--proxy-user=bob:zqx"), "unrecognized option"),
    (("URL", "--other=bob:zqx"), "is ambiguous"),
    (("URL", "-X", "GET"), "GET has no effect"),
    (("URL", "--cacert", "nowhere"), "--cacert: cannot read its file"),
    (("URL", "--contract", "paypal"), '"paypal" is not one of a2a, acp, '),
    (("URL", "--contract", "stripe", "-X", "PUT"), "does not cover PUT"),
    (("URL", "--key-in", "body=id"), "body=/JSON/POINTER"),
    (("URL", "--key-in", "body=/id", *CHARGE), "the key is read from /id in the body, which the request lacks"),
    (("URL", *ALICE, "--other-caller", ALICE[1]), "same credentials"),
    (("URL", *ALICE, "--renewed", "Cookie: s=zqx"), "the request has no header Cookie"),
    (("URL", *CHARGE, "--other-data", CHARGE[-1]), "is the same"),
    (("URL", "--settle", "soon"), '"soon" is not a time'),
    (("URL", "--count", "echo many"), 'must print one number, but printed "many"'),
    (("URL", "--count", "echo 1; echo 2"), "must print one number"),
    (("URL", "--count", "echo no table >&2; exit 3"), "exited with 3: no table"),
    (("URL", "--count", "yes", "--timeout", "100ms"), "did not end within --timeout"),
])
def test_a_mistake_is_explained_before_anything_is_sent(api, words, said):
    printed = run(*(api.url if word == "URL" else word for word in words), "--yes", code=2)
    assert said in printed and "zqx" not in printed and not api.requests


def test_grep_may_count_no_lines(api):
    api.count = f"grep -c charge {api.ledger}"
    assert check(api, *ALICE, *CHARGE).json["counted"]


# Pasted commands

BASIC = "Basic " + base64.b64encode(b"sk_test:").decode()


@pytest.mark.parametrize("words,method,body,headers", [
    (("-d", "a=1", "--data", "b=2", "-u", "sk_test:"), "POST", b"a=1&b=2",
     {"Content-Type": "application/x-www-form-urlencoded", "Authorization": BASIC}),
    (("-sSLiXPUT", "--compressed", "--data-raw", "@x", "-b", "s=1", "-A", "me"), "PUT", b"@x", {"Cookie": "s=1", "User-Agent": "me"}),
    (("--json", '{"a": 1.10}'), "POST", b'{"a": 1.10}', {"Content-Type": "application/json", "Accept": "application/json"}),
    (("-d", "@body"), "POST", b"{}", {}),
    (("--data-binary", "@body", "-H", "Content-Length: 99", "-H", "Accept:", "-H", "X-Empty;"), "POST", b"{\r\n}\n",
     {"Accept": None, "X-Empty": "", "Content-Length": "5"}),
    (("--data-urlencode", "note=a b&c", "--oauth2-bearer", "t"), "POST", b"note=a%20b%26c", {"Authorization": "Bearer t"}),
    (("--request", "DELETE", "-H", "@headers"), "DELETE", b"", {"X-Api-Key": "k", "X-Tenant": "t", "Content-Type": None}),
    (("-u", "@user"), "POST", b"", {"Authorization": BASIC}),
])
def test_a_pasted_command_sends_what_curl_would(closed, words, method, body, headers):
    pathlib.Path("body").write_bytes(b"{\r\n}\n")
    pathlib.Path("headers").write_bytes(b"\xef\xbb\xbfX-Api-Key: k \r\n\r\nX-Tenant:t")
    pathlib.Path("user").write_bytes(b"sk_test:\r\n")
    run("curl", *words, "--url", closed.url + "?a=b%20c", "--yes", code=3)
    request, = closed.requests
    assert (request.command, request.path, request.body) == (method, "/charges?a=b%20c", body)
    assert {name: request.headers[name] for name in headers} == headers


def test_a_file_in_utf_16_is_refused(api):
    pathlib.Path("headers").write_text(ALICE[1], encoding="utf-16")
    assert "save it as UTF-8" in run(api.url, "-H", "@headers", "--yes", code=2)


UUID = "[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-8[0-9a-f]{3}-[0-9a-f]{12}"


@pytest.mark.parametrize("words,key_of,form", [
    ((*CHARGE, "-H", "idempotency-key: abc"), lambda r: r.headers["Idempotency-Key"], UUID),
    ((*CHARGE, "-H", 'X-Idempotency-Key: "abc"'), lambda r: r.headers["X-Idempotency-Key"], f'"{UUID}"'),
    ((*CHARGE, "-H", "PayPal-Request-Id: order_0123456789abcdefgh"), lambda r: r.headers["PayPal-Request-Id"], "order_012[0-9a-f]{15}"),
    ((*CHARGE, "-H", "Repeatability-Request-ID: 1"), lambda r: r.headers["Repeatability-Request-ID"], UUID),
    ((*CHARGE, "--key-in", "X-Once"), lambda r: r.headers["X-Once"], UUID),
    (("--json", '{"amount":1, "idempotency_key" : "a\\"b"}'), lambda r: json.loads(r.body).get("idempotency_key"), UUID),
    (("--json", '{"a":{"seq":7,"amount":1}}', "--key-in", "body=/a/seq"), lambda r: str(json.loads(r.body)["a"].get("seq", "")), r"\d{15}"),
    (("-d", "txn=1&amount=1", "--key-in", "form=txn"), lambda r: dict(urllib.parse.parse_qsl(r.body.decode())).get("txn"), UUID),
    ((*CHARGE, "--key-in", "query=once"), lambda r: r.query.get("once"), UUID),
])
def test_new_keys_take_the_place_and_the_form_of_the_pasted_one(shop, words, key_of, form):
    api = shop(work=0, key_of=lambda request: key_of(request) or None)
    api.url += "?once=1"
    report = check(api, *ALICE, *words, counted=False)
    assert not report.failed and {"new-key", "replay", "other-body", "missing-key", "malformed-key"} <= report.passed
    assert re.fullmatch(form, key_of(api.requests[0]))
    assert all(len([name for name in request.headers if "idempotency" in name.lower()]) <= 1 for request in api.requests)


@pytest.mark.parametrize("body,other", [
    ('{"customer":7,"amount":19.90,"big":12345678901234567890}', '{"customer":7,"amount":20.90,"big":12345678901234567890}'),
    ('{"to":"acct_1","note":"r\\u00e9nt"}', '{"to":"acct_1","note":"r\\u00e9ntx"}'),
    ("account=5&items[0][quantity]=2", "account=5&items[0][quantity]=3"),
    ('{"customer_id":7,"to":"acct_1","sent_at":1700000000}', None),
    ("<order>1</order>", None),
])
def test_the_other_body_changes_nothing_that_names_somebody(api, body, other):
    report = check(api, *ALICE, "-d", body, counted=False)
    assert {request.body.decode() for request in api.requests} == {body, other or body}
    assert ("other-body" in report.not_tried) == (other is None)


def test_another_caller_may_be_a_user_or_come_from_a_file(shop):
    def basic(user):
        return "Basic " + base64.b64encode(user).decode()

    api = shop(work=0, callers={basic(b"a:1"): "alice", basic(b"a:2"): "alice", basic(b"b:"): "bob"})
    api.url = api.url.replace("//", "//a:1@")
    pathlib.Path("renewed").write_text(f"Authorization: {basic(b'a:2')}\n")
    assert {"no-credentials", "other-caller", "renewed"} <= check(api, *CHARGE, "--other-caller", "b:", "--renewed", "@renewed").passed


# Connections


def test_a_private_ca_is_trusted_only_if_it_is_named(shop, certificate):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*certificate)
    api = shop(tls=context)
    assert "--cacert FILE" in run(api.url, *ALICE, "--yes", code=3) and not api.requests
    report = check(api, *ALICE, *CHARGE, "--cacert", certificate[0])
    assert report.json["verdict"] == "passed"


@pytest.mark.parametrize("status", [301, 303, 307])
def test_no_redirect_is_followed(shop, api, status):
    front = shop(intercept=lambda _: (status, {}, ("Location", api.url)))
    said = run(front.url, "-L", *ALICE, *CHARGE, "--yes", code=4 if status == 303 else 3)
    assert not api.requests and (status == 303 or "give the final URL" in said)


def test_an_api_that_cannot_be_reached_is_an_error_also_in_json():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        assert "cannot be reached" in run("http://127.0.0.1:%d/" % closed.getsockname()[1], "--yes", "--json", code=3)
    assert json.loads(run.out)["requests"] == 0 and "cannot be reached" in json.loads(run.out)["error"]


def test_a_response_is_bounded_in_size_even_if_it_is_compressed(shop):
    api = shop(intercept=lambda _: (200, gzip.compress(bytes(5 << 20)), ("Content-Encoding", "gzip")))
    assert "may have been executed: its body exceeds 4 MB" in run(api.url, "--yes", code=3)


@pytest.fixture
def silent(shop):
    end = threading.Event()
    yield shop(intercept=lambda _: end.wait(60) and (500, {}))
    end.set()


def test_a_response_is_bounded_in_time(silent):
    assert "within --timeout" in run(silent.url, "--yes", "--timeout", "200ms", code=3)


@pytest.mark.parametrize("counting", [False, True])
def test_ctrl_c_ends_it_and_the_process_list_shows_no_credential(silent, counting):
    words = ("--count", "echo $$ > pid.new; mv pid.new pid; exec sleep 60") if counting else ()
    with subprocess.Popen([IDEM, "check", silent.url + "?k=zqx", "-H", "X-Api-Key: zqx", "-uzqx:", "--yes", *words],
                          stderr=subprocess.PIPE, text=True,
                          preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as process:
        wait_until(lambda: silent.requests or os.path.exists("pid"))
        listed = pathlib.Path(f"/proc/{process.pid}/cmdline").read_text()
        process.send_signal(signal.SIGINT)
        said = process.communicate(timeout=20)[1]
    assert "zqx" not in listed
    assert process.returncode == -signal.SIGINT and f"interrupted after {len(silent.requests)} request" in said
    assert not counting or not os.path.exists("/proc/" + pathlib.Path("pid").read_text().strip())


# Secrets

SECRETS = ("-H", "X-Api-Key: zqx-key", "-H", "X-Unheard-Of: zqx", "-b", "s=zqx%2Bcookie", "-d", "amount=1&client_secret=zqx1")


def with_secrets(api):
    return api.url.replace("//", "//zqx2:zqx%20pass@") + "/T0zqx1234567890abcdef?k=zqx%2Fquery#zqx"


def echo(request):
    plain = [request.path, urllib.parse.unquote(request.path), request.body.decode(), *request.headers.values(),
             base64.b64decode(request.headers["Authorization"].split()[1]).decode()]
    return [text for each in plain if "zqx" in each or "Basic" in each for text in (each, each.upper())]


@pytest.mark.parametrize("json_option", [(), ("--json",)])
def test_an_error_that_echoes_credentials_is_masked(shop, json_option):
    api = shop(intercept=lambda request: (401, {"error": {"message": f"Invalid \x1b[2J\u009b\u202e {echo(request)[number]} given"}}))
    for number in range(16):
        said = run(with_secrets(api), *SECRETS, "--yes", *json_option, code=3)
        assert "Invalid ?[2J" in said and "Give valid credentials" in said and re.fullmatch(r"[ -~\n]*", said)
        assert "zqx" not in said.lower() and api.requests[0].headers["Authorization"][6:12] not in said
    assert len(echo(api.requests[0])) == 16


@pytest.mark.parametrize("body", ['{"pwd":"zqx-fish","pin":4711}', "pwd=zqx-fish&pin=4711", "<a pwd='zqx-fish' pin='4711'/>"])
def test_an_error_that_echoes_the_body_is_masked(shop, body):
    api = shop(intercept=lambda request: (400, {"message": f"wrong: {request.body.decode()}"}))
    said = run(api.url, "-d", body, "--yes", code=3).split("idem: ")[-1]
    assert "wrong: " in said and "zqx" not in said and "4711" not in said


@pytest.mark.parametrize("path,shown", [("/zqx3Jd8sLq2m", "/***"), ("/v1/1/x8f2zqx0/crm", "/v1/1/***/crm"), (";sid=zqxAB", ";***")])
def test_a_short_token_in_the_path_is_masked(closed, path, shown):
    assert f"POST {closed.url}{shown}\n" in run(closed.url + path, "--yes", code=3)


def test_a_short_token_is_masked_in_base64_too(shop):
    api = shop(intercept=lambda _: (401, {"message": "unknown: " + base64.b64encode(b"zqx-token").decode()}))
    assert '"unknown: ***"' in run(api.url, "-H", "Authorization: Bearer zqx-token", "--yes", code=3)


def test_the_password_in_the_command_that_counts_is_masked(api):
    assert "zqx" not in run(api.url, "--count", "echo postgres://me:zqx@db/shop >&2; exit 2", "--yes", "--json", code=2)


@pytest.mark.parametrize("json_option", [(), ("--json",)])
def test_verdicts_quote_no_value_of_a_response(shop, json_option):
    api = shop(fault="no guard", callers=None, work=0,
               result=lambda number, request: {"\x1b[2J " + request.headers["X-Api-Key"]: {"id": f"zqx-session-{number}"}})
    said = run(with_secrets(api), *SECRETS, "--yes", *json_option, code=1)
    assert "a new /?[2J ***/id" in said and "zqx" not in said and re.fullmatch(r"[ -~\n]*", said)
