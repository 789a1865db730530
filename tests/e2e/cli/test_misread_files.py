"""A file that would be understood differently than its author meant is refused, with the cause."""
import base64
import gzip
import json
import zlib

import pytest

from harness.client import request
from harness.idem import Store, idem


def print_config(tmp_path, text: bytes, code: int) -> str:
    (tmp_path / "idem.conf").write_bytes(text)
    (tmp_path / "sets").write_bytes("/bücher ttl=7d\n".encode("cp1252"))
    return idem("serve", "-u", "http://a", "-c", str(tmp_path / "idem.conf"), "--print-config", code=code)


@pytest.mark.parametrize("text, said", [
    ("ttl 7d\nroute POST /bücher\n".encode("cp1252"), "line 2"), (b"set-file sets\n", "sets"), ("store redis://:hüsh@a\n".encode("cp1252"), "line 1"),
], ids=["route", "set-file", "password"])
def test_a_setting_in_another_encoding_is_refused(tmp_path, text: bytes, said: str) -> None:
    print_config(tmp_path, text, 2)
    assert "save the file as UTF-8" in idem.said and said in idem.said and "sh@" not in idem.said


def test_a_comment_may_have_any_encoding(tmp_path) -> None:
    assert "/bücher" in print_config(tmp_path, "# Bücher\r\n".encode("cp1252") + "route POST /bücher".encode() + " # für alle\r\n".encode("cp1252"), 0)


@pytest.mark.parametrize("text", [b"# payments\rroute POST /charges\r", b"ttl 7d\rroute POST /charges\r", b"\rroute POST /charges", b"ttl 7d # a week\rwait 5s\n"])
def test_lines_that_end_with_a_carriage_return_are_refused(tmp_path, text: bytes) -> None:
    print_config(tmp_path, text, 2)
    assert "save the file with LF or CRLF" in idem.said


ORDER = '{"title":"Bücher"}'
UNREADABLE = [
    ("Content-Type: application/json", ORDER.encode("cp1252"), "not valid UTF-8"),
    ("Content-Type: application/problem+json; charset=UTF-8", ORDER.encode("utf-16"), "not valid UTF-8"),
    ("Content-Encoding: gzip", ORDER.encode(), "not compressed"),
    ("Content-Encoding: gzip\nContent-Length: 500", b"%PDF\0\1", "not compressed"),
    ("Content-Encoding: x-gzip", ORDER.encode(), "not compressed"),
    ("Content-Type: application/json\nContent-Encoding: identity", ORDER.encode("cp1252"), "not valid UTF-8"),
    ("Content-Encoding: br", ORDER.encode(), "not compressed"),
    ("Content-Encoding: gzip\nContent-Length: 500", gzip.compress(b"{}"), "truncated"),
]
READABLE = [
    ("Content-Type: application/json", ORDER.encode()),
    ("Content-Type: application/json; charset=windows-1252", ORDER.encode("cp1252")),
    ("Content-Type: text/html", ORDER.encode("cp1252")),
    ("Content-Type: application/json\nContent-Encoding: gzip", gzip.compress(ORDER.encode())),
    ("Content-Type: application/json\nContent-Encoding: deflate", zlib.compress(ORDER.encode())),
    ("Content-Type: application/json\nContent-Encoding: br", base64.b64decode("iwCAe30D")),
    ("Content-Encoding: identity", b"paid"),
]


@pytest.mark.disk_only
def test_a_response_that_no_client_could_read_is_not_recorded(guarded) -> None:
    def resolve(key: str, fields: str, body: bytes, code: int) -> None:
        request(gateway, "/a?drop=1", key)
        Store(gateway)("resolve", "--done", "-", "--yes", key, input=f"HTTP/1.1 201 Created\n{fields}\n\n".encode() + body, code=code)

    gateway = guarded()
    for fields, body, said in UNREADABLE:
        resolve("wrong", fields, body, 2)
        assert said in idem.said
    assert json.loads(request(gateway, "/a?drop=1", "wrong").body)["code"] == "outcome-unknown"
    for number, (fields, body) in enumerate(READABLE):
        resolve(f"right-{number}", fields, body, 0)
        assert request(gateway, "/a?drop=1", f"right-{number}", headers=[("Accept-Encoding", "gzip, deflate, br")]).body == body
