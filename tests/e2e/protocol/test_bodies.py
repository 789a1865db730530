"""JSON and uploads as people send them."""
import hashlib
import itertools
import subprocess

import pytest

from harness.client import request
from harness.outcomes import problem
from harness.redis import redis
from harness.stores import prefix

# Each is valid for JSON.parse, and differs from its neighbour.
ODD = [(rb'"\ud83d"', rb'"\ud83e"'), (b"1e400", b"1e401"), (b"18446744073709551616", b"18446744073709551617"),
       (b'{"a":1,"a":2}', b'{"a":3,"a":2}'), (rb'{"\u0000a":1}', rb'{"\u0000b":1}'), (b'"\xfc"', b'"\xe4"'),
       (b"[" * 5000 + b"[1],2" + b"]" * 5000, b"[" * 5000 + b"[1,2]" + b"]" * 5000)]


@pytest.mark.parametrize("rule", ["ignore=/sent_at", "only=/odd"])
def test_what_javascript_reads_has_its_key_and_its_rules(guarded, rule):
    gateway = guarded(f"idempotency_key body=/id; idempotency_fingerprint_body json {rule};")
    for number, ((one, other), mark) in enumerate(itertools.product(ODD, (b"", b"\xef\xbb\xbf")), 1 << 64):
        answers = [request(gateway, "/a", body=mark + b'{"odd": %s, "id": %d, "sent_at": %d}' % (odd, number, at))
                   for at, odd in enumerate((one, one, other))]
        assert [problem(answer) or answer.replayed for answer in answers] == [False, True, "key-reused"], one[:30]


def test_a_body_without_any_member_that_counts_counts_whole(guarded, key):
    gateway = guarded("idempotency_fingerprint_body json only=/amount;")
    answers = [request(gateway, "/a", key, body=body) for body in (b'{"total":1}', b'{"total": 1}', b'{"total":2}')]
    assert [problem(answer) or answer.replayed for answer in answers] == [False, True, "key-reused"]


@pytest.mark.parametrize("directives", ["idempotency_fingerprint_body json ignore=/at;", "idempotency_key body=/id;",
                                        "idempotency_key body=/id; idempotency_required off;"])
def test_a_body_that_is_too_long_for_its_rules_is_named(guarded, key, directives):
    gateway = guarded("client_max_body_size 2m;" + directives)
    for at in range(2):
        answer = request(gateway, "/a", key, body=b'{"id":"k","at":%d}' % at + b" " * (1 << 20), chunked=True)
    assert "body above 1 MB" in (gateway.log() if "off" in directives else answer.body.decode())


def test_curl_may_repeat_an_upload(guarded, tally, key, tmp_path):
    gateway = guarded("add_header X-Sum $idempotency_body_sha256;")
    (tmp_path / "scan").write_bytes(bytes(range(256)) * 1000)
    first, retry = (subprocess.check_output(["curl", "-si", "-H", "Idempotency-Key: " + key, "-F", "a=1", "-F", "f=@scan",
                                             f"http://127.0.0.1:{gateway.port}/a"], cwd=tmp_path, text=True) for _ in range(2))
    assert "Idempotent-Replayed" in retry and hashlib.sha256(tally.requests[0].body).hexdigest() in first


UPLOAD = ('--B\r\nContent-Disposition: form-data; name="f"; filename="a;b.txt"\r\nContent-Type: text/plain\r\n\r\n'
          "one\r\r\n--on\r\n--B\r\nContent-Disposition: form-data; name=n\r\n\r\ntwo\r\n--B--\r\n")
SAME = [("", ""), ("--B--\r\n", "--B--"), ("--B\r\n", "--B \r\n"), ("name=n", 'NAME="n";'), ("Content-Type: text", "content-type:Text"),
        ('Content-Disposition: form-data; name="f"; filename="a;b.txt"\r\nContent-Type: text/plain',
         'Content-Type: text/plain\r\nContent-Disposition: form-data;filename="a;b.txt";name=f')]
OTHER = [("one\r\r", "one\r"), ("--on", "--o"), ("two", "two\r\n"), ("a;b", "a;B"), ("name=n", "name=N"), ("plain", "html"),
         ("name=n", "name=n; name=n"), ("--B--\r\n", ""), ("--B--\r\n", "--B--\r\nmore"), ("name=n\r\n", "name=n\r\nX: 1\r\n"),
         ("name=n", "name=n\0"), ("name=n", "name=n" + " " * 9000), ("--B--", "--B\r\n\r\n--B--")]


def test_of_an_upload_the_parts_count_and_not_their_spelling(guarded, key):
    gateway = guarded()

    def upload(boundary, text, chunked):
        answer = request(gateway, "/a", key, body=text.replace("--B", "--" + boundary).encode(), chunked=chunked,
                         headers=[("Content-Type", f'Multipart/Form-Data; charset=utf-8; Boundary="{boundary}"')])
        return problem(answer) or answer.replayed

    assert upload("only", UPLOAD, False) is False
    for length, change in enumerate(SAME + OTHER, 1):
        assert upload("-" * length + "x", UPLOAD.replace(*change), True) == (change in SAME or "key-reused"), change


@pytest.mark.redis_only
@pytest.mark.parametrize("rule,body,form,hashed", [
    ("json ignore=/at", b'{"a":1e400}', b"n", None), ("json only=/x only=/y", b'{"a":1}', b"j", b"--"),
    ("json only=/x", b'{"a":1e400}', b"n", None), ("raw", UPLOAD.encode(), b"r", None), ("json", UPLOAD.encode(), b"n", None)])
def test_a_record_with_the_fingerprint_of_the_first_version_answers_its_retry(guarded, key, rule, body, form, hashed):
    gateway = guarded(f"idempotency_fingerprint_body {rule};")
    headers = [("Content-Type", "multipart/form-data; boundary=B" if body.startswith(b"--") else "application/json")]
    request(gateway, "/a", key, body=body, headers=headers)
    (name, cell, _), = redis().records(prefix(gateway.dir))
    former = hashlib.sha256(b"\2" + form + hashlib.sha256(hashed or body).digest() + b"POST /a").hexdigest()
    assert former.encode() not in cell
    redis().cli("SETRANGE", name, "47", former)
    assert request(gateway, "/a", key, body=body, headers=headers).replayed
    assert problem(request(gateway, "/b", key, body=body, headers=headers)) == "key-reused"


def test_what_follows_a_false_end_of_an_upload_counts_byte_for_byte(guarded, key):
    gateway = guarded()
    assert [request(gateway, "/a", key, body=b"--A\r\n\r\nx\r\n--A--x\n%s\r\n--A--" % rest,
                    headers=[("Content-Type", "multipart/form-data; boundary=A")]).status for rest in (b"1\n23", b"12\n3")] == [200, 422]
