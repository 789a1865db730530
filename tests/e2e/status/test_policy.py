"""idempotency_policy: what clients are told is what is in force."""
import html
import json
import re

import pytest

from harness.client import request
from harness.ports import free_ports
from harness.stores import store_line

POLICY = "location = /policy { idempotency_policy /; }"


def policy(gateway, target="/policy", accept="application/json", **more):
    return request(gateway, target, method="GET", body=None, headers=[("Accept", accept)], **more)


def told(gateway, target="/policy"):
    answer = policy(gateway, target)
    assert answer.status == 200 and answer.all("Content-Type") == ["application/json"], answer
    return json.loads(answer.body)


@pytest.mark.as_written
def test_the_defaults_are_told(guarded):
    said = told(guarded(server=POLICY))
    problems = said.pop("problems")
    assert said == {
        "prefix": "/", "guarded": True, "observed": False, "methods": ["POST", "PATCH", "PUT", "DELETE"],
        "method_limits": [{"method": method, "prefix": "", "key_optional": True} for method in ("PUT", "DELETE")],
        "key": {"fields": ["Idempotency-Key"], "required": True, "syntax": "lenient", "format": "any", "min_length": 1,
                "max_length": 255},
        "scope_required": True, "fingerprint": {"body": "auto"}, "expires_after_seconds": 86400, "wait_seconds": 55,
        "retry_after_seconds": 1, "unknown_statuses": [408, 502, 503, 504, *range(520, 528), 530], "correctable_statuses": [400, 422],
        "not_kept_statuses": [307, 308, 401, 403, 405, 407, 411, 413, 415, 417, 419, 421, 425, 426, 428, 429, 431, 511],
        "not_kept_with_retry_after": [503],
        "in_doubt": "reject", "store_error": "fail", "max_response_bytes": 1048576}
    assert {each["code"]: each["status"] for each in problems} == {
        "key-missing": 400, "key-invalid": 400, "key-reused": 422, "in-progress": 409, "outcome-unknown": 409,
        "response-not-kept": 409, "store-unavailable": 503, "scope-missing": 400, "caller-changed": 409}
    assert all(each["type"] == "/policy#" + each["code"] and each["title"] for each in problems)


@pytest.mark.parametrize("directive,path,value", [
    ("idempotency_methods PUT;", ["methods"], ["PUT"]),
    ("idempotency_key $http_x_request_id;", ["key", "fields"], ["X-Request-Id"]),
    ("idempotency_key $http_a$http_b_c;", ["key", "fields"], ["A", "B-C"]),
    ("idempotency_key body=/event/id;", ["key", "member"], "/event/id"),
    ("""idempotency_key 'body=/a"\\b<c';""", ["key", "member"], '/a"\\b<c'),
    ("idempotency_key_syntax strict;", ["key", "syntax"], "strict"),
    ("idempotency_key_format uuid;", ["key", "format"], "uuid"),
    ("idempotency_key_length 8 64;", ["key", "min_length"], 8),
    ("idempotency_key_length 8 64;", ["key", "max_length"], 64),
    ("idempotency_required off;", ["key", "required"], False),
    ("idempotency_scope $http_x_user required;", ["scope_required"], True),
    ("idempotency_fingerprint_body raw;", ["fingerprint", "body"], "raw"),
    ("idempotency_fingerprint_body json;", ["fingerprint", "body"], "json"),
    ("idempotency_fingerprint_body off;", ["fingerprint", "body"], "off"),
    ("idempotency_ttl 90s;", ["expires_after_seconds"], 90),
    ("idempotency_wait 250ms;", ["wait_seconds"], 0.25),
    ("idempotency_retry_after 1500ms;", ["retry_after_seconds"], 2),
    ("idempotency_retryable 503;", ["not_kept_statuses"], [503]),
    ("idempotency_retryable none;", ["not_kept_statuses"], []),
    ("idempotency_correctable 3xx;", ["correctable_statuses"], [*range(300, 307), *range(309, 400)]),
    ("idempotency_unknown 504;", ["unknown_statuses"], [504]),
    ("idempotency_in_doubt retry;", ["in_doubt"], "retry"),
    ("idempotency_in_doubt ask=/asked;", ["in_doubt"], "ask"),
    ("idempotency_store_error pass;", ["store_error"], "pass"),
    ("idempotency_max_response 8k;", ["max_response_bytes"], 8192),
])
def test_each_directive_is_told(guarded, directive, path, value):
    said = told(guarded(directive, server=POLICY))
    for name in path:
        said = said[name]
    assert said == value


