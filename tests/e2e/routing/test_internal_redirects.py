"""Internal redirects, error pages and access control behave as without a guard, and claim once."""
import json

import pytest

from harness.client import request
from harness.stores import store_line

BOTH = pytest.mark.parametrize("version", [1, 2])


def twice(gateway, target, key, version=1, **more):
    first = request(gateway, target, key, version, **more)
    second = request(gateway, target, key, version, **more)
    assert second.replayed and second.same_as(first), (first.status, second.status, second.body)
    return first


@BOTH
def test_an_error_page_from_a_file_is_what_is_replayed(nginx, tally, tmp_path, key, version):
    (tmp_path / "err.html").write_text("an error page\n")
    gateway = nginx(f"""
        root {tmp_path};
        location / {{ idempotency keys; proxy_intercept_errors on; error_page 500 404 /err.html;
                      proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /err.html {{ internal; }}""")
    for status in (500, 404):
        first = twice(gateway, f"/a?status={status}", f"{key}{status}", version)
        assert first.status == status and first.body == b"an error page\n"
    assert tally.count("/a") == 2


def test_an_intercepted_503_still_releases(nginx, tally, tmp_path, key):
    (tmp_path / "err.html").write_text("later\n")
    gateway = nginx(f"""
        root {tmp_path};
        location / {{ idempotency keys; proxy_intercept_errors on; error_page 503 =200 /err.html;
                      proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /err.html {{ internal; }}""")
    for n in (1, 2):
        assert request(gateway, "/a?status=503&h=Retry-After:1", key).body == b"later\n"
        assert tally.count("/a") == n


