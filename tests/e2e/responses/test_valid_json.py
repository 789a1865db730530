"""Every JSON text that Idem writes is valid (RFC 8259, in strict UTF-8), whatever bytes went into it."""
import contextlib
import json
import os
import pathlib
import random
import subprocess
import urllib.parse

import pytest

from harness.client import request
from harness.embedded import Service
from harness.gateway import ROOT, open_files
from harness.idem import IDEM, idem, uri
from harness.status import LOCATION, get
from harness.tokens import Signer, b64, bearer, publish
from harness.wait import wait_until

SIGNER = Signer("HS256")
# Not UTF-8: stray, cut, overlong, a surrogate, beyond Unicode. Then what JSON escapes, and what only resembles a value.
PIECES = [b"\xff", b"\x80", b"\xc3\xff", b"\xe2\x82", b"\xc0\xaf", b"\xe0\x80\xaf", b"\xed\xa0\x80", b"\xf4\x90\x80\x80",
          b'"', b"\\", b"\x01", b"\x1f", b"\x7f", b"\\ud800", "é€😀".encode(), b"NaN", b"-", b"01", b"1e999"]
RANDOM = random.Random(os.environ.get("IDEM_TEST_SEED", "1"))
# Each alone, at random, and so long that a limit cuts a character at each of its bytes.
TEXTS = [*PIECES, *(b"".join(RANDOM.choices(PIECES, k=6)) for _ in range(8)), *(b"x" * n + "😀".encode() * 80 for n in range(4))]
ALL = b"".join(PIECES)
CONTRACTS = sorted(path.stem for path in pathlib.Path(ROOT, "contracts").glob("*.conf"))


def valid(data):
    return json.loads(data.decode("utf-8"), parse_constant=lambda name: pytest.fail(f"{name} in {data}"))


def header(text):
    return text.decode("latin-1")


def quoted(text):
    """As one parameter of a directive."""
    return b'"' + text.replace(b"\\", b"\\\\").replace(b'"', b'\\"') + b'"'


def included(tmp_path, text):
    (tmp_path / "odd.conf").write_bytes(text)
    return f"include {tmp_path}/odd.conf;"


def printed(*words):
    """The lines of a command's output, of which there is at least one."""
    run = subprocess.run([IDEM, *words], capture_output=True, timeout=60, check=False)
    assert run.stdout, run.stderr
    return [valid(line) for line in run.stdout.splitlines()]


@pytest.mark.release
def test_own_answers_are_valid(nginx, tally, tmp_path):
    template = """idempotency_answer default '{"in":"$http_x_text","bare":$http_x_text,"number":$arg_none,"body":$request_body,
                  "detail":$idempotency_answer_detail,"location":$idempotency_answer_location,"claim":[$claim,"$claim"]}';"""
    token = f"idempotency_token {publish(tmp_path / 'jwks.json', SIGNER.jwk)}; idempotency_token_claim $claim /claim optional;"
    places = {"problem": token, "template": token + template, "jsonrpc": "idempotency_contract jsonrpc;",
              "stripe": "idempotency_contract stripe;", "acp": "idempotency_contract acp;", "openai": "idempotency_contract openai; idempotency_required on;",
              **{name: f"idempotency_contract {name}; idempotency_key $http_idempotency_key; idempotency_jsonrpc tools/call; idempotency_first_sent off;"
                 for name in ("a2a", "repeatable-requests")}}
    assert set(places) >= {name for name in CONTRACTS if "'{" in pathlib.Path(ROOT, f"contracts/{name}.conf").read_text("utf-8")}
    gateway = nginx("".join(f"""location /{name} {{ idempotency keys; {lines} idempotency_max_response 1k;
                                proxy_pass http://127.0.0.1:{tally.port}; }}""" for name, lines in places.items()))
    statuses = set()
    for n, text in enumerate([*TEXTS, b"1\0", b"[true\0]"]):
        field = header(text.replace(b"\0", b""))
        claims = SIGNER.token(claim=text.decode("utf-8", "replace"), exp=None)
        forged = b64(b'{"alg":"HS256","kid":"%s"}' % text) + claims[claims.index("."):]
        location = urllib.parse.quote(field)
        for name in places:
            def send(key, token, amount, name=name, text=text, field=field, location=location):
                body = b'{"method":"tools/call","id":"%s","params":%d}' % (text, amount)
                return request(gateway, f"/{name}?len=2000&h=Location:{location}", key, body=body,
                               headers=[("X-Text", field), ("Content-Type", "application/json"), *bearer(token)])

            key = f"{name}-{n}"
            send(key, claims, 1)
            for answer in (send(key, claims, 1), send(key, claims, 2), send("é 1" + field, claims, 1), send(None, forged, 1)):
                if answer.get("Content-Type") != "text/plain":  # the backend's
                    valid(answer.body)
                    statuses.add(answer.status)
        valid(request(gateway, "/template", f"template-{n}", body=text, headers=bearer(claims)).body)
    assert statuses >= {200, 400, 401, 409, 422}


def test_a_replay_is_valid_with_any_id_of_its_retry(guarded, tally):
    gateway = guarded("idempotency_contract jsonrpc;")
    tally.bodies["result"] = b'{"jsonrpc":"2.0","id":1,"result":{}}'
    for text in (b"1", *(text for text in TEXTS if not set(text) & set(b'"\\\x01\x1f'))):
        answer = request(gateway, "/?is=result&h=Content-Type:application/json", "key",
                         body=b'{"method":"tools/call","id":"%s"}' % text, headers=[("Content-Type", "application/json")])
        assert valid(answer.body)["result"] == {}