@pytest.mark.parametrize("directive,changed", [
    ("idempotency_required off;", {"key-missing": None}),
    ("idempotency_scope $http_x_user required;", {"scope-missing": 400}),
    ("idempotency_in_doubt retry;", {"outcome-unknown": None}),
    ("idempotency_store_error pass;", {"store-unavailable": 503}),
    ("idempotency_conflict_status 429;", {"in-progress": 429}),
])
def test_answers_that_nobody_can_get_are_not_told(guarded, directive, changed):
    problems = {each["code"]: each["status"] for each in told(guarded(directive, server=POLICY))["problems"]}
    assert {code: problems.get(code) for code in changed} == changed


def test_a_key_that_is_no_field_is_told_without_its_expression(guarded):
    assert "fields" not in told(guarded("idempotency_key $arg_secret;", server=POLICY))["key"]


def test_a_reload_changes_what_is_told(guarded):
    gateway = guarded("idempotency_ttl 1h;", server=POLICY)
    assert told(gateway)["expires_after_seconds"] == 3600
    gateway.parts["server"] = gateway.parts["server"].replace("1h", "2h")
    assert gateway.reload() == "reloaded" and told(gateway)["expires_after_seconds"] == 7200


# Answers lead to it


def test_answers_point_to_the_policy_of_their_path(guarded):
    gateway = guarded(server="""
        location = /policy { idempotency_policy /; }
        location = "/more <policy>" { idempotency_policy /special; }
        location /special { idempotency keys; proxy_pass http://127.0.0.1:9; }""")
    for path, url in (("/a", "/policy"), ("/special/a", "/more%20%3Cpolicy%3E")):
        answer = request(gateway, path)
        assert answer.status == 400 and answer.all("Link") == [f'<{url}>; rel="describedby"']
        assert json.loads(answer.body)["type"] == url + "#key-missing"
        there = policy(gateway, url, "text/html").body.decode()
        assert 'id="key-missing"' in there


def test_a_url_of_ones_own_goes_before_it(guarded):
    gateway = guarded("idempotency_docs_url https://example.com/keys;", server=POLICY)
    answer = request(gateway, "/a")
    assert answer.all("Link") == ['<https://example.com/keys>; rel="describedby"']
    assert json.loads(answer.body)["type"] == "https://example.com/keys#key-missing"
    assert told(gateway)["problems"][0]["type"] == "https://example.com/keys#key-missing"


def test_another_server_has_a_policy_of_its_own(nginx, tally):
    port, = free_ports(1)
    gateway = nginx(f"location / {{ idempotency keys; proxy_pass http://127.0.0.1:{tally.port}; }}",
                    http=store_line() + f"""
                    server {{
                        listen 127.0.0.1:{port};
                        location / {{ idempotency keys; proxy_pass http://127.0.0.1:9; }}
                        {POLICY}
                    }}""")
    assert json.loads(request(gateway, "/a").body)["type"] == "urn:idem:problem:key-missing"


# Which location


LOCATIONS = [
    # prefixes, one within another, and names that share a beginning
    ["/", "/a", "/ab", "/abc/", "/b/c"],
    # exact ones
    ["/", "= /a", "/a/", "= /ab", "/abc"],
    # regular expressions go before prefixes, but not before ^~ and =
    ["/", "~ ^/a", "^~ /ab", "= /abc", "~* \\.JSON$"],
    ["/", "/a", "~ /b", "~ c$"],
]
URIS = ["/", "/a", "/ab", "/abc", "/abc/", "/abc/d", "/abcd", "/b", "/b/c", "/b/cd", "/a/", "/a/b", "/x.json", "/zz",
        "/ab.json", "/abc.json"]


@pytest.mark.parametrize("locations", LOCATIONS)
def test_the_policy_is_that_of_the_location_that_answers(nginx, locations):
    """nginx itself says which location it finds."""
    server = "".join(f"""
        location {name} {{
            idempotency keys;
            idempotency_max_response {number + 1};
            return 200 {number + 1};
        }}""" for number, name in enumerate(locations))
    server += "".join(f"location = /policy/{number} {{ idempotency_policy {uri}; }}" for number, uri in enumerate(URIS))
    gateway = nginx(server)
    for number, uri in enumerate(URIS):
        answer = request(gateway, uri, method="GET")
        assert told(gateway, f"/policy/{number}")["max_response_bytes"] == int(answer.body), (uri, locations)


@pytest.mark.parametrize("uri", ["/a", "/a/b", "/a/b/c", "/a/x.json", "/x.json", "/a/b.json"])
def test_locations_within_locations_are_found(nginx, uri):
    gateway = nginx(f"""
        idempotency keys;
        location /a {{
            idempotency_max_response 1; return 200 1;
        }}
        location /a/ {{
            idempotency_max_response 2;
            location /a/b {{ idempotency_max_response 3; return 200 3; }}
            location ~ x\\.json$ {{ idempotency_max_response 4; return 200 4; }}
            return 200 2;
        }}
        location ~ \\.json$ {{ idempotency_max_response 5; return 200 5; }}
        location = /policy {{ idempotency_policy {uri}; }}""")
    answer = request(gateway, uri, method="GET")
    assert told(gateway)["max_response_bytes"] == int(answer.body)


