"""One execution, and the right caller's response, whichever way nginx routes a request."""
import re

import pytest

from harness import status
from harness.client import Http1, Http2, request
from harness.outcomes import problem
from harness.ports import free_port
from harness.served import Served
from harness.stores import store_line
from harness.wait import wait_until

BOTH = pytest.mark.parametrize("version", [1, 2])
LOGIN = "auth_request /auth; idempotency_scope $cookie_user;"


@pytest.fixture
def site(nginx, tally, tmp_path):
    """A gateway whose whole server is guarded. The upstreams are "app", "two" (app twice), "down" and "half" (down, then app)."""
    (tmp_path / "orders").mkdir()
    for name in ("orders/index.php", "file"):
        (tmp_path / name).write_text("a file")
    app, down = (f"server 127.0.0.1:{port} max_fails=0" for port in (tally.port, free_port()))

    def start(locations, guard="idempotency keys;"):
        return nginx(f"""
            {guard} idempotency_methods POST PUT DELETE; root {tmp_path}; proxy_set_header Connection "";
            location = /auth {{ if ($cookie_user = "") {{ return 401; }} return 204; }}
            {locations}""", workers=1, http=store_line() + f"""
            proxy_cache_path {tmp_path}/cache keys_zone=cache:1m;
            upstream app {{ {app}; keepalive 4; }} upstream two {{ {app}; {app} backup; }}
            upstream down {{ {down}; }} upstream half {{ {down}; {app} backup; }}""")
    return start


def as_user(name):
    return {"headers": [("Cookie", f"user={name}")]}


def replayed(gateway, target, key, version=1, **more):
    first, retry = (request(gateway, target, key, version, **more) for _ in range(2))
    assert not first.replayed and retry.replayed and retry.same_as(first), (first.headers, retry.status, retry.headers)
    return first


@BOTH
@pytest.mark.parametrize("target,way", [
    ("/orders/", "index index.php; try_files $uri $uri/ /index.php;"), ("/none", "error_page 404 = @app;"),
    ("/file", "error_page 405 = @app;"), ("/", "error_page 403 = @app;"), ("/none", "error_page 404 = /index.php;")])
def test_the_location_that_executes_checks_and_names_the_caller(site, tally, plain_key, target, way, version):
    gateway = site(f"""location / {{ {way} }} location @app {{ {LOGIN} proxy_pass http://app; }}
                       location ~ php$ {{ {LOGIN} proxy_pass http://app; }}""")
    alice, bob = (replayed(gateway, target, plain_key, version, **as_user(name)) for name in ("alice", "bob"))
    assert alice.body != bob.body and tally.count() == 2
    assert request(gateway, target, plain_key, version).status == 401


@BOTH
@pytest.mark.parametrize("way", [
    "error_page 502 = @app; proxy_pass http://down;", "error_page 502 = /spare$uri?a=b; proxy_pass http://down;",
    "proxy_intercept_errors on; error_page 404 = @app; proxy_pass http://app/first?status=404&;",
    "proxy_pass http://app/first?h=X-Accel-Redirect:@app&;", "proxy_pass http://app/first?h=X-Accel-Redirect:/file&;",
    "try_files /none @app;"])
def test_a_replay_passes_the_later_location_that_made_the_response(site, tally, key, way, version):
    later = f"{LOGIN} add_header X-Later yes; limit_except GET {{ allow all; }}"
    gateway = site(f"""location / {{ idempotency keys; idempotency_anonymous share; {way} }} location @app {{ {later} proxy_pass http://app; }}
                       location /spare/ {{ {later} proxy_method POST; proxy_pass http://app; }} location /file {{ {later} }}""", "")
    assert replayed(gateway, "/a", key, version, **as_user("alice")).get("X-Later")
    seen = tally.count()
    assert request(gateway, "/a", key, version).status == 401
    assert problem(request(gateway, "/a", key, version, **as_user("bob"))) == "key-reused"
    assert tally.count() == seen and "two callers share a key" in gateway.log()


@pytest.mark.parametrize("guard", ["idempotency keys;", "idempotency off;"])
@pytest.mark.parametrize("first,later", [("idempotency_scope $cookie_user;", ""), ("", LOGIN)])
def test_a_location_that_leaves_the_claim_to_another_keeps_its_own_settings(site, plain_key, guard, first, later):
    gateway = site(f"""location / {{ idempotency keys; idempotency_methods PATCH; {first} error_page 405 = @app; }}
                       location @app {{ {later} proxy_pass http://app; }}""", guard)
    for name in ("alice", "bob"):
        replayed(gateway, "/a", plain_key, method="PATCH", **as_user(name))


