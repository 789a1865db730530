"""idempotency_answer and idempotency_response_header: Idem's own answers in an API's style."""
import json
import urllib.parse
import urllib.request
import xml.etree.ElementTree

import pytest

from harness.client import Http1, request
from harness.wait import wait_until

AWKWARD = "a\"b\\c<d>&'e"


def test_an_answer_has_the_configured_status_type_headers_and_text(guarded, key):
    gateway = guarded("""idempotency_answer key-reused status=400 type=application/vnd.shop+json "header=X-Code: $idempotency_answer_code"
        '{"code":"$idempotency_answer_code","status":$idempotency_answer_status,"text":"${idempotency_answer_title}: $idempotency_answer_detail"}';""")
    request(gateway, "/a", key)
    reused = request(gateway, "/b", key)
    assert (reused.status, reused.get("Content-Type"), reused.get("X-Code")) == (400, "application/vnd.shop+json", "key-reused")
    assert json.loads(reused.body) == {"code": "key-reused", "status": 400, "text": "Idempotency-Key is already used: This key was used "
                                       "before for a different request, which may have been executed. To retry, resend that request "
                                       "unchanged. Use a new key only for a new operation."}
    assert request(gateway, "/a").get("Content-Type") == "application/problem+json"


def test_a_code_takes_from_default_what_it_leaves_out(guarded, key):
    gateway = guarded("""idempotency_answer key-reused status=400; idempotency_answer key-invalid off;
        idempotency_answer outcome-unknown "header=X-Own: 1" '"lost"';
        idempotency_answer default status=418 type=text/plain "header=X-All: 1" $idempotency_answer_code;""")
    answers = [request(gateway, *words) for words in (("/",), ("/?rst=1", key), ("/other", key), ("/", '"open'))]
    assert [(each.status, each.get("Content-Type"), each.get("X-All")) for each in answers] == [
        (418, "text/plain", "1"), (418, "application/json", None), (400, "text/plain", "1"), (400, "application/problem+json", None)]
    assert [each.body for each in answers[:3]] == [b"key-missing", b'"lost"', b"key-reused"]


@pytest.mark.parametrize("media_type, text, read", [
    ("application/json", '["\\\\\\"", "$http_x_text"]', lambda body: json.loads(body)[1]),
    ("application/json", "[$http_x_text]", lambda body: json.loads(body)[0]),
    ("application/x-amz-json-1.1", '["$http_x_text"]', lambda body: json.loads(body)[0]),
    ("application/x-ndjson", '["$http_x_text"]', lambda body: json.loads(body)[0]),
    ("text/html;charset=utf-8", "<p title=\\'$http_x_text\\'/>", lambda body: xml.etree.ElementTree.fromstring(body).get("title")),
    ("application/soap+xml", "<a>$http_x_text</a>", lambda body: xml.etree.ElementTree.fromstring(body).text),
    ("application/x-www-form-urlencoded", "a=$http_x_text", lambda body: urllib.parse.parse_qs(body.decode(), errors="ignore")["a"][0]),
], ids=["string", "value", "aws", "ndjson", "html", "xml", "form"])
def test_what_a_client_sends_stays_text(guarded, media_type, text, read):
    gateway = guarded(f"idempotency_answer default 'type={media_type}' '{text}';")
    assert read(request(gateway, "/", headers=[("X-Text", AWKWARD)]).body) == AWKWARD
    assert read(request(gateway, "/", headers=[("X-Text", "a\xff")]).body) in ("a?", "a")


def test_outside_quotes_a_variable_is_a_json_value(guarded):
    gateway = guarded("""idempotency_answer default '{"id":$http_x_id}';""")
    for sent, value in (("7", 7), ('"a"', "a"), ("", None), ('1,"b":2', '1,"b":2')):
        assert json.loads(request(gateway, "/", headers=[("X-Id", sent)]).body) == {"id": value}


def test_a_variable_cannot_add_a_header_line(guarded, key):
    gateway = guarded('idempotency_answer default "header=X-Path: $uri"; idempotency_response_header X-Uri $uri;')
    answer = request(gateway, "/a%0d%0aX-Evil:1")
    assert answer.get("X-Path") == answer.get("X-Uri") == "/a  X-Evil:1" and answer.get("X-Evil") is None


def test_a_client_that_waits_for_a_challenge_sends_its_password(guarded, tally, key):
    gateway = guarded("""idempotency_scope $http_authorization required;
        idempotency_answer scope-missing status=401 'header=WWW-Authenticate: Basic realm="api"';""")
    url = f"http://127.0.0.1:{gateway.port}/"
    for _ in range(2):
        passwords = urllib.request.HTTPBasicAuthHandler()
        passwords.add_password("api", url, "alice", "secret")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), passwords)
        opener.open(urllib.request.Request(url, b"{}", {"Idempotency-Key": key})).close()
    assert tally.count() == 1
    assert json.loads(request(gateway, "/", key).body)["status"] == 401


