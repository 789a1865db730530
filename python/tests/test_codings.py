"""Compressed requests and responses, which the package unpacks for the engine."""

import gzip
import json
import zlib

import pytest

from tools import list_codes

EVENT = {"Ce-Id": "1", "Ce-Source": "/shop"}
EVENTS = b"id: 1\ndata: one\n\n", b"id: 2\ndata: two\n\n"


@pytest.mark.parametrize(
    ("coding", "pack", "status", "runs"),
    [
        ("gzip", gzip.compress, "SUCCESS", 1),
        ("gzip", gzip.compress, "RETRY", 2),
        ("deflate", zlib.compress, "RETRY", 2),
        ("compress", bytes, "RETRY", 2),
    ],
)
def test_a_compressed_response_says_whether_its_event_runs_again(open_shop, coding, pack, status, runs):
    shop = open_shop(user=None, contract="cloudevents")
    shop.work = lambda: shop.respond(200, {"Content-Encoding": coding}, pack(json.dumps({"status": status}).encode()))
    for _ in range(2):
        shop.request(key=None, headers={**EVENT, "Accept-Encoding": coding})
    assert (len(shop.runs), "not-decoded" in list_codes()) == (runs, coding == "compress")


@pytest.mark.parametrize("empty_members", [0, 40_000])
def test_an_event_is_found_in_gzip_with_several_members(open_shop, empty_members):
    shop = open_shop(user=None, contract="stripe-webhooks")
    packed = gzip.compress(b'{"id":') + gzip.compress(b"") * empty_members + gzip.compress(b'"evt_1"}')
    assert shop.post(key=None, body='{"id":"evt_1"}') == "201"
    assert shop.post(key=None, body=packed, headers={"Content-Encoding": "gzip"}) == "201 replayed"


@pytest.mark.expects_warning("key-unreadable")
@pytest.mark.parametrize("damage", [lambda packed: packed[:-1], lambda packed: packed + b"junk", lambda packed: packed + packed[:12]])
def test_damaged_gzip_is_not_read(open_shop, damage):
    shop = open_shop(user=None, contract="stripe-webhooks")
    assert shop.post(key=None, body='{"id":"evt_1"}') == "201"
    assert shop.post(key=None, body=damage(gzip.compress(b'{"id":"evt_1"}')), headers={"Content-Encoding": "gzip"}) == "201"


def test_a_compressed_stream_resumes_after_the_last_event_of_its_client(open_shop):
    shop, whole = open_shop(), b"".join(EVENTS)
    shop.work = lambda: shop.respond(200, {"Content-Type": "text/event-stream", "Content-Encoding": "gzip"}, gzip.compress(whole))
    shop.request()
    bodies = [shop.request(headers={"Last-Event-ID": last, "Accept-Encoding": "gzip"}).body for last in ("1", "2", "7")]
    assert (bodies, len(shop.runs)) == ([EVENTS[1], b"", whole], 1)