@pytest.mark.parametrize("first,later", [("idempotency_scope $cookie_user;", ""), ("", "idempotency_scope $arg_user;")])
def test_the_most_specific_scope_applies(site, plain_key, first, later):
    gateway = site(f"""idempotency_session_cookies replay;
                       location / {{ idempotency_scope shared; location /a {{ {first} error_page 404 = /index.php?user=$cookie_user; }}
                                     location /index.php {{ {later} proxy_pass http://app/?h=Set-Cookie:sid=1&; }} }}""")
    for name in ("alice", "bob"):
        replayed(gateway, "/a", plain_key, **as_user(name))
    assert gateway.log().count("sets a session cookie") == 1


def test_a_later_scope_that_needs_a_token_admits_nobody_without_one(site, tally, key):
    gateway = site("""location / { idempotency keys; error_page 404 = @app; }
                      location @app { idempotency_scope $idempotency_caller; proxy_pass http://app; }""", "")
    assert request(gateway, "/a", key).status == 500 and tally.count() == 0


@pytest.mark.parametrize("code", ["=", "=200", ""])
def test_an_error_page_changes_neither_the_key_nor_the_fingerprint_nor_own_answers(site, key, code):
    gateway = site(f"""idempotency_key $arg_id; idempotency_fingerprint "$request_method $uri";
                       location / {{ error_page 404 {code} /index.php; }} location /index.php {{ proxy_pass http://app; }}""")
    replayed(gateway, f"/pay?id={key}", None)
    assert request(gateway, f"/refund?id={key}").status == 422


@pytest.mark.parametrize("refusal", ["return 401;", "rewrite ^ /file last;"])
def test_a_replay_that_is_led_to_a_login_page_is_refused(site, key, refusal):
    gateway = site(f"""location / {{ proxy_pass http://app; }} location /file {{ }}
        location @app {{ if ($cookie_user != alice) {{ {refusal} }} error_page 401 = /file; rewrite ^ /b? break; proxy_pass http://app; }}""")
    replayed(gateway, "/a?h=X-Accel-Redirect:@app", key, **as_user("alice"))
    assert request(gateway, "/a?h=X-Accel-Redirect:@app", key).status == 403


def test_a_page_is_replayed_only_to_callers_that_its_script_admits(site, key):
    gateway = site("""location / { auth_request /ask; auth_request_set $a $upstream_http_content_type; proxy_pass http://app; }
                      location /ask { proxy_pass_request_body off; proxy_set_header Content-Length ""; proxy_pass http://app; }
                      location /file { if ($cookie_user != alice) { return 403; } }""")
    replayed(gateway, "/a?h=X-Accel-Redirect:/file", key, **as_user("alice"))
    assert request(gateway, "/a?h=X-Accel-Redirect:/file", key).status == 403


def test_a_page_with_its_own_scope_is_not_replayed_to_another_caller(site, key):
    gateway = site("location / { idempotency_anonymous share; proxy_pass http://app; } location /file { idempotency_scope $cookie_user; }")
    replayed(gateway, "/a?h=X-Accel-Redirect:/file", key, **as_user("alice"))
    assert problem(request(gateway, "/a?h=X-Accel-Redirect:/file", key, **as_user("bob"))) == "key-reused"


@pytest.mark.parametrize("page", ["set $a 1; try_files $uri =404;", "allow all; try_files $uri /;",
                                  "if ($upstream_http_x_ok != yes) { return 403; }"])
def test_a_page_that_cannot_be_found_again_is_replayed(site, tmp_path, key, page):
    gateway = site(f"location / {{ proxy_pass http://app; }} location /file {{ {page} }}")
    for _ in range(2):
        assert request(gateway, "/a?h=X-Accel-Redirect:/file&h=X-Ok:yes", key).body == b"a file"
        (tmp_path / "file").unlink(missing_ok=True)


SPARES = pytest.mark.parametrize("spare", ["@spare", "/spare$uri"])


def with_spare(site, spare, first):
    return site(f"""location / {{ proxy_intercept_errors on; error_page 429 500 502 503 = {spare}; {first} }}
                    location @spare {{ rewrite ^ /spare/a? break; proxy_pass http://app; }}
                    location /spare/ {{ proxy_method POST; proxy_pass http://app; }}""")


@BOTH
@SPARES
@pytest.mark.parametrize("fault,first,retry", [("status=201&len=99&cut=5", None, 409), ("drop=1", None, 409), ("status=503", 503, 409),
                                               ("status=500", 500, 500)])
def test_a_request_that_may_have_been_executed_gets_to_no_spare(site, tally, key, spare, fault, first, retry, version):
    gateway = with_spare(site, spare, "proxy_pass http://app;")
    request(gateway, "/idle?keep=1", key + "-idle")
    assert [request(gateway, f"/a?{fault}", key, version).status for _ in range(2)] == [first or 502, retry]
    assert [each.path for each in tally.requests] == ["/idle", "/a"] and "is not allowed to send the request again" in gateway.log()


