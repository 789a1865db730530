"""Keys where APIs have them: in several parts, in a form, and in a compressed body."""
import gzip
import hashlib
import json
import zlib

import pytest

from harness.client import request

UUID = "8e03978e-40d5-43dd-bc93-6894a57f9324"
MB = 1024 * 1024
GZIP = [("Content-Encoding", "gzip")]
FORM = [("Content-Type", "application/x-www-form-urlencoded; charset=UTF-8")]
SHOWN = "add_header X-Key $idempotency_client_key; add_header X-Id $idempotency_id;"
UNGUARDED = "passes unguarded, because no key is read from "


def refused(response, code):
    assert response.status == 400, response.body
    document = json.loads(response.body)
    assert document["code"] == code
    return document["detail"]


def event(gateway, source, number, **more):
    return request(gateway, "/a", body=json.dumps({"source": source, "id": number}).encode(), **more)


def upload(boundary, *parts):
    """parts: the parameters of Content-Disposition, and the content."""
    body = b"".join(b"--%s\r\nContent-Disposition: form-data; %s\r\n\r\n%s\r\n" % (boundary, *part) for part in parts)
    return {"body": body + b"--%s--\r\n" % boundary,
            "headers": [("Content-Type", "multipart/form-data; boundary=" + boundary.decode())]}


# several parts

def test_different_parts_never_make_one_key(guarded, tally):
    gateway = guarded("idempotency_key body=/source body=/id; idempotency_fingerprint_body off;")
    long = "https://shop.example/" + "x" * 3000
    pairs = [("a", "bc"), ("ab", "c"), ("a b", "c"), ("a", "b c"), ("a%20b", "c"), ("a,b", "c"), ("a", "b,c"), ("bc", "a"),
             ("a\0", "bc"), ("\xe9", "\xe8"), ("\xe8", "\xe9"), ("a", '"bc"'), ("a", 7), (long, "1"), (long, "2"),
             (long + "y", "1"), ("a", long), ("a", long + "y")]
    for replayed in (False, True):
        for pair in pairs:
            response = event(gateway, *pair)
            assert (response.status, response.replayed) == (200, replayed), pair
    assert tally.count() == len(pairs)


def test_no_single_key_is_a_key_of_several_parts(guarded, tally):
    gateway = guarded("idempotency_key $http_idempotency_key or body=/source body=/id;" + SHOWN)
    for source in ("x", "x" * 300):
        shown = event(gateway, source, "y").get("X-Key")
        refused(request(gateway, "/a", f'"{shown}"'), "key-invalid")
        assert request(gateway, "/a", '"%s"' % shown.replace("\t", " ")).status == 200
    assert tally.count() == 4


def test_a_key_needs_all_its_parts(guarded, tally):
    gateway = guarded("idempotency_key body=/source body=/id;")
    assert "lacks part 2" in refused(event(gateway, "a", None), "key-missing")
    assert "lacks part 1" in refused(event(gateway, None, "1"), "key-missing")
    assert "part" not in refused(event(gateway, None, None), "key-missing")
    for pair in (("", "1"), ("a", "")):
        refused(event(gateway, *pair), "key-missing")
    for pair in (({}, "1"), ("a", 1.5)):
        refused(event(gateway, *pair), "key-invalid")
    assert tally.count() == 0


def test_the_first_alternative_that_a_request_touches_decides(guarded, tally):
    gateway = guarded("idempotency_key $http_ce_source $http_ce_id or body=/source body=/id; idempotency_fingerprint_body off;")
    event(gateway, "/shop", "1")
    assert event(gateway, "data", "7", headers=[("ce-source", "/shop"), ("ce-id", "1")]).replayed
    assert event(gateway, "data", "7", headers=[("ce-source", "/shop"), ("ce-id", '"1"')]).replayed
    assert not event(gateway, "/shop", "1", headers=[("ce-source", "/shop"), ("ce-id", "2")]).replayed
    refused(event(gateway, "/shop", "1", headers=[("ce-id", "3")]), "key-missing")
    for twice in ([("ce-id", "1")] * 2, [("ce-id", "1,1")], [("ce-id", "1, 1")]):
        refused(event(gateway, "/shop", "1", headers=[("ce-source", "/shop"), *twice]), "key-invalid")
    large = gzip.compress(bytes(2 * MB))  # it is not searched, so it need not be unpacked
    assert request(gateway, "/a", body=large, headers=[("ce-source", "/shop"), ("ce-id", "1"), *GZIP]).replayed
    assert tally.count() == 2


def test_format_and_length_apply_to_the_last_part(guarded):
    gateway = guarded("idempotency_key body=/source body=/id; idempotency_key_format uuid nocase; idempotency_fingerprint_body off;")
    assert "UUID" in refused(event(gateway, UUID, "1"), "key-invalid")
    event(gateway, "Shop", UUID)
    assert event(gateway, "Shop", UUID.upper()).replayed
    assert not event(gateway, "shop", UUID).replayed
    short = guarded("idempotency_key body=/source body=/id; idempotency_key_length 1 4;")
    assert event(short, "a long source", "1234").status == 200
    assert "at most 4" in refused(event(short, "a", "12345"), "key-invalid")


