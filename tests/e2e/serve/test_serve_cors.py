"""The gateway completes the API's own CORS headers, and allows nothing that the API has not allowed."""
import http.server
import json
import signal
import threading

import pytest

from harness.client import request
from harness.gateway import MODULE, children
from harness.idem import idem
from harness.recipes import serve_lines
from harness.wait import wait_until

SHOP, OTHER = "https://shop.example", "https://other.example"
ROUTES = "caller shared\nroute POST /orders\nroute POST /users/{id}/refunds\n"
EXPOSED = {"expose-headers": ["Idempotent-Replayed, Retry-After"]}
WITH_COOKIES = {"allow-origin": [SHOP], "allow-credentials": ["true"], **EXPOSED}


def allowing(origin=SHOP, credentials="true"):
    """Returns a query that makes the tally send these CORS headers."""
    return f"?h=Access-Control-Allow-Origin:{origin}" + (f"&h=Access-Control-Allow-Credentials:{credentials}" if credentials else "")


def cors(response):
    names = {name.lower() for name, _ in response.headers if name.lower().startswith("access-control-")}
    return {name.removeprefix("access-control-"): response.all(name) for name in names}


def preflight(gateway, target, names="content-type,idempotency-key", method="POST"):
    headers = [("Origin", SHOP), ("Access-Control-Request-Method", method), ("Access-Control-Request-Headers", names)]
    return cors(request(gateway, target, method="OPTIONS", body=b"", headers=headers))


def post(gateway, target, key, origin=SHOP, host="api.example", **more):
    return request(gateway, target, key, headers=[("Host", host), ("Origin", origin)], **more)


def refusal(gateway, path="/orders", key=None, **more):
    """Returns the CORS headers of Idem's error for a missing or invalid key."""
    response = post(gateway, path, key, **{"host": "gateway", **more})
    assert response.status == 400
    return cors(response)


def last_asked(tally):
    return tally.requests[-1].header("Access-Control-Request-Headers")


@pytest.fixture(params=["127.0.0.1", "localhost"])
def gateway(request, serve, tally, tmp_path):
    """The gateway has a balancer of its own for an API that is given by name."""
    (tmp_path / "idem.conf").write_text(ROUTES)
    return serve("--config", str(tmp_path / "idem.conf"), upstream=f"http://{request.param}:{tally.port}", scope=None).ready()


def test_a_preflight_allows_the_key_only_for_guarded_requests(gateway, tally):
    script = allowing() + "&h=Access-Control-Allow-Headers:X-A"
    assert preflight(gateway, "/users/7/refunds" + script, "x-a, Idempotency-Key ,x-b")["allow-headers"] == ["X-A, Idempotency-Key"]
    assert last_asked(tally) == ["x-a,x-b"]
    assert preflight(gateway, "/orders" + script, "idempotency-key")["allow-headers"] == ["X-A, idempotency-key"]
    assert last_asked(tally) == ["idempotency-key"]
    for path, method, names in (("/other", "POST", "x-a, idempotency-key"), ("/orders", "GET", "x-a, idempotency-key"), ("/orders", "POST", "x-a, x-b")):
        assert preflight(gateway, path + script, names, method)["allow-headers"] == ["X-A"]
        assert last_asked(tally) == [names]


def test_a_preflight_without_cors_headers_is_left_to_a_proxy_in_front(gateway):
    """Such a proxy may add only the headers that are missing, so a list of just the key would displace its own list."""
    assert preflight(gateway, "/orders") == {}
    assert preflight(gateway, "/orders?h=Access-Control-Allow-Headers:X-A") == {"allow-headers": ["X-A, idempotency-key"]}
    assert preflight(gateway, "/orders" + allowing())["allow-headers"] == ["idempotency-key"]


@pytest.mark.parametrize("key,allowed", [("header X-Id", "x-id"), ("header X-Other or header X-Id", "x-id"), ("header X-Tenant header X-Id", None)])
def test_a_key_in_another_header_is_allowed_but_no_part_of_a_key(serve, tmp_path, key, allowed):
    gateway = serve_lines(serve, tmp_path, f"caller shared\nkey {key}\n")
    assert preflight(gateway, "/orders" + allowing(), "x-id,x-tenant").get("allow-headers") == (allowed and [allowed])