@SPARES
@pytest.mark.parametrize("first,fault", [
    ("proxy_pass http://down;", ""), ("proxy_pass http://app;", "status=429"), ("idempotency off; proxy_pass http://down;", ""),
    ("proxy_next_upstream non_idempotent; proxy_pass http://app;", "status=500"),
    ("idempotency_in_doubt retry; proxy_pass http://app;", "drop=1")])
def test_a_spare_that_may_get_the_request_is_recorded(site, tally, key, spare, first, fault):
    assert b"POST /spare/a" in replayed(with_spare(site, spare, first), f"/a?{fault}", key).body
    assert tally.count("/spare/a") == 1


@BOTH
@pytest.mark.parametrize("page", ["/page", "@page"])
def test_a_response_that_breaks_off_gets_its_error_page_from_a_backend(site, key, page, version):
    gateway = site(f"""location / {{ error_page 502 {page}; proxy_pass http://app; }} location /page {{ proxy_pass http://app; }}
                       location @page {{ rewrite ^ /page? break; proxy_method GET; proxy_pass http://app; }}""")
    first, retry = (request(gateway, "/a?len=99&cut=5", key, version) for _ in range(2))
    assert first.status == 502 and b"GET /page" in first.body and problem(retry) == "outcome-unknown"


@pytest.mark.parametrize("method,pages", [("", 0), ("proxy_method GET;", 1)])
def test_after_an_execution_by_get_only_proxy_method_marks_a_page(site, tally, key, method, pages):
    gateway = site(f"""recursive_error_pages on; location / {{ error_page 404 = /index.php; }}
        location /index.php {{ proxy_intercept_errors on; error_page 500 /page; proxy_pass http://app/index?status=500&; }}
        location /page {{ {method} proxy_pass http://app; }}""")
    assert replayed(gateway, "/a", key).status == 500 and tally.count("/page") == pages


@pytest.mark.parametrize("receipt", ["proxy_pass http://down;", "", "try_files $uri =404;"])
def test_a_missing_receipt_sends_the_request_to_no_spare(site, tally, key, receipt):
    gateway = site(f"""error_page 404 502 = /spare; location / {{ proxy_pass http://app; }} location /receipt {{ {receipt} }}
                       location /spare {{ proxy_method POST; proxy_pass http://app; }}""")
    for _ in range(2):
        assert request(gateway, "/a?h=X-Accel-Redirect:/receipt", key).status in (409, 502)
    assert tally.count() == 1


WAYS = pytest.mark.parametrize("way", ["location / { idempotency keys; proxy_pass http://NAME; }",
                                       "location / { idempotency keys; proxy_pass http://NAME$request_uri; }",
                                       "location / { idempotency keys; try_files /none @a; } location @a { proxy_pass http://NAME; }"])


@WAYS
@pytest.mark.parametrize("upstream", ["app", "two"])
def test_no_guarded_method_is_sent_again(site, tally, key, way, upstream):
    gateway = site("proxy_next_upstream error http_500;" + way.replace("NAME", upstream), "")
    for method in ("POST", "PUT", "DELETE"):
        before = len(tally.requests)
        request(gateway, "/idle?keep=1", f"{key}-idle-{method}")
        assert problem(request(gateway, "/a?drop=1", f"{key}-a-{method}", method=method)) == "outcome-unknown"
        assert replayed(gateway, "/b?status=500", f"{key}-b-{method}", method=method).status == 500
        assert [each.method for each in tally.requests[before:]] == ["POST", method, method]


def test_idem_serve_sends_no_guarded_put_again(tally, tmp_path, key):
    with Served(tmp_path, "--set", "methods=PUT", upstream=f"http://127.0.0.1:{tally.port}") as served, \
            Http1(served.port) as client:  # one connection, so the worker with the idle connection gets both
        for target in ("/idle?keep=1", "/a?drop=1"):
            client.send(target, key + target[:2], method="PUT")
            answer = client.read()
    assert problem(answer) == "outcome-unknown" and tally.count("/a") == 1


@pytest.mark.parametrize("wish", ["proxy_next_upstream error non_idempotent;", "idempotency_in_doubt retry;"])
def test_an_operator_can_have_it_sent_again(site, tally, key, wish):
    request(site(f"location / {{ {wish} proxy_pass http://two; }}"), "/a?drop=1", key, method="PUT")
    assert tally.count() == 2


@WAYS
def test_a_failover_before_the_first_byte_works(site, key, way):
    assert replayed(site(way.replace("NAME", "half"), ""), "/a", key, method="PUT").status == 200