def test_what_nothing_guards_is_told_and_warned_of(nginx):
    gateway = nginx("location / { return 204; } location = /policy { idempotency_policy /a; }")
    assert told(gateway) == {"prefix": "/a", "guarded": False}
    assert "They are not guarded" in policy(gateway, accept="text/html").body.decode()
    assert '"idempotency_policy" of "/a" finds nothing guarded at that path' in gateway.read("stderr")


# For people


def test_people_get_a_page(guarded):
    gateway = guarded("idempotency_ttl 7d; idempotency_key body=/<id>;", server=POLICY)
    answer = policy(gateway, accept="text/html,*/*;q=0.8")
    text = answer.body.decode()
    assert answer.all("Content-Type") == ["text/html"] and answer.all("Vary") == ["Accept"]
    assert "default-src 'none'" in answer.all("Content-Security-Policy")[0]
    assert "get its response for 7 days" in text and "<code>/&lt;id&gt;</code>" in text
    ids = re.findall(r'<tr id="([a-z-]+)">', text)
    assert ids == [each["code"] for each in told(gateway)["problems"]]
    assert policy(gateway, accept="").body == answer.body


@pytest.mark.parametrize("ttl,said", [("24h", "24 hours"), ("1d", "24 hours"), ("90s", "90 seconds"), ("1s", "1 seconds"),
                                      ("2m", "2 minutes"), ("7d", "7 days")])
def test_times_are_said_in_words(guarded, ttl, said):
    text = policy(guarded(f"idempotency_ttl {ttl};", server=POLICY), accept="text/html").body.decode()
    assert f"response for {said}," in text


def test_what_is_only_observed_is_not_in_force(nginx):
    gateway = nginx("location / { idempotency keys observe; return 204; }" + POLICY)
    assert told(gateway)["observed"] and "Not in force yet" in policy(gateway, accept="text/html").body.decode()


def test_nothing_that_is_shown_becomes_markup(nginx):
    gateway = nginx("""location / { idempotency keys; return 204; }
        location = /policy { idempotency_policy '/<script>"&'; }""")
    text = policy(gateway, accept="text/html").body.decode()
    assert "<script" not in text and html.escape('/<script>"&') in text
    assert told(gateway)["prefix"] == '/<script>"&'


def test_it_is_read_and_never_changed(guarded, key):
    gateway = guarded(server=POLICY)
    whole = policy(gateway)
    head = request(gateway, "/policy", method="HEAD", version=2, body=None, headers=[("Accept", "application/json")])
    assert head.status == 200 and head.body == b"" and head.all("Content-Length") == [str(len(whole.body))]
    answer = request(gateway, "/policy", key)
    assert answer.status == 405 and answer.all("Allow") == ["GET, HEAD"]


def test_who_may_not_see_it_does_not(nginx):
    gateway = nginx("""location / { idempotency keys; return 204; }
        location = /policy { deny all; idempotency_policy /; }""")
    for accept in ("text/html", "application/json"):
        answer = policy(gateway, accept=accept)
        assert answer.status == 403 and b"dempotency" not in answer.body


# What is refused


@pytest.mark.parametrize("server,said", [
    ("location = /p { idempotency_policy charges; }", 'invalid value "charges"'),
    ('location = /p { idempotency_policy ""; }', 'invalid value ""'),
    ("location = /p { idempotency_policy; }", "invalid number of arguments"),
    ("location = /p { idempotency_policy /; idempotency_policy /a; }", "is duplicate"),
    ("location ~ /p { idempotency_policy /; }", "must have a prefix or exact location"),
    ("location @p { idempotency_policy /; }", "must have a location that clients can ask for"),
    ("location = /p { proxy_pass http://127.0.0.1:9; idempotency_policy /; }", "must have a location of its own"),
    ("location = /p { idempotency_policy /; proxy_pass http://127.0.0.1:9; }", "must have a location of its own"),
    ("idempotency_policy /;", "is not allowed here"),
])
def test_what_makes_no_sense_is_refused(nginx, server, said):
    code, text = nginx("location / { idempotency keys; return 204; }" + server, run=False).test()
    assert code == 1 and "idempotency_policy" in text and said in text, text


def test_the_page_gives_runs_of_statuses_as_ranges(guarded):
    text = policy(guarded("idempotency_contract standard-webhooks;", server=POLICY), accept="text/html").body.decode()
    assert "executed again: 300 to 407, 409 to 500." in text and "reuse the key: none." in text