def test_the_status_and_what_doctor_reads_are_valid(nginx, tally, tmp_path):
    keys = publish(tmp_path / os.fsdecode(ALL), SIGNER.jwk, {"kty": "é\x01\"", "kid": "é\x01\"\\" * 40})
    guard = b"idempotency keys; idempotency_label $http_x_text; proxy_pass http://127.0.0.1:%d;" % tally.port
    gateway = nginx(LOCATION + included(tmp_path, b"server_name %s; location ~ %s { %s } location /t { idempotency_token %s; %s }" % (
        quoted(ALL), quoted(b"^/a|\\Q" + ALL * 9), guard, quoted(os.fsencode(keys)), guard)), workers=1)
    request(gateway, "/a", "warned", headers=bearer(SIGNER.token()))
    for n, text in enumerate(TEXTS):
        request(gateway, "/a?drop=1", f"key-{n}", headers=[("X-Text", header(text))])
        wait_until(lambda: valid(get(gateway).body)["stores"][0]["keys"]["list"], what="a key in doubt")
    keys.write_bytes(b'{"keys": ' + ALL)
    wait_until(lambda: valid(get(gateway).body)["token_keys"][0]["troubles"], what="the broken file to be noticed")
    assert valid(get(gateway).body)["scope_warnings"]
    reports = [pathlib.Path(path) for path, link in open_files(gateway.pid()).items() if "memfd:idempotency-" in link]
    # A report has one object for each warning, with nothing between them.
    assert len(reports) == 2 and all(valid(b"[%s]" % wait_until(report.read_bytes).replace(b'}{"', b'},{"')) for report in reports)


@pytest.mark.parametrize("text,url", [(ALL, b"u"), (b"\x01" * 3000, b"u" * 2020)], ids=["odd", "long"])
def test_the_policy_is_valid(nginx, tally, tmp_path, text, url):
    """The long one fills several buffers, and each padding moves their ends."""
    servers = b"".join(b"""location = /policy-%d { idempotency_policy %s; }
        location %s { idempotency keys; idempotency_docs_url https://example.com/%s; idempotency_jsonrpc %s; idempotency_key %s;
                      idempotency_answer default type=text/plain %s; proxy_pass http://127.0.0.1:%d; }""" % (
        n, quoted(b"/%d" % n + text), quoted(b"/%d" % n + text[:50]), url, quoted(text), quoted(b"form=" + text),
        quoted(text + b"p" * 100 * n), tally.port) for n in range(10))
    gateway = nginx(included(tmp_path, servers))
    for n in range(10):
        assert valid(get(gateway, f"/policy-{n}", "application/json").body)["guarded"]


@pytest.mark.durable_only
def test_what_the_commands_print_of_a_store_is_valid_and_whole(guarded, tally, tmp_path):
    gateway = guarded("idempotency_label $http_x_text;")
    store = ("--json", "--store", uri(gateway))
    for n, text in enumerate(TEXTS):
        request(gateway, "/a", f"key-{n}", headers=[("X-Text", header(text))])
    assert len(printed("list", *store)) == len(TEXTS)
    tally.bodies["odd"], field = ALL, header(ALL) * 30
    request(gateway, f"/a?is=odd&reason=%C3%BF&h=X-Text:{urllib.parse.quote(field)}", "odd")
    assert ["X-Text", field] in printed("get", *store, "odd")[0]["response"]["headers"]
    idem("init", f"lmdb:{tmp_path}/copy")
    assert printed("stats", *store) and printed("copy", "--json", uri(gateway), f"lmdb:{tmp_path}/copy")


@pytest.mark.parametrize("script,words", [
    ("status=400&is=odd", []), ("is=odd", []), ("is=odd", ["--count", b"printf '\xff\xed\xa0\x80'; exit 1"]),
    ("is=odd", ["--key-in", b"form=\xff", "-d", b"\xff=1&\xfe=2"]), ("is=odd", ["--json", b'{"\xfe":1}']),
    ("is=odd&h=X-%C3%BF:%C3%BF&reason=%C3%BF", ["-H", b"X-Text: \xff"])])
def test_the_report_of_a_check_is_valid(tally, script, words):
    tally.bodies["odd"] = b'{"message":"%s","id\xff":"\xed\xa0\x80"}' % ALL.translate(None, b'"\\\x01\x1f')
    (report,) = printed("check", f"http://127.0.0.1:{tally.port}/?h=Content-Type:application/json&{script}", "--yes", *words, "--json")
    assert "verdict" in report or "error" in report


def test_the_answers_of_the_library_are_valid(tmp_path):
    service = Service(tmp_path, "pool", "memory:", max_response=1000).start()
    with contextlib.ExitStack() as stack:
        stack.callback(service.stop)
        for n, text in enumerate(TEXTS):
            request(service, "/a?len=2000", f"key-{n}")
            for key, body in ((f"key-{n}", b"{}"), (f"key-{n}", text), ("é 1" + header(text), b"{}")):
                assert valid(request(service, "/a?len=2000", key, body=body).body)["code"]