def test_an_error_gets_the_permission_that_the_api_gave_last(gateway):
    assert refusal(gateway) == {}
    for script, expected in ((allowing(), WITH_COOKIES),
                             ("?status=503", WITH_COOKIES),
                             ("?status=429", WITH_COOKIES),
                             (allowing(credentials=None), {"allow-origin": [SHOP], **EXPOSED}),
                             (allowing(credentials="True"), {"allow-origin": [SHOP], **EXPOSED}),
                             (allowing("*"), {"allow-origin": ["*"], **EXPOSED}),
                             (allowing(OTHER), {}),
                             (allowing(), WITH_COOKIES),
                             ("?status=403", {})):
        preflight(gateway, "/orders" + script)
        assert refusal(gateway) == expected, script
    for key, (script, expected) in enumerate(((allowing(), WITH_COOKIES), ("?status=401", WITH_COOKIES), ("", {}))):
        post(gateway, "/orders" + script, f"k{key}", host="gateway")
        assert refusal(gateway) == expected, script


def test_a_permission_holds_only_for_its_origin_host_and_route(gateway):
    preflight(gateway, "/users/7/refunds" + allowing())
    assert refusal(gateway, "/users/7/refunds") == WITH_COOKIES
    assert post(gateway, "/users/7/refunds", None, host="gateway").all("Vary")[-1] == "Origin"
    assert refusal(gateway, "/users/7/refunds", origin=OTHER) == refusal(gateway, "/users/7/refunds", host="api.example") == {}
    assert refusal(gateway, "/orders", key="k" * 999) == refusal(gateway, "/users/8/refunds") == {}
    # A browser sends a key only after its preflight, which another gateway may have got.
    assert refusal(gateway, "/users/8/refunds", key="k" * 999) == WITH_COOKIES


def test_a_permission_holds_only_for_its_path_under_a_prefix(serve, tmp_path):
    gateway = serve_lines(serve, tmp_path, "caller shared\n")
    preflight(gateway, "/public" + allowing())
    assert [refusal(gateway, path, "k" * 999) for path in ("/public", "/private")] == [WITH_COOKIES, {}]


def test_a_replay_keeps_the_recorded_permission(gateway):
    target = "/orders" + allowing() + "&h=Access-Control-Expose-Headers:X-Total"
    assert cors(post(gateway, target, "k"))["expose-headers"] == ["X-Total"]
    post(gateway, "/orders" + allowing(OTHER), "k2", OTHER)
    for origin in (SHOP, OTHER):
        assert cors(post(gateway, target, "k", origin)) == {**WITH_COOKIES, "expose-headers": ["X-Total, Idempotent-Replayed, Retry-After"]}
    assert cors(post(gateway, "/orders", "withheld", host="gateway")) == {}
    preflight(gateway, "/orders" + allowing())
    replay = post(gateway, "/orders", "withheld", host="gateway")
    assert replay.replayed and cors(replay) == {}


def test_errors_after_a_failure_and_those_of_nginx_are_readable(gateway):
    preflight(gateway, "/orders" + allowing())
    responses = [post(gateway, "/orders?drop=1", "k", host="gateway") for _ in range(2)]
    responses.append(post(gateway, "/orders", "k2", host="gateway", body=b"", length=70 << 20))
    assert [(each.status >= 400, cors(each)) for each in responses] == [(True, WITH_COOKIES)] * 3


def test_all_workers_know_a_permission_also_after_a_reload(serve, tmp_path):
    (tmp_path / "idem.conf").write_text(ROUTES)
    gateway = serve("--config", str(tmp_path / "idem.conf"), scope=None, workers=4, spread=True).ready()
    preflight(gateway, "/orders" + allowing())
    old = set(children(gateway.master))
    gateway.process.send_signal(signal.SIGHUP)
    wait_until(lambda: old.isdisjoint(children(gateway.master)), what="the reload")
    assert [refusal(gateway) for _ in range(20)] == [WITH_COOKIES] * 20