@WAYS
def test_no_cache_answers_or_keeps_a_guarded_request(site, key, way):
    gateway = site("proxy_cache cache; proxy_cache_methods POST; proxy_cache_valid 1h;" + way.replace("NAME", "app"), "")
    answers = [replayed(gateway, "/a", key), request(gateway, "/a", method="GET"), replayed(gateway, "/a", key + "2"),
               request(gateway, "/a", method="GET")]
    assert [answer.body.split()[1] for answer in answers] == [b"1", b"2", b"3", b"2"]


def test_proxy_store_keeps_no_guarded_response(site, tmp_path, key):
    replayed(site("location / { proxy_store on; proxy_pass http://app; }"), "/a", key)
    assert not (tmp_path / "a").exists()


@pytest.mark.parametrize("way", ["", "location /a { try_files /none /router?$args; }"])
def test_an_unguarded_router_is_no_try(site, tally, key, way):
    gateway = site(way + """location / { idempotency off; proxy_pass http://app/router?h=X-Accel-Redirect:@app&h=Set-Cookie:a=b&$pid; }
                            location @app { proxy_pass http://app; }""")
    assert [request(gateway, "/a?status=429", key).status for _ in range(2)] == [429, 429]
    assert [line.split()[3] for line in gateway.results(2)] == ["released"] * 2
    assert replayed(gateway, "/a", key).all("Set-Cookie") == ["a=b"]


LATER = pytest.mark.parametrize("way", ["proxy_pass http://app/router?h=X-Accel-Redirect:@app&;",
                                        "error_page 502 = @app; proxy_pass http://down;"])


@BOTH
@LATER
@pytest.mark.parametrize("first,later", [("", "$arg_id"), ("", "body=/id"), ("idempotency_key body=/other;", "body=/id")])
def test_a_request_that_passed_without_a_key_is_guarded_where_it_has_one(site, key, way, first, later, version):
    gateway = site(f"""location / {{ idempotency_required off; {first} {way} }}
                       location @app {{ idempotency_key {later}; proxy_pass http://app; }}""")
    body = f'{{"id": "{key}"}}'.encode()
    replayed(gateway, f"/a?id={key}", None, version, body=body)
    assert problem(request(gateway, f"/a?id={key}", None, version, body=body.replace(b"}", b', "sum": 2}'))) == "key-reused"
    assert request(gateway, "/a", None, version).status == 200


@LATER
@pytest.mark.parametrize("later,warnings", [("idempotency keys;", 1), ("", 0)])
def test_a_guard_that_is_only_observed_because_of_an_earlier_location_is_reported(site, key, way, later, warnings):
    gateway = site(f"location / {{ {way} }} location @app {{ {later} proxy_pass http://app; }}", "idempotency keys observe;")
    assert [request(gateway, "/a", key).replayed for _ in range(2)] == [False, False]
    assert gateway.log().count('location "@app" does not enforce') == warnings


@BOTH
@pytest.mark.parametrize("after", ["/after", "@after"])
@pytest.mark.parametrize("first", [200, 429])
def test_a_duplicate_that_has_left_gets_no_verdict_during_its_post_action(site, tally, key, after, first, version):
    gateway = site(f"""{status.LOCATION}
        location / {{ idempotency keys; idempotency_fingerprint $uri; post_action {after}; proxy_pass http://app; }}
        location {after} {{ if ($request_uri !~ leaves) {{ return 204; }} rewrite ^ /after?gate=after? break; proxy_pass http://app; }}""", "")
    with Http1(gateway.port) as client:
        client.send(f"/a?gate=first&status={first}", key)
        wait_until(tally.count)
        with Http2(gateway.port2) if version == 2 else Http1(gateway.port) as duplicate:
            duplicate.send("/a?leaves", key)
            status.wait_for_waiters(gateway, 1)
        wait_until(lambda: tally.count("/after"))
        assert status.store(gateway)["waiting"] == 0
        tally.open("first")
        assert client.read().status == first
    retry = request(gateway, "/a", key)
    tally.open("after")
    wait_until(lambda: sum(status.counted(gateway).values()) == 3, what="the end of the post_action")
    assert (retry.status, retry.replayed) == (200, first == 200) and tally.count("/after") == 1


def test_dav_is_a_backend_beside_an_error_page(site, key):
    gateway = site("location / { dav_methods DELETE; error_page 404 /orders/index.php; }")
    assert replayed(gateway, "/file", key, method="DELETE", body=b"").status == 204


def test_the_debug_log_has_each_transition(site, tmp_path, key):
    gateway = site(f"location / {{ error_log {tmp_path}/debug debug_http; proxy_pass http://app; }}")
    replayed(gateway, "/a", key)
    assert re.findall(r"idempotency: \w+ -> (\w+)", (tmp_path / "debug").read_text()) == \
        "reading claiming executing receiving judged settling settled delivering reading claiming answered".split()
