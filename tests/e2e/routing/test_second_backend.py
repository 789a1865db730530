"""error_page can pass an executed request to a second backend. nginx -t warns exactly if it does."""
import re

import pytest

from harness.client import request

WARNING = re.compile(r'\[warn\].* "error_page (\d+) \.\.\. \S+" may pass a request that counts as executed to a second backend '
                     r'in guarded location "(.*?)"')
LOGGED = "sends a request to a second backend after status"
TARGETS = """
    location @app { proxy_pass http://app; }
    location @resending { proxy_next_upstream non_idempotent; proxy_pass http://app; }
    location @page { proxy_method GET; proxy_pass http://app; }
    location @text { return 200; }
    location @file { try_files /none =404; }
    location @onward { try_files /none /front?$args; }
    location @rewritten { rewrite ^ /front last; }
    location /front { proxy_pass http://app; }
    location /same { proxy_method $request_method; proxy_pass http://app; }
    location /post { proxy_method POST; proxy_pass http://app; location /post/page { proxy_method GET; proxy_pass http://app; } }
    location ~ [.]do$ { proxy_method POST; proxy_pass http://app; }"""

# The status of the first backend, the directives of its location, and whether a second backend gets the POST.
ROUTES = [
    (402, "error_page 402 = @app;", True), (302, "error_page 302 = @app;", True), (409, "error_page 409 @app;", True),
    (402, "error_page 402 = @onward;", True), (402, "set $to app; error_page 402 = @$to;", True),
    (402, "error_page 402 = /post?a=1;", True), (402, "error_page 402 = /front/pay.do;", True),
    (422, "error_page 422 = @app; idempotency_correctable none;", True),
    (405, "error_page 405 = @app; idempotency_retryable 429;", True),
    (500, "error_page 500 = @app; idempotency_in_doubt retry;", True), (500, "error_page 500 = @resending;", True),
    (500, "error_page 500 = @app;", False), (402, "error_page 402 = @app; proxy_intercept_errors off;", False),
    (402, "error_page 402 = @app; idempotency_unknown 402;", False),
    (402, "error_page 402 = @app; idempotency_outcome executed;", False),
    (402, "error_page 402 = @page; error_page 402 = @app;", False),
    *((402, f"error_page 402 = {target};", False)
      for target in ("@page", "@text", "@file", "/front", "/same", "/post/page", "/none.html", "http://elsewhere/post")),
]


@pytest.fixture
def site(nginx, tally):
    def start(locations, **parts):
        return nginx(f"idempotency keys; proxy_intercept_errors on; {locations} {TARGETS}", workers=1, **parts,
                     http=f"idempotency_store keys memory:; upstream app {{ server 127.0.0.1:{tally.port}; }}")
    return start


def posts(gateway, tally, target, key):
    """How many executions one request causes."""
    request(gateway, target, key)
    return sum(seen.method == "POST" and seen.header("Idempotency-Key") == [key] for seen in tally.requests)


def test_the_warning_is_given_exactly_where_both_backends_execute(site, tally):
    gateway = site("".join(f"location /{n}/ {{ {text} proxy_pass http://app; }}" for n, (_, text, _) in enumerate(ROUTES)))
    warned = WARNING.findall(gateway.test()[1])
    for n, (status, text, twice) in enumerate(ROUTES):
        assert posts(gateway, tally, f"/{n}/?status={status}", f"key-{n}") == 1 + twice, text
        assert warned.count((str(status), f"/{n}/")) == twice, text


def test_each_executed_status_but_404_is_named(site):
    gateway = site("location / { error_page 307 400 402 404 406 408 410 502 = @app; proxy_pass http://app; }", run=False)
    assert [status for status, _ in WARNING.findall(gateway.test()[1])] == ["402", "406", "410"]
    cures = {"idempotency_correctable 400 422 402 406 410"}
    assert set(re.findall(r'set "(.*?)"', gateway.test()[1])) == cures


@pytest.mark.parametrize("first", ["@first", "/first"])
def test_a_guard_in_front_of_try_files_is_checked_too(nginx, tally, first):
    passes = f"proxy_pass http://127.0.0.1:{tally.port};"
    gateway = nginx(f"""location / {{ idempotency keys; try_files /none {first}{"?$args" * (first[0] == "/")}; }} location @app {{ {passes} }}
                        location {first} {{ proxy_intercept_errors on; error_page 402 = @app; {passes} }}""")
    assert WARNING.findall(gateway.test()[1]) == [("402", "/")] and posts(gateway, tally, "/?status=402", "key") == 2


def test_a_guarded_get_is_resent_to_any_uri_that_is_not_marked_as_a_page(site):
    gateway = site("""idempotency_methods GET;
        location /a { error_page 402 = /front; proxy_pass http://app; }
        location /b { error_page 402 = /post/page; proxy_pass http://app; }""", run=False)
    assert WARNING.findall(gateway.test()[1]) == [("402", "/a")]


@pytest.mark.parametrize("kind", ["fastcgi", "uwsgi", "scgi", "grpc"])
def test_other_upstream_modules_are_checked_by_their_own_directives(site, kind):
    on, passes = f"{kind}_intercept_errors on;", f"{kind}_pass 127.0.0.1:9;"
    locations = f"""
        location @other {{ {passes} }}
        location /other {{ {passes} }}
        location /named {{ {on} error_page 402 = @other; {passes} }}
        location /variable {{ {on} error_page 402 = @app; {kind}_pass $host; }}
        location /uri {{ {on} error_page 402 = /other; {passes} }}
        location /off {{ error_page 402 = @other; {passes} }}"""
    expected = {"/named", "/variable"}
    if kind != "grpc":
        for name, method in (("restored", "POST"), ("kept", "$request_method")):
            locations += f"""
                location /to-{name} {{ {kind}_param REQUEST_METHOD {method}; {passes} }}
                location /{name} {{ {on} error_page 402 = /to-{name}; {passes} }}"""
        expected.add("/restored")
    code, said = site(locations, run=False).test()
    assert code == 0 and {location for _, location in WARNING.findall(said)} == expected, said


def test_each_cure_that_the_warning_names_works(site, tally):
    def location(directives):
        return f"location / {{ {directives} proxy_pass http://app; }}"

    said = site(location("error_page 402 = @app;"), run=False).test()[1]
    assert 'remove that "error_page", or let it fetch a page with "GET"' in said
    harmless = re.search(r'if no backend has an effect before such a status, set "(.*?)"', said)[1]
    assert harmless == "idempotency_correctable 400 422 402"
    for n, (cure, executions) in enumerate([("", 1), ("error_page 402 = @page;", 1), (f"error_page 402 = @app; {harmless};", 2)]):
        gateway = site(location(cure))
        assert not WARNING.search(gateway.test()[1])
        assert [posts(gateway, tally, "/?status=402", f"key-{n}") for _ in range(2)] == [executions] * 2
        assert LOGGED not in gateway.log()


def test_a_route_that_nginx_t_cannot_follow_is_logged_when_it_is_taken(site, tally):
    gateway = site("location / { error_page 402 404 = @rewritten; proxy_pass http://app; }")
    assert posts(gateway, tally, "/?status=404", "routed") == 2 and LOGGED not in gateway.log()
    assert posts(gateway, tally, "/?status=402", "executed") == 2 and f'location "/front" {LOGGED} 402' in gateway.log()