@BOTH
def test_a_second_backend_behind_an_error_page(nginx, tally, key, version):
    gateway = nginx(f"""
        location / {{ idempotency keys; proxy_intercept_errors on; error_page 404 = @b;
                      proxy_pass http://127.0.0.1:{tally.port}; }}
        location @b {{ idempotency keys; rewrite ^ /b? break; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    first = twice(gateway, "/a?status=404", key, version)
    assert first.status == 200 and b"/b" in first.body
    assert tally.count("/a") == 1 and tally.count("/b") == 1


def test_a_502_page_after_a_sent_request_is_doubt(nginx, tally, tmp_path, key):
    (tmp_path / "err.html").write_text("bad gateway\n")
    gateway = nginx(f"""
        root {tmp_path};
        location / {{ idempotency keys; error_page 502 /err.html; proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /err.html {{ internal; }}""")
    assert request(gateway, "/a?rst=1", key).body == b"bad gateway\n"
    retry = request(gateway, "/a?rst=1", key)
    assert retry.status == 409 and json.loads(retry.body)["code"] == "outcome-unknown"
    assert tally.count("/a") == 1


@BOTH
def test_x_accel_redirect(nginx, tally, tmp_path, key, version):
    (tmp_path / "file.txt").write_text("from a file " * 1000)
    gateway = nginx(f"""
        location / {{ idempotency keys; proxy_pass http://127.0.0.1:{tally.port}; }}
        location /files/ {{ internal; alias {tmp_path}/; }}
        location /other/ {{ internal; idempotency keys; proxy_pass http://127.0.0.1:{tally.port}/other/; }}""")
    first = twice(gateway, "/a?h=X-Accel-Redirect:/files/file.txt", key, version)
    assert first.body.startswith(b"from a file") and len(first.body) == 12000
    second = twice(gateway, "/a?h=X-Accel-Redirect:/other/x", key + "2", version)
    assert b"/other/x" in second.body
    assert tally.count("/a") == 2 and tally.count("/other/x") == 1


@BOTH
def test_try_files_to_a_named_location(nginx, tally, key, version):
    gateway = nginx(f"""
        location / {{ idempotency keys; try_files /nothing @api; }}
        location @api {{ proxy_pass http://127.0.0.1:{tally.port}; }}
        location /inner {{ try_files /nothing @guarded; }}
        location @guarded {{ idempotency keys; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    twice(gateway, "/a", key, version)
    twice(gateway, "/inner/b", key + "2", version)
    assert tally.count("/a") == 1 and tally.count("/inner/b") == 1


@BOTH
def test_a_replay_comes_from_where_try_files_led_the_first_one(nginx, tally, key, version):
    """With what that location adds, and only for those whom it lets in."""
    gateway = nginx(f"""
        idempotency keys; idempotency_scope shared;
        location / {{ try_files /nothing @app; }}
        location @app {{ auth_request /auth; add_header X-App yes always; proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /auth {{ internal; if ($http_authorization != good) {{ return 401; }} return 204; }}""")
    first = twice(gateway, "/a", key, version, headers=[("Authorization", "good")])
    assert first.get("X-App") == "yes"
    refused = request(gateway, "/a", key, version, headers=[("Authorization", "bad")])
    assert refused.status == 401 and not refused.replayed and tally.count("/a") == 1


def test_what_try_files_refuses_claims_nothing(nginx, tally, tmp_path, key):
    """The way to a script that is there, or is not."""
    gateway = nginx(f"""
        root {tmp_path};
        location / {{ idempotency keys; try_files $uri =404; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    assert request(gateway, "/a.php", key).status == 404
    (tmp_path / "a.php").write_text("")
    twice(gateway, "/a.php", key)
    assert tally.count("/a.php") == 1


def test_the_last_guarded_location_on_the_way_is_the_one_that_guards(nginx, tally, key):
    gateway = nginx(f"""
        idempotency keys;
        location / {{ idempotency_required off; try_files /nothing @app; }}
        location /body {{ idempotency_key body=/id; idempotency_required off; try_files /nothing @app; }}
        location /free {{ try_files /nothing @free; }}
        location @free {{ idempotency off; proxy_pass http://127.0.0.1:{tally.port}; }}
        location @app {{ idempotency_methods POST PUT; proxy_next_upstream off;
                         proxy_pass http://127.0.0.1:{tally.port}; }}""")
    twice(gateway, "/a", key, method="PUT", body=b"x" * 50000)
    twice(gateway, "/body", key + "2", body=b"x" * 50000)
    assert request(gateway, "/body", key + "2", body=b"y" * 50000).status == 422
    assert request(gateway, "/a").status == 400
    assert request(gateway, "/free").status == 200
    assert tally.count("/a") == tally.count("/body") == 1
    assert [line.split()[3] for line in gateway.results(7)].count("executed") == 2


def test_an_error_page_after_the_backend_was_asked_is_not_guarded_anew(nginx, tally):
    gateway = nginx(f"""
        idempotency keys;
        location / {{ idempotency_required off; proxy_intercept_errors on; error_page 500 = @sorry;
                      proxy_pass http://127.0.0.1:{tally.port}; }}
        location @sorry {{ proxy_pass http://127.0.0.1:{tally.port}; }}""")
    assert request(gateway, "/a?status=500").status == 500
    assert tally.count("/a") == 2


@BOTH
def test_a_client_that_leaves_a_named_location_is_awaited(nginx, tally, key, version):
    from harness.client import Http1, Http2
    from harness.wait import wait_until
    gateway = nginx(f"""
        location / {{ idempotency keys; idempotency_wait 20s; try_files /nothing @api; }}
        location @api {{ proxy_pass http://127.0.0.1:{tally.port}; }}""")
    client = Http1(gateway.port) if version == 1 else Http2(gateway.port2)
    client.send("/a?gate=g", key)
    wait_until(lambda: tally.count("/a"))
    client.close()
    tally.open("g")
    assert request(gateway, "/a?gate=g", key).replayed and tally.count("/a") == 1


@BOTH
def test_a_replay_is_only_for_those_who_may_ask(nginx, tally, key, version):
    gateway = nginx(f"""
        location / {{ idempotency keys; idempotency_scope shared; auth_request /auth;
                      proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /auth {{ internal; proxy_pass_request_body off; proxy_set_header Content-Length "";
                            if ($http_authorization != good) {{ return 401; }} return 204; }}
        location /any {{ satisfy any; deny all; auth_request /auth; idempotency keys; idempotency_scope shared;
                         proxy_pass http://127.0.0.1:{tally.port}; }}""")
    good, bad = [("Authorization", "good")], [("Authorization", "bad")]
    for path, k in (("/a", key), ("/any", key + "2")):
        body = b"x" * 100000
        first = request(gateway, path, k, version, headers=good, body=body)
        assert first.status == 200
        assert request(gateway, path, k, version, headers=good, body=body).replayed
        for _ in range(2):
            refused = request(gateway, path, k, version, headers=bad, body=body)
            assert refused.status in (401, 403) and not refused.replayed and first.body not in refused.body
        assert tally.count(path) == 1


def test_limits_are_counted_for_replays_too(nginx, tally, key):
    gateway = nginx(f"""
        location / {{ idempotency keys; limit_req zone=one; proxy_pass http://127.0.0.1:{tally.port}; }}""",
                    http=store_line() + "limit_req_zone all zone=one:1m rate=1r/m;")
    assert request(gateway, "/a", key).status == 200
    assert request(gateway, "/a", key).status == 503
    assert tally.count("/a") == 1


def test_mirror_sees_the_first_request_alone(nginx, tally, key):
    gateway = nginx(f"""
        location / {{ idempotency keys; mirror /mirror; proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /mirror {{ internal; proxy_pass http://127.0.0.1:{tally.port}/mirrored; }}""")
    twice(gateway, "/a", key, body=b"x" * 50000)
    from harness.wait import wait_until
    wait_until(lambda: tally.count("/mirrored"))
    assert tally.count("/a") == 1


def test_two_entries_to_one_operation_have_one_rule(nginx, tally, key):
    gateway = nginx(f"""
        idempotency keys; idempotency_fingerprint charge; idempotency_methods POST PUT;
        location /v1/ {{ proxy_next_upstream off; proxy_pass http://127.0.0.1:{tally.port}/x/; }}
        location /v2/ {{ proxy_next_upstream off; proxy_pass http://127.0.0.1:{tally.port}/x/; }}
        location /open/ {{ idempotency off; proxy_pass http://127.0.0.1:{tally.port}/open/; }}""")
    first = request(gateway, "/v1/c", key)
    assert request(gateway, "/v2/c", key).body == first.body
    assert request(gateway, "/v2/c", key, method="PUT").replayed
    assert tally.count("/x/c") == 1
    assert request(gateway, "/open/c").status == 200


def test_a_subrequest_is_not_guarded(nginx, tally, key):
    gateway = nginx(f"""
        idempotency keys;
        location / {{ auth_request /auth; proxy_pass http://127.0.0.1:{tally.port}; }}
        location /auth {{ proxy_pass_request_body off; proxy_set_header Content-Length "";
                          proxy_pass http://127.0.0.1:{tally.port}/auth; }}""")
    twice(gateway, "/a", key)
    assert tally.count("/auth") == 2 and tally.count("/a") == 1


# What a second backend says, which was only asked for a page


PAGES = {
    # what the backend that executes does, what is asked for then, and what a retry is told
    "an X-Accel-Redirect to one that is down": ("h=X-Accel-Redirect:/page?status=503", "outcome-unknown"),
    "an X-Accel-Redirect to one without it": ("h=X-Accel-Redirect:/page?status=404", "replayed"),
    "a 500 and a page": ("status=500&page=200", "replayed"),
    "a 500 and no page": ("status=500&page=503", "replayed"),
    "a 503 and a page": ("status=503&h=Retry-After:1&page=200", "executed"),
    "a reset and a page": ("rst=1&page=200", "outcome-unknown"),
}


@pytest.mark.parametrize("page", PAGES)
def test_who_brings_the_page_does_not_say_whether_it_was_executed(nginx, tally, key, page):
    query, told = PAGES[page]
    gateway = nginx(f"""
        idempotency_scope shared;
        location / {{ idempotency keys; proxy_intercept_errors on; error_page 500 502 503 /page?status=$arg_page;
                      proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /page {{ internal; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    first, retry = request(gateway, "/a?" + query, key), request(gateway, "/a?" + query, key)
    assert tally.count("/a") == (2 if told == "executed" else 1)
    if told == "replayed":
        assert retry.same_as(first) and retry.replayed
    elif told == "outcome-unknown":
        assert json.loads(retry.body)["code"] == told


def test_a_second_backend_that_refuses_does_not_deny_the_first_one(nginx, tally, key):
    """Both were sent the request: with @b the method stays."""
    gateway = nginx(f"""
        location / {{ idempotency keys; proxy_intercept_errors on; error_page 404 = @b;
                      proxy_pass http://127.0.0.1:{tally.port}; }}
        location @b {{ rewrite ^ /b?status=429 break; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    assert request(gateway, "/a?status=404", key).status == 502
    assert json.loads(request(gateway, "/a?status=404", key).body)["code"] == "outcome-unknown"
    assert tally.count("/a") == tally.count("/b") == 1


# Who is refused, and led on by error_page


REFUSALS = {
    "a password": "auth_basic $realm; auth_basic_user_file /dev/null;",
    "a subrequest": "auth_request /auth;",
    "a subrequest, any of two": "satisfy any; deny all; auth_request /auth;",
    "a limit": "limit_req zone=strangers;",
    "a size": "client_max_body_size 100;",
    "a return": "if ($http_x_in = '') { return 403; }",
}


@BOTH
@pytest.mark.parametrize("first", ["in", "refused"])
@pytest.mark.parametrize("refusal", REFUSALS)
def test_who_is_refused_neither_sees_nor_spoils_the_key_of_who_is_let_in(nginx, tally, key, refusal, first, version):
    """Its error page comes from a backend, in a location that inherits the guard."""
    if refusal == "a size":
        version = 1  # over HTTP/2 nginx waits for the body that it has refused, guarded or not
    status = "" if refusal == "a return" else "="  # which could lead to a backend as well
    gateway = nginx(f"""
        idempotency keys; idempotency_scope $http_x_account;
        location / {{ {REFUSALS[refusal]} limit_req_status 429; error_page 401 403 413 429 {status} @sorry;
                      try_files /nothing @api; }}
        location @api {{ proxy_pass http://127.0.0.1:{tally.port}; }}
        location @sorry {{ rewrite ^ /sorry? break; proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /auth {{ internal; if ($http_x_in) {{ return 204; }} return 401; }}""", http=store_line() + """
        map $http_x_in $realm { "" members; default off; }
        map $http_x_in $stranger { "" all; default ""; }
        limit_req_zone $stranger zone=strangers:1m rate=1r/m;""")
    alice = [("X-Account", "alice")]
    if refusal == "a limit":
        request(gateway, "/other", key + "-0", headers=alice)  # the one request a minute

    def pay():
        return request(gateway, "/pay", key, version, headers=alice + [("X-In", "yes")])

    def intrude():
        body = b"x" * 200 if refusal == "a size" else b"x"
        return request(gateway, "/pay", key, version, headers=alice, body=body)

    if first == "in":
        paid = pay()
        assert b"/sorry" in intrude().body
    else:
        assert b"/sorry" in intrude().body
        paid = pay()
    assert paid.status == 200 and b"/pay" in paid.body and not paid.replayed
    assert pay().same_as(paid) and tally.count("/pay") == 1


@pytest.mark.parametrize("way", ["error_page 418 = @api; return 418;", "try_files /nothing @api;",
                                 "rewrite ^ /inner$uri last;", "auth_request /auth; try_files /nothing @api;"])
def test_whichever_way_leads_to_the_backend_a_key_is_the_same(nginx, tally, key, way):
    gateway = nginx(f"""
        idempotency keys; idempotency_fingerprint all;
        location / {{ {way} }}
        location /inner {{ internal; proxy_pass http://127.0.0.1:{tally.port}; }}
        location /direct {{ proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /auth {{ internal; return 204; }}
        location @api {{ proxy_pass http://127.0.0.1:{tally.port}; }}""")
    first = request(gateway, "/a", key)
    assert request(gateway, "/direct", key).same_as(first) and tally.count() == 1


@pytest.mark.parametrize("condition", [("If-None-Match", "*"), ("If-Match", '"other"')])
def test_a_condition_of_the_first_request_does_not_replace_its_file(guarded, tmp_path, key, condition):
    (tmp_path / "receipt").write_text("paid")
    gateway = guarded(server=f"location = /receipt {{ internal; root {tmp_path}; }}")
    for headers in ([condition], []):
        assert request(gateway, "/a?h=X-Accel-Redirect:/receipt", key, headers=headers).body == b"paid"