@pytest.mark.parametrize("line", ["cors off", "observe on", "set /other add_header=access-control-max-age 5"])
def test_the_gateway_leaves_cors_alone(serve, tally, tmp_path, line):
    gateway = serve_lines(serve, tmp_path, ROUTES + "max-body 64m\n" + line)
    own = {"allow-origin": [SHOP], "allow-credentials": ["true"]}
    assert preflight(gateway, "/orders" + allowing()) == own and last_asked(tally) == ["content-type,idempotency-key"]
    assert [cors(post(gateway, "/orders" + allowing(), "k", host="gateway")) for _ in range(2)] == [own] * 2
    assert cors(post(gateway, "/orders", "k2", host="gateway", body=b"", length=70 << 20)) == {}


@pytest.mark.parametrize("line,included,completes", [
    ("set server include=FILE", "gzip on;", True),
    ("set server include=FILE", "add_header 'Access-Control-Allow-Origin' *;", False),
    ("set server include=FILE", "include /etc/cors.conf;", False),
    ("hide-header Access-Control-Allow-Origin", "", False),
    ("route POST /pay hide-header=Access-Control-Allow-Origin", "", False)])
def test_any_cors_header_of_the_operator_turns_it_off(tmp_path, line, included, completes):
    (tmp_path / "more.conf").write_text(included)
    (tmp_path / "idem.conf").write_text(ROUTES + line.replace("FILE", str(tmp_path / "more.conf")))
    text = idem("serve", "--config", str(tmp_path / "idem.conf"), "-u", "http://127.0.0.1:9", "--store", "memory:", "--module", MODULE, "--print-config")
    assert ("idem_serve_cors" in text) == completes


class StrictApi(http.server.BaseHTTPRequestHandler):
    """Allows only its own page on "localhost", and refuses a preflight that names the key, as Starlette does."""

    def answer(self, status, allows):
        self.send_response(status)
        if allows and self.headers["Origin"] == f"http://localhost:{self.server.server_port}":
            self.send_header("Access-Control-Allow-Origin", self.headers["Origin"])
            self.send_header("Access-Control-Allow-Headers", "Content-Type")
            if self.path == "/orders":
                self.send_header("Access-Control-Allow-Credentials", "true")
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_GET(self):
        self.answer(200, False)

    def do_OPTIONS(self):
        is_known = self.headers["Access-Control-Request-Headers"] == "content-type"
        self.answer(200 if is_known else 400, is_known)

    def do_POST(self):
        self.server.runs.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.answer(201, True)

    def log_message(self, *_):
        pass


@pytest.fixture
def api():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), StrictApi) as server:
        server.runs = []
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield server
        server.shutdown()


@pytest.mark.release
def test_in_a_browser_only_the_apis_own_page_sends_keys_and_reads_errors(serve, api, browser, tmp_path):
    def fetch(path, key, body="1", credentials="omit", **headers):
        options = {"method": "POST", "body": body, "credentials": credentials,
                   "headers": {"Content-Type": "application/json", **({"Idempotency-Key": key} if key else {}), **headers}}
        browser.value(f"""window.seen = null; fetch("http://127.0.0.1:{gateway.port}{path}", {json.dumps(options)})
            .then(async (answer) => answer.headers.get("Idempotent-Replayed") ?? (answer.ok ? answer.status : (await answer.json()).code), () => "blocked")
            .then((result) => seen = result)""")
        browser.wait("seen", 30)
        return browser.value("seen")

    (tmp_path / "idem.conf").write_text(ROUTES)
    gateway = serve("--config", str(tmp_path / "idem.conf"), upstream=f"http://127.0.0.1:{api.server_port}", scope=None).ready()
    browser.open(f"http://localhost:{api.server_port}/")
    assert fetch("/orders", None) == "key-missing"
    for key, credentials in (("a", "omit"), ("b", "include")):
        assert [fetch("/orders", key, body, credentials) for body in "112"] == [201, "true", "key-reused"], browser.complaints
    assert [fetch("/users/7/refunds", None, credentials=each) for each in ("omit", "include")] == ["key-missing", "blocked"]
    assert fetch("/orders", "c", Sudo="root") == fetch("/other", "c") == "blocked"
    browser.open(f"http://127.0.0.1:{api.server_port}/")
    assert fetch("/orders", "a") == fetch("/orders", None, **{"Content-Type": "text/plain"}) == "blocked"
    assert len(api.runs) == 2