def test_an_answer_replaces_idems_own_header_of_that_name(guarded, tally, key):
    gateway = guarded('idempotency_wait 0; idempotency_answer in-progress "header=retry-after: 9";')
    with Http1(gateway.port) as first:
        first.send("/?gate=g", key)
        wait_until(tally.count)
        assert request(gateway, "/?gate=g", key).all("Retry-After") == ["9"]
        tally.open("g")


def test_an_answer_without_content_keeps_the_connection_in_step(guarded, key):
    gateway = guarded("idempotency_answer default status=204;")
    with Http1(gateway.port) as client:
        for words in (("/",), ("/?rst=1", key), ("/",)):
            client.send(*words)
            assert client.read().status == 204


def test_an_answer_with_200_ignores_preconditions(guarded):
    gateway = guarded("idempotency_answer default status=200 1;")
    assert [request(gateway, "/", headers=[field]).body for field in (("If-Match", '"a"'), ("If-None-Match", "*"))] == [b"1", b"1"]


@pytest.mark.parametrize("version", [1, 2])
def test_a_response_header_replaces_a_location_that_nginx_has_rewritten(guarded, key, version):
    gateway = guarded("proxy_redirect /a /b; idempotency_response_header Location /c;")
    assert [request(gateway, "/?status=201&h=Location:/a", key, version).all("Location") for _ in range(2)] == [["/c"]] * 2


def test_the_location_of_a_response_that_was_not_kept_is_a_variable(guarded, key):
    gateway = guarded("""idempotency_max_response 1;
        idempotency_answer response-not-kept status=303 "header=Location: $idempotency_answer_location" type=text/plain "";""")
    request(gateway, "/?status=201&h=Location:/orders/7", key)
    again = request(gateway, "/?status=201&h=Location:/orders/7", key)
    assert (again.status, again.get("Location"), again.body) == (303, "/orders/7", b"")


@pytest.mark.parametrize("script, recorded", [("status=500", ["yes"]), ("status=429", ["backend"]), ("status=502", ["backend"]), ("rst=1", [])])
def test_a_response_header_replaces_the_backends_where_it_applies(guarded, key, script, recorded):
    gateway = guarded("idempotency_response_header X-Try $http_x_try; idempotency_response_header X-Final yes recorded;")
    target = f"/?{script}&h=X-Try:backend&h=X-Final:backend"
    first, second = (request(gateway, target, key, headers=[("X-Try", number)]) for number in "12")
    assert (first.all("X-Try"), second.all("X-Try"), first.all("X-Final")) == (["1"], ["2"], recorded)
    assert (second.all("X-Final") == ["yes"]) == second.replayed


def test_a_stream_gets_response_headers_and_an_observed_request_none(nginx, tally, key):
    gateway = nginx(f"""idempotency_response_header X-Mark 1;
        location /on {{ idempotency keys; idempotency_stream on; proxy_pass http://127.0.0.1:{tally.port}; }}
        location /observe {{ idempotency keys observe; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    assert [request(gateway, path, key + path).get("X-Mark") for path in ("/on", "/observe")] == ["1", None]


@pytest.mark.parametrize("line, message", [
    ("idempotency_answer reused x;", 'it must be "default" or one of key-missing, key-invalid'),
    ("idempotency_answer default status=99 1;", "one status from 200 to 599"),
    ("idempotency_answer default type=json 1;", "one media type"),
    ("idempotency_answer default type=text/plain;", 'has "type=", so it also needs a text'),
    ("idempotency_answer default Sorry;", "it must be JSON"),
    ("""idempotency_answer default '{"a":"$uri}';""", "it must be JSON"),
    ("idempotency_answer default type=text/csv a,$uri;", 'cannot be escaped for "text/csv"'),
    ("idempotency_answer default 1 status=400;", "the text comes last"),
    ('idempotency_answer default header="X-A: b" 1;', "with quotes around all of it"),
    ("idempotency_answer default header=Content-Length:3 1;", "neither nginx nor Idem sets itself"),
    ("idempotency_answer default '\"$nothing\"';", 'unknown "nothing" variable'),
    ("idempotency_answer default 1; idempotency_answer default 2;", "is duplicate"),
    ("idempotency_response_header X-A b always;", 'it must be "recorded"'),
    ("idempotency_response_header Idempotent-Replayed no;", "neither nginx nor Idem sets itself"),
    ("idempotency_namespace body;", "it must follow an expression"),
    ("idempotency_contract paypal;", 'it must be "off" or one of a2a, acp, checkout, cloudevents'),
    ("idempotency_contract acp; idempotency_unknown 500;", 'see "idem contract acp"'),
])
def test_a_mistake_is_refused_by_name(nginx, line, message):
    code, said = nginx(line, run=False).test()
    assert code != 0 and message in said