def test_the_body_as_a_key_counts_the_target(guarded, tally):
    gateway = guarded("idempotency_key $request_method $request_uri $idempotency_body_sha256;")
    for replayed in (False, True):
        for target in ("/orders/1/cancel", "/orders/2/cancel", "/orders/2/cancel?" + "x" * 400):
            for method in ("POST", "PATCH"):
                response = request(gateway, target, method=method)
                assert (response.status, response.replayed) == (200, replayed)
    assert tally.count() == 6


def test_a_part_sees_the_uri_of_the_first_location(nginx, tally):
    gateway = nginx(f"""
        location /orders/ {{ idempotency keys; idempotency_key $uri $http_x_id; error_page 404 405 = /app; }}
        location /app {{ proxy_method POST; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    for target in ("/orders/1", "/orders/2", "/orders/1"):
        assert request(gateway, target, headers=[("X-Id", "1")]).status == 200
    assert tally.count() == 2


def test_the_backend_is_asked_by_the_whole_key(guarded, tally):
    gateway = guarded("idempotency_key $http_x_shop $http_idempotency_key; idempotency_in_doubt ask=/asked;",
                      server=f"location = /asked {{ internal; proxy_pass http://127.0.0.1:{tally.port}; }}")
    for _ in range(2):
        request(gateway, "/a?drop=1", "1", headers=[("X-Shop", "my shop")])
    assert tally.seen("/asked")[0].header("Idempotency-Key") == ["my%20shop\t1"]


@pytest.mark.parametrize("directive, message", [
    ("idempotency_key or body=/a;", "between two parts"), ("idempotency_key body=/a or;", "between two parts"),
    ("idempotency_key body=/a or or body=/b;", "between two parts"), ("idempotency_key body=/a constant;", "a constant"),
    ("idempotency_key form=;", '"form=NAME"'), ("idempotency_key" + " $uri" * 9 + ";", "at most 8 parts"),
    ("idempotency_key_format any nocase;", '"nocase", which is allowed only after "uuid"'), ("idempotency_key_format uuid case;", '"nocase", which is allowed only after')])
def test_a_wrong_key_directive_is_refused(guarded, directive, message):
    assert message in guarded(directive, run=False).test()[1]


# forms

def test_the_key_may_be_a_field_of_a_form(guarded, tally):
    gateway = guarded("idempotency_key form=txn_id; idempotency_fingerprint_body off;" + SHOWN)
    assert request(gateway, "/a", body=b"parent_txn_id=0&txn_id=A%2fb%&txn_id2=9", headers=FORM).get("X-Key") == "A/b%"
    for body in (b"txn%5Fid=%41/b%25", b"&&a&txn_id=A/b%&txn_id=A%2Fb%", b"a=" + b"x" * 100000 + b"&txn_id=A/b%"):
        assert request(gateway, "/a", body=body, headers=FORM).replayed
    for body in (b"", b"a=txn_id=1", b"a=%26txn_id=1", b"TXN_ID=1"):
        refused(request(gateway, "/a", body=body, headers=FORM), "key-missing")
    for headers in ([], [("Content-Type", "application/json")]):
        refused(request(gateway, "/a", body=b'{"url":"?a&txn_id=1&"}', headers=headers), "key-missing")
    for body in (b"txn_id", b"txn_id=", b"txn_id=a+b", b"txn_id=%00", b"txn_id=1&txn_id=2"):
        refused(request(gateway, "/a", body=body, headers=FORM), "key-invalid")
    assert tally.count() == 1


def test_the_key_may_be_a_field_of_an_upload(guarded, tally):
    gateway = guarded("idempotency_key form=txn_id; client_max_body_size 4m;" + SHOWN)
    field, file = (b'name="txn_id"', b"7"), (b'name="txn_id"; filename="a"', b"\r\n-" * MB)
    assert request(gateway, "/a", **upload(b"one", field, file)).get("X-Key") == "7"
    assert request(gateway, "/a", **upload(b"other", field, file)).replayed
    assert "first 1 MB" in refused(request(gateway, "/a", **upload(b"one", file, field)), "key-missing")
    assert "1 MB" not in refused(request(gateway, "/a", **upload(b"one", (b'name="other"', b"7"))), "key-missing")
    refused(request(gateway, "/a", **upload(b"one", field, (b"name=txn_id", b"8"))), "key-invalid")
    assert tally.count() == 1


def test_a_field_that_the_bound_cuts_is_no_key(guarded):
    gateway = guarded("idempotency_key form=id; client_max_body_size 4m;")
    body = b"a=" + b"x" * (MB - 8) + b"&id=12345"
    assert "first 1 MB" in refused(request(gateway, "/a", body=body, headers=FORM), "key-missing")


# compressed bodies

@pytest.mark.parametrize("version", [1, 2])
def test_a_compressed_body_is_the_same_request_and_reaches_the_backend_as_it_came(guarded, tally, version):
    gateway = guarded("idempotency_key body=/id; add_header X-Sum $idempotency_body_sha256;")
    plain = b'{"pad":"%s","id":"1"}' % b"".join(hashlib.sha256(b"%d" % n).hexdigest().encode() for n in range(1000))
    packed = gzip.compress(plain, mtime=1)
    first = request(gateway, "/a", body=packed, headers=GZIP, version=version)
    assert (first.status, first.get("X-Sum")) == (200, hashlib.sha256(packed).hexdigest())
    assert [seen.body for seen in tally.seen("/a")] == [packed]
    for body, coding in ((gzip.compress(plain, 1, mtime=2), "GZIP"), (zlib.compress(plain), "deflate"), (plain, "identity"),
                         (gzip.compress(plain[:9]) + gzip.compress(plain[9:]), "x-gzip"), (plain, "gzip")):
        assert request(gateway, "/a", body=body, headers=[("Content-Encoding", coding)], version=version).replayed
    assert request(gateway, "/a", body=gzip.compress(b'{"id":"1"}'), headers=GZIP, version=version).status == 422


def test_a_compressed_form_is_read(guarded):
    gateway = guarded("idempotency_key form=a form=b;" + SHOWN)
    assert request(gateway, "/a", body=gzip.compress(b"b=2&a=1"), headers=GZIP + FORM).get("X-Key") == "1\t2"


def test_a_compressed_body_is_bounded_after_unpacking(guarded, tally):
    gateway = guarded("idempotency_key body=/id;")
    assert request(gateway, "/a", body=gzip.compress(b'{"id":1}'.ljust(MB)), headers=GZIP).status == 200
    # The second has 900 MB, and its end is damaged: that is not seen, because unpacking stops at the bound.
    for body in (gzip.compress(b'{"id":2}'.ljust(MB + 1)), gzip.compress(bytes(MB)) * 900 + b"damage"):
        assert "above 1 MB when unpacked" in refused(request(gateway, "/a", body=body, headers=GZIP), "key-missing")
    whole = gzip.compress(b'{"id":3}')
    for body in (whole[:-1], whole + b"x", whole[:-5] + b"\0" + whole[-4:], b""):
        assert "not valid gzip" in refused(request(gateway, "/a", body=body, headers=GZIP), "key-missing")
    assert tally.count() == 1


def test_a_compressed_body_counts_byte_by_byte_if_the_key_is_in_a_header(guarded, key):
    """As versions 0.1 and 0.2 record it."""
    gateway = guarded("idempotency_fingerprint_body json;")
    request(gateway, "/a", key, body=gzip.compress(b"{}", mtime=1), headers=GZIP)
    assert request(gateway, "/a", key, body=gzip.compress(b"{}", mtime=1)).replayed


@pytest.mark.parametrize("body, headers, reason", [
    (gzip.compress(bytes(MB + 1)), GZIP, "above 1 MB when unpacked"), (b"\x1b\x01", [("Content-Encoding", "br")], "not valid gzip"),
    (b'{"id":1}', [], "lacks part 1"), (b'{"source":1,"id":1}'.ljust(MB + 1), [], "above 1 MB")], ids=range(4))
def test_a_request_whose_optional_key_is_not_read_is_logged(guarded, tally, body, headers, reason):
    gateway = guarded("idempotency_key body=/source body=/id; idempotency_required off; client_max_body_size 2m;")
    assert request(gateway, "/a", body=gzip.compress(b"{}"), headers=GZIP).status == 200
    assert UNGUARDED not in gateway.log()
    assert request(gateway, "/a", body=body, headers=headers).status == 200
    assert [reason in line for line in gateway.log().splitlines() if UNGUARDED in line] == [True]
    assert tally.seen("/a")[1].body == body


@pytest.mark.parametrize("source, body, headers, reason", [
    ("body=/id", b'{"id":"k1","rate":NaN}', [], "not valid JSON"), ("body=/id", b'{"id":"k1"', [], "not valid JSON"),
    ("body=/id", b"id=k1", FORM, "not valid JSON"), ("body=/id", gzip.compress(b'{"id":"k1",}'), GZIP, "not valid JSON"),
    ("$http_x_id or body=/id", '{"id":"k1"}'.encode("utf-16"), [], "not valid JSON"),
    ("form=id", b'{"id":"k1"}', [("Content-Type", "application/json")], "not a form"), ("form=id", b"id=k1", [], "not a form"),
    ("body=/id or form=id", b'{"id":"k1","rate":NaN}', FORM, "not valid JSON"),
    ("body=/id", b"", [], None), ("body=/id", b"[]", [], None), ("body=/id or form=id", b"a=1", FORM, None),
    ("form=id or body=/id", b"{}", [], None), ("$http_x_id", b"<xml>", [], None)], ids=range(13))
def test_each_body_that_cannot_be_read_is_logged_and_no_other(guarded, source, body, headers, reason):
    gateway = guarded(f"idempotency_key {source}; idempotency_required off;", workers=1)
    for how in ({}, {"chunked": True}, {"version": 2}):
        assert request(gateway, "/a", body=body, headers=headers, **how).status == 200
    assert ["[error]" in line and reason in line for line in gateway.log().splitlines() if UNGUARDED in line] == [True] * 3 * bool(reason)
