"""Keys of any text, and methods whose key is optional."""
import json

import pytest

from harness.client import request
from harness.idem import idem, uri
from harness.outcomes import describe, problem

TEXT = "idempotency_key_syntax text;"
ODD = ["order 42", "müller-1", '"open', '"a"b', "注" * 255, "注" * 254 + "文"]


def utf8(text):
    """The client writes a field as Latin-1."""
    return text.encode().decode("latin-1")


def test_any_text_of_the_allowed_length_is_a_key(guarded, key):
    gateway = guarded(f"{TEXT} idempotency_namespace {key};")
    for text in ODD:
        assert [request(gateway, "/", utf8(text)).replayed for _ in range(2)] == [False, True], text
    assert request(gateway, "/", "müller-1").replayed and request(gateway, "/", '"order 42"').replayed
    for text in utf8("注" * 256), "ü" * 256, "a\tb", '""', "twice, twice":
        assert problem(request(gateway, "/", text)) == "key-invalid", text


@pytest.mark.parametrize("setting,texts", [
    ("", ["plain", '"a b"', r'"a\"b"', 'c"d', "müller", utf8("заказ-1"), utf8("注" * 255)]),
    ("idempotency_key $host $http_idempotency_key;", ["müller"]),
    ("idempotency_required off; idempotency_namespace events body;", ["müller", "a b"]),
])
def test_a_key_that_was_accepted_before_keeps_its_id(guarded, setting, texts):
    gateways = [guarded(f"{syntax} {setting} add_header Id $idempotency_id always;") for syntax in ("", TEXT)]
    for text in texts:
        before, after = [request(gateway, "/", text).get("Id") for gateway in gateways]
        assert before and before == after


@pytest.mark.parametrize("setting,sent,answer", [
    ("idempotency_key body=/id;", {"body": b'{"id":"null"}'}, "400 key-missing"),
    ("idempotency_key form=id;", {"body": b"id=None", "headers": [("Content-Type", "application/x-www-form-urlencoded")]}, "400 key-missing"),
    ("idempotency_key $host $http_idempotency_key;", {"key": "NaN"}, "400 key-missing"),
    ("idempotency_key $http_a $http_idempotency_key;", {"key": "1", "headers": [("A", "None")]}, "200 replayed"),
    ("idempotency_methods optional POST;", {"key": "undefined"}, "200"),
    ("", {"key": "00000000-0000-0000-0000-000000000000"}, "400 key-missing"),
    ("idempotency_required off;", {"key": "0" * 32}, "200"),
    ("idempotency_required off; idempotency_namespace events body;", {"key": "null"}, "200 replayed"),
])
def test_an_unset_variable_is_missing_wherever_the_key_is_except_in_an_event(guarded, setting, sent, answer):
    gateway = guarded(setting)
    assert [describe(request(gateway, "/", **sent)) for _ in range(2)][1] == answer


def test_an_unset_variable_gives_way_to_the_next_place_of_the_key(guarded):
    gateway = guarded("idempotency_key $http_idempotency_key or body=/id;")
    assert [describe(request(gateway, "/", "undefined", body=b'{"id":%d}' % order)) for order in (7, 8, 7)] == ["200", "200", "200 replayed"]


def test_an_events_id_beyond_ascii_keeps_its_bytes(guarded):
    gateway = guarded("idempotency_required off; idempotency_namespace events body;")
    assert [request(gateway, "/", text).replayed for text in ("müller", utf8("müller"), "müller")] == [False, False, True]


@pytest.mark.durable_only
def test_the_command_finds_such_keys(guarded):
    gateway = guarded(TEXT + "add_header Id $idempotency_id;")
    for text in ODD:
        assert request(gateway, "/", utf8(text)).get("Id") in idem("get", "--store", uri(gateway), text)


def test_the_backend_is_asked_about_the_text_that_it_got(guarded, tally, key):
    gateway = guarded(TEXT + "idempotency_key body=/id; idempotency_in_doubt ask=/ask;",
                      f"location /ask {{ internal; proxy_pass http://127.0.0.1:{tally.port}; }}")
    text = "注" * 200 + key
    for _ in range(2):
        request(gateway, "/?drop=1", body=json.dumps({"id": text}).encode())
    assert tally.requests[1].header("Idempotency-Key") == [utf8(text)]
    for text in " a", "a\r\nb":
        assert problem(request(gateway, "/", body=json.dumps({"id": text}).encode())) == "key-invalid"


@pytest.mark.parametrize("setting,keeps_quotes", [("", False), (TEXT, True)], ids=["lenient", "text"])
def test_the_variable_has_a_key_of_any_script_without_its_quotes(guarded, setting, keeps_quotes):
    gateway = guarded(setting + "add_header Got $idempotency_client_key;")
    for text in utf8("заказ 1"), "müller", utf8('注"\\' * 80):
        quoted = '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
        if len(quoted) < 255 or not keeps_quotes:
            assert request(gateway, "/", quoted).get("Got") == (quoted if keeps_quotes else text)


def test_a_method_can_be_optional_and_limited_to_a_prefix(guarded, key):
    gateway = guarded("idempotency_methods POST optional PUT DELETE=/v2/;", "location /policy { idempotency_policy /; }")
    assert [problem(request(gateway, "/v2/a", method=method)) for method in ("POST", "PUT", "DELETE")] == ["key-missing", None, None]
    for method, path, is_guarded in [("PUT", "/a", True), ("DELETE", "/v2/a", True), ("DELETE", "/v1/a", False),
                                     ("DELETE", "//v2/a?b", True), ("DELETE", "/v%32/a", True), ("DELETE", "/v2/../v1/a", False)]:
        assert [request(gateway, path, key + path, method=method).replayed for _ in range(2)] == [False, is_guarded]
    policy = json.loads(request(gateway, "/policy", method="GET", body=None, headers=[("Accept", "application/json")]).body)
    assert policy["method_limits"][1] == {"method": "DELETE", "key_optional": True, "prefix": "/v2/"}


def test_the_longest_prefix_of_the_clients_path_decides(guarded):
    gateway = guarded("idempotency_methods POST POST=/search/save optional POST=/search; rewrite ^ /index.php break;")
    for version in 1, 2:
        assert [problem(request(gateway, path, None, version)) for path in ("/pay", "//search", "/search/save")] == ["key-missing", None, "key-missing"]
