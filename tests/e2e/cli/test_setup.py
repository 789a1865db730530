"""idem setup: its questions at a terminal, its checks, and the gateway that its file runs."""
import http.server
import json
import os
import re
import select
import signal
import subprocess
import termios
import threading

import pytest

from harness.client import request
from harness.idem import IDEM, idem
from harness.ports import free_ports
from harness.redis import Redis
from harness.served import Served
from harness.tokens import Signer, bearer

pytestmark = pytest.mark.disk_only

SIGNER = Signer()
SESSION = "session=hunter2"


class Site(http.server.BaseHTTPRequestHandler):
    """An API with sessions, and an issuer whose name ends with a slash. Below /secure it demands its name and HTTPS."""

    def answer(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.seen.append((self.command, self.path, self.headers["Cookie"]))
        url, path = self.server.url, self.path.removeprefix("/secure")
        pages = {"/.well-known/openid-configuration": {"issuer": url + "/", "jwks_uri": url + "/keys"}, "/keys": {"keys": [SIGNER.jwk]},
                 "/me": {"user": {"id": 7}}, "/anybody": {"id": 0}, "/charges": {}, "/parse/classes/Order": {}, "/parse/users/me": {"objectId": "xK3"},
                 **dict.fromkeys(self.server.pages)}
        if self.server.only_host not in (None, self.headers["Host"]):  # as Caddy answers an unknown host
            pages = {path: ""}
        if path != self.path and self.headers["Host"] != "shop.example":
            self.send_response(400)
        elif path == "/moved" or (path != self.path and self.headers["X-Forwarded-Proto"] != "https"):
            self.send_response(301)
            self.send_header("Location", url + "/elsewhere" if path == "/moved" else url.replace("http", "https") + self.path)
        elif path == "/parse/users/me" and (self.headers["X-App"], self.headers["X-Session-Token"]) != ("shop", "hunter2"):
            self.send_response(403)
        elif path == "/me" and self.headers["Cookie"] != SESSION:
            self.send_response(401)
        else:
            self.send_response(200 if path in pages else 404)
        body = json.dumps(pages.get(path)).encode() if self.command != "HEAD" else b""
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_POST = answer

    def log_message(self, *_):
        pass


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Site) as server:
        server.url, server.seen, server.pages = f"http://127.0.0.1:{server.server_port}", [], []
        server.only_host = None
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def listeners():
    return [f"--{name}=127.0.0.1:{port}" for name, port in zip(("listen", "status"), free_ports(2))] + ["--user=root"] * (os.geteuid() == 0)


def converse(words, *turns):
    """Types each answer once its prompt is on the screen. Returns the exit code and the screen."""
    ours, its = os.openpty()
    screen, start = "", 0
    with subprocess.Popen(["setsid", "--ctty", IDEM, "setup", *words, *listeners()], stdin=its, stdout=its, stderr=its) as process:
        try:
            for prompt, typed in turns:
                while prompt not in screen[start:]:
                    assert select.select([ours], [], [], 30)[0], screen
                    screen += os.read(ours, 65536).decode(errors="replace")
                start = len(screen)
                os.write(ours, typed.encode())
            code = process.wait(30)
            assert termios.tcgetattr(its)[3] & termios.ECHO
        finally:
            process.kill()
            os.close(its)
            os.close(ours)
    return code, screen


def lines_of(file):
    return {line for line in file.read_text().splitlines() if line and not line.startswith("#")}


def test_five_answers_give_a_gateway_that_observes_until_one_line_is_changed(site, tmp_path, key):
    token = SIGNER.token(iss=site.url + "/", groups="g" * 5000)
    code, screen = converse(
        [site.url],
        ("Choose", "2\n"), ("issuer", site.url + "\n"),
        ("go back", site.url + "/\n"), ("audience", "payments\n"), ("hidden", f"oops\x15Bearer {token}x\x7f\n"),
        ("addresses", "n\n"), ("redis://", "lmdb:keys\n"), ("Route", "/charges\n"), ("Route", "POST /charges\n"), ("Another", "\n"),
        ("yes or no", "\n"), ("  idem serve\r\n", ""))
    assert code == 0 and screen.count("?\r\n") == 5, screen
    assert f'calls itself "{site.url}/", not "{site.url}"' in screen and f'the caller is "{site.url}/#alice"' in screen
    assert {method for method, *_ in site.seen} == {"GET", "HEAD"} and sorted(os.listdir()) == ["idem.conf", "idem.secret"]
    conf = tmp_path / "idem.conf"
    assert token[-20:] not in screen + conf.read_text() and "$" not in conf.read_text()
    assert lines_of(conf) >= {"route POST /charges", f"store lmdb:{tmp_path}/keys"}

    for guards in (False, True):
        with Served(tmp_path, scope=None, own_store=False) as gateway:
            got = [request(gateway, "/charges", f"{guards}-{key}", headers=bearer(SIGNER.token(iss=site.url + "/"))) for _ in range(2)]
            assert [each.replayed for each in got] == [False, guards] and request(gateway, "/charges").status == 200
        conf.write_text(conf.read_text().replace("observe on", "observe off"))
    assert "/charges" in idem("report", "idem.log")


def test_an_api_that_demands_https_needs_its_balancer_named(site, tmp_path):
    code, screen = converse(
        [site.url + "/secure", "--store", "lmdb:keys"],
        ("That name", "shop.example\n"),
        ("Choose", "3\n"), ("current user", "/me\n"), ("has the id", "/user/id\n"), ("hidden", SESSION + "\nX-Other: hunter2\n"),
        ("addresses", "\n"), ("addresses", "10.0.0.0/8, ::1\n"), ("Route", "\n"), ("yes or no", "No\n"), ("  idem serve\r\n", ""))
    assert code == 0 and 'the caller is "7"' in screen and "would loop" in screen and "hunter2" not in screen and "replica" not in screen
    lines = lines_of(tmp_path / "idem.conf")
    assert lines >= {"caller whoami /me /user/id", "trusted-proxy 10.0.0.0/8", "trusted-proxy ::1"}
    assert not lines & {"observe on", "required off"}


BOTH_HEADERS = [("hidden", "X-App: shop\nX-Session-Token: hunter2\n")]
ONE_BY_ONE = [("hidden", "X-Session-Token: hunter2\n"), ("Another header", "X-App: shop\n")]


@pytest.mark.parametrize("whoami, credential", [("/parse/users/me", BOTH_HEADERS), ("users/me", ONE_BY_ONE)])
def test_a_pasted_prefix_is_not_sent_twice(site, tmp_path, key, whoami, credential):
    code, screen = converse(
        [site.url + "/parse/", "--store", "lmdb:keys"],
        ("Choose", "3\n"), ("current user", whoami + "\n"), ("has the id", "objectId\n"), *credential, ("addresses", "\n"),
        ("Route", "POST /parse/classes/{class}\n"), ("Another", "\n"), ("yes or no", "no\n"), ("  idem serve\r\n", ""))
    assert code == 0 and 'the caller is "xK3"' in screen and "hunter2" not in screen and "would get /parse/parse" in screen
    assert f"POST /parse/classes/{{class}} is sent to {site.url}/parse/classes/{{class}}\r" in screen
    assert lines_of(tmp_path / "idem.conf") >= {f"upstream {site.url}", "caller whoami /parse/users/me /objectId"}
    with Served(tmp_path, scope=None, own_store=False) as gateway:
        got = [request(gateway, "/parse/classes/Order", key, headers=[("X-App", "shop"), ("X-Session-Token", "hunter2")]) for _ in range(2)]
    assert [(each.status, each.replayed) for each in got] == [(200, False), (200, True)] and "whoami-guest" not in gateway.said()


@pytest.mark.parametrize("path, options, kept, sent", [
    ("/api/v1", ["--route", "POST /v1/charges"], "/api", "/api/v1/charges"),
    ("/api", ["--guard", "/api"], "", "/api/*"),
    ("/api", ["--route", "POST /api-keys"], "/api", "/api/api-keys"),
    ("/api", [], "/api", "/api/*")])
def test_only_whole_segments_are_dropped_and_a_path_that_stays_is_pointed_out(site, tmp_path, path, options, kept, sent):
    out = idem("setup", "http://api:1" + path, "--yes", "--no-check", *options)
    assert f"is sent to http://api:1{sent}\n" in out and ("before the path of every request" in out) == bool(kept)
    assert "upstream http://api:1" + kept in lines_of(tmp_path / "idem.conf")
    assert re.search(f"^store-name api-1{path.replace('/', '-')}-[0-9a-f]{{6}}$", (tmp_path / "idem.conf").read_text(), re.M)


def test_the_doctor_objects_to_a_doubled_prefix_that_the_gateway_still_serves(site, tmp_path, key):
    idem("setup", site.url, "--yes", "--route", "POST /parse/classes/{class}", "--store", "lmdb:keys", *listeners())
    assert f"ok       POST /parse/classes/{{class}} is sent to {site.url}/parse/classes/{{class}}\n" in idem("doctor", "idem.conf")
    conf = tmp_path / "idem.conf"
    conf.write_text(conf.read_text().replace(site.url, site.url + "/parse"))
    assert f"warning  POST /parse/classes/{{class}} is sent to {site.url}/parse/parse/classes/{{class}}, which" in idem("doctor", "idem.conf")
    with Served(tmp_path, scope=None, own_store=False) as gateway:
        request(gateway, "/parse/classes/Order", key, headers=[("Authorization", "ann")])
    assert site.seen[-1][:2] == ("POST", "/parse/parse/classes/Order")


def test_each_route_with_a_doubled_prefix_is_named_or_counted(site, tmp_path):
    idem("setup", site.url, "--yes", *(f"--route=POST /parse/{name}" for name in "abcdefgh"), "--store", "lmdb:keys", *listeners())
    conf = tmp_path / "idem.conf"
    conf.write_text(conf.read_text().replace(site.url, site.url + "/parse"))
    said = idem("doctor", "idem.conf")
    assert len(set(re.findall(r"warning  POST /parse/(.) is sent", said))) == 6 and "other routes (2) are also sent to a URL that contains a prefix twice" in said


def test_the_store_of_a_second_api_is_no_mistake(site, tmp_path):
    for name in ("first", "second"):
        idem("setup", site.url, "--yes", "-c", f"{name}.conf", "--store", f"lmdb:{name}", *listeners())
        with Served(tmp_path, "--config", f"{name}.conf", scope=None, own_store=False):
            pass
    assert "ok       store: the store is empty" in idem("doctor", "second.conf")
    assert "another store next to it" in idem("doctor", "lmdb:second")


def test_an_api_that_refuses_the_host_is_not_called_ok(site):
    words = ("setup", site.url + "/secure", "--yes", "--store", "lmdb:keys", *listeners())
    assert "would loop" in idem(*words, "--host", "shop.example", code=3)
    assert "redirects cannot be checked" in idem(*words)


@pytest.mark.parametrize("pages, options, line", [
    (["/", "/healthz"], [], "probe /healthz"),
    (["/actuator/health"], [], "probe /actuator/health"),
    (["/actuator/health", "/actuator/health/liveness"], [], "probe /actuator/health/liveness"),
    (["/health", "/api/up"], ["--route", "POST /api/v1/charges"], "probe /api/up"),
    (["/health", "/parse/health"], ["--route", "POST /parse/classes/{class}", "--route", "POST /parse/batch"], "probe /parse/health"),
    (["/api/shop/up"], ["--route", "POST /api/shop/orders", "--route", "POST /login off"], "probe /api/shop/up"),
    (["/shop/health"], ["--route", "POST /shop/orders", "--route", "POST /shopping/carts"], None),
    (["/shop/", "/shop/users/health"], ["--route", "POST /shop/users/{id}/refunds"], None),
    (["/health"], ["--host", "shop.example"], "probe /health host=shop.example"),
    (["/health"], ["--probe", "/mine"], "probe /mine"),
    (["/"], ["--route", "POST /charges"], "probe /"),
    (["/"], [], None),
    (["/api/", "/ping"], ["--route", "POST /api/", "--route", "PUT /ping"], None),
    (["/api/health"], ["--route", "POST /api/{action}"], None),
    (["/orders/health"], ["--route", "POST /orders/*"], None)])
def test_a_probe_is_found_or_its_lack_is_said(site, tmp_path, pages, options, line):
    site.pages = pages
    said = idem("setup", site.url, "--yes", "--store", "lmdb:keys", *options, *listeners())
    lines = lines_of(tmp_path / "idem.conf")
    assert [each for each in lines if each.startswith("probe")] == [line] * bool(line)
    assert ("Found no path" in said) == (line is None) and lines >= {"upstream-idle 50ms", "upstream-age 2s"}


@pytest.mark.parametrize("routes", [["POST /parse/classes/{class}"], ["POST /parse/{kind}/new", "POST /hooks"]])
def test_a_probe_is_found_below_a_dropped_prefix(site, tmp_path, routes):
    site.pages = ["/parse/health"]
    idem("setup", site.url + "/parse", "--yes", "--store", "lmdb:keys", *(f"--route={route}" for route in routes), *listeners())
    assert lines_of(tmp_path / "idem.conf") >= {f"upstream {site.url}", "probe /parse/health"}


def test_the_gateway_of_that_file_sends_the_probe_and_a_route_may_have_its_own(site, key):
    site.pages = ["/health"]
    idem("setup", site.url, "--yes", "--observe", "off", "--host", "shop.example", "--store", "lmdb:keys", *listeners(),
         "--route", "POST /charges", "--route", "POST /bills probe=/anybody", "--route", "POST /notes probe=off")
    site.seen.clear()
    with Served(".", scope=None, own_store=False) as gateway:
        for path in ("/charges", "/bills", "/notes"):
            request(gateway, path, f"{path}-{key}", headers=[("Authorization", "ann")])
    assert [path for _, path, _ in site.seen] == ["/health", "/charges", "/anybody", "/bills", "/notes"]


def test_setup_asks_for_the_host_if_any_path_gets_200(site, tmp_path):
    site.pages, site.only_host = ["/up"], "shop.example"
    words = [site.url, "--store", "lmdb:keys", "--caller", "shared", "--trusted-proxy", "10.0.0.0/8", "--route", "POST /charges", "--observe", "off"]
    code, screen = converse(words, ("That name", "shop.example\n"), ("  idem serve\r\n", ""))
    assert code == 0 and "probe /up host=shop.example" in lines_of(tmp_path / "idem.conf"), screen
    assert "a made-up path gets the same answer" in idem("setup", *words, "--yes", "--config", "second.conf", *listeners())
    assert "\nprobe" not in (tmp_path / "second.conf").read_text()


def test_a_page_for_all_paths_is_no_probe_even_if_it_varies(site, tally, monkeypatch):
    monkeypatch.setattr(tally, "_body", lambda _, number: b"<p>Your token is %d." % number)
    assert "a made-up path gets the same answer" in idem("setup", f"http://127.0.0.1:{tally.port}", "--yes", "--store", "lmdb:keys", *listeners())


def test_the_doctor_tries_each_probe(site):
    site.pages, site.only_host = ["/up"], "shop.example"
    idem("setup", site.url, "--yes", "--store", "lmdb:keys", *listeners(), "--probe", "/up host=shop.example",
         "--route", "POST /a", "--route", "POST /b probe=/health", "--route", 'POST /c probe="/upp?key=secret host=shop.example"')
    said = idem("doctor")
    assert re.search("ok +the probe /up gets 200", said) and re.search("warning +the probe /upp gets 404", said), said
    assert re.search("warning +the probe /health gets the same answer as a made-up path", said)


def test_setup_ends_with_the_recipe_for_the_proxy(site, monkeypatch):
    monkeypatch.setattr(Site, "server_version", "nginx/1.22.1")
    said = idem("setup", site.url, "--yes", "--store", "lmdb:keys", *listeners())
    assert re.findall(r"(\S+) +<- yours", said) == ["docs/gateway/backends.md#nginx"] and "docs/gateway/backends.md#haproxy" in said


def test_a_probe_may_not_name_a_guarded_route(site):
    idem("serve", "-u", site.url, "--route", "POST /charges", "--probe", "/Charges/?x", "--print-config", code=2)
    assert "names a guarded route" in idem.said
    assert "idempotency_probe /health;" in idem("serve", "-u", site.url, "--route", "POST /{slug}", "--probe", "/health", "--print-config")


def test_nginx_s_own_directives_for_connections_replace_the_new_lines(site, tmp_path):
    idem("setup", site.url, "--yes", "--store", "lmdb:keys", *listeners(),
         "--set", "upstream keepalive_time=5s", "--set", "upstream keepalive_timeout=1s")
    assert "upstream-" not in (tmp_path / "idem.conf").read_text()


def test_a_grpc_upstream_gets_no_probe(site, tmp_path):
    idem("serve", "--upstream", "grpc://127.0.0.1:1", "--probe", "/health", "--print-config", code=2)
    assert "a gRPC upstream does not answer" in idem.said
    idem("setup", "grpc://127.0.0.1:1", "--yes", "--no-check")
    assert "probe " not in (tmp_path / "idem.conf").read_text()


def test_the_warnings_of_the_start_are_shown(site):
    assert "[scope-all-cookies]" in idem("setup", site.url, "--yes", "--caller", "header Cookie", "--store", "lmdb:keys", *listeners())


@pytest.mark.parametrize("options", [[], ["--no-check"]])
def test_setup_and_the_doctor_say_how_a_value_was_read(site, options):
    out = idem("setup", site.url, "--yes", "--ttl", "30M", "--store", "lmdb:keys", *options, *listeners())
    assert out.count("is read as 900 days") == idem("doctor", "idem.conf").count("is read as 900 days") == 1


def test_two_apis_on_one_machine_get_two_stores(site):
    def store_of(name, url):
        idem("setup", url, "--yes", "--no-check", "-c", name)
        return re.search("idempotency_store .*", idem("serve", "-c", name, "--print-config"))[0]

    assert store_of("a.conf", "http://api:1") == store_of("again.conf", "http://api:1/") != store_of("b.conf", "http://api:2")


def test_the_directory_of_the_default_store_is_named(site):
    out = idem("setup", "http://api:1", "--yes", "--no-check")
    store = re.search(r"idempotency_store keys \"?(lmdb:[^ ;\"]+)", idem("serve", "-c", "idem.conf", "--print-config"))[1]
    assert f"Keys are kept in {store}," in out


def test_a_site_that_only_stops_double_clicks_needs_no_caller(site, tmp_path):
    words = [site.url, "--no-check", "--observe=off", "--store", "lmdb:keys"]
    route = "POST /orders contract=double-submit"
    assert converse(words, ("Choose", "five\n"), ("a number from 1 to 5", "5\n"), ("addresses", "\n"),
                    ("Route", "all\n"), ("Route", "POST /orders\n"), ("Another", "\n"))[0] == 0
    idem("setup", *words, "--yes", "--route", route, "-c", "other.conf")
    for name in ("idem.conf", "other.conf"):
        assert [line for line in lines_of(tmp_path / name) if line.startswith(("caller", "route"))] == [f"route {route}"]
        assert "Rails and Laravel" in (tmp_path / name).read_text() and "\n#caller whoami /whoami header=X-Account\n" in (tmp_path / name).read_text()


@pytest.mark.parametrize("route, caller", [("POST /orders", "cookie sid"), ("POST /orders contract=double-submit", "whoami /me /user/id")])
def test_no_other_site_is_told_of_rails(site, tmp_path, route, caller):
    idem("setup", site.url, "--no-check", "--observe=off", "--store", "lmdb:keys", "--yes", "--route", route, "--caller", caller)
    assert "Rails" not in (tmp_path / "idem.conf").read_text()


@pytest.mark.parametrize("typed,ending", [("\x03", -signal.SIGINT), ("\x04", 1)], ids=["interrupt", "end"])
def test_leaving_at_the_hidden_prompt_restores_the_terminal_and_writes_nothing(site, typed, ending):
    assert converse([site.url], ("Choose", "1\n"), ("header", "\n"), ("hidden", typed))[0] == ending
    assert os.listdir() == []


@pytest.mark.parametrize("caller,credential,said", [
    ("oidc URL/ audience=shop", {"aud": ["payments"]}, 'is for the audience "payments", but you have given "shop"'),
    ("oidc URL keys=URL/keys", {}, 'is from "URL/", not "URL"'),
    ("oidc URL/", {"exp": 1}, "expired"),
    ("oidc URL/", {"sub": None}, "has no subject"),
    ("oidc URL/", "hunter2", "use whoami"),
    ("header Authorization", {}, 'use "oidc URL/"'),
    ("header X-Api-Key", "X-Apikey: hunter2", "has no header X-Api-Key"),
    ("cookie sid", SESSION, "has no cookie sid"),
    ("whoami /me /id", f"\ufeff  -H 'Cookie: {SESSION}' \\\r\n", 'did you mean "/user/id"?'),
    ("whoami /me /user/id", "hunter2", "answers 401"),
    ("whoami /anybody /id", SESSION, "guests could get each other's responses"),
    ("whoami /moved /id", SESSION, "does not follow the redirect to URL/elsewhere"),
])
def test_it_says_why_a_credential_names_no_caller(site, caller, credential, said):
    if isinstance(credential, dict):
        credential = SIGNER.token(iss=site.url + "/", **credential)
    out = idem("setup", site.url, "--yes", "--caller", caller.replace("URL", site.url), "--credential-file", "-", input=credential.encode(), code=3)
    assert said.replace("URL", site.url) in out and credential[-7:] not in out + idem.said
    assert os.listdir() == [] and not any(path == "/elsewhere" for _, path, _ in site.seen)


def test_a_gateway_does_not_start_with_a_misspelt_issuer(site):
    idem("serve", "-u", site.url, "--caller", f"oidc {site.url}", "--store", "memory:", *listeners(), code=1)
    assert "every token would be refused" in idem.said


def test_a_store_is_tried_and_its_password_kept_apart(site, tmp_path):
    redis = Redis()
    redis.cli("CONFIG", "SET", "requirepass", "hunter2")
    words = ("setup", site.url, "--yes", "--config", "etc/pay.conf", *listeners(), "--store")
    (tmp_path / "etc").mkdir()
    try:
        idem(*words, f"redis://:wrong@127.0.0.1:{redis.port}", code=3)
        out = idem(*words, f"redis://:hunter2@127.0.0.1:{redis.port}")
        idem("stats", "--config", "etc/pay.conf")
    finally:
        redis.stop()
    assert "a test key was claimed" in out and out.endswith("  idem serve --config etc/pay.conf\n")
    assert "hunter2" not in out + (tmp_path / "etc/pay.conf").read_text() and (tmp_path / "etc/pay.store").stat().st_mode & 0o777 == 0o600


def test_the_gateway_takes_each_scheme_from_the_file_of_setup_and_from_its_variable(site):
    for number, scheme in enumerate(("postgresql+psycopg2", "postgresql+pg8000", "postgresql+psycopg_async")):
        uri = f"{scheme}://shop:hunter2@127.0.0.1:1/shop"
        idem("setup", site.url, "--yes", "--no-check", "--config", f"{number}.conf", "--store", uri)
        assert scheme in idem("serve", "--config", f"{number}.conf", "--print-config", code=None)
        assert scheme in idem("serve", "--upstream", site.url, "--print-config", env={"IDEM_SERVE_STORE": uri}, code=None)


@pytest.mark.parametrize("name", ["idem.conf", "idem.store"])
def test_no_file_is_overwritten(site, name):
    os.symlink("other", name)
    idem("setup", site.url, "--yes", "--no-check", "--store", "redis://:hunter2@keys.example", code=1)
    assert name in idem.said and os.listdir() == [name] and site.seen == []


@pytest.mark.parametrize("url, listen, status", [
    ("http://api.example:38080", 8080, 8081),
    ("http://api80801.example:18081", 8080, 8081),
    ("http://10.0.0.1:8081", 8080, 8091),
])
def test_setup_avoids_only_the_port_that_the_api_has(site, tmp_path, url, listen, status):
    idem("setup", url, "--yes", "--no-check")
    assert lines_of(tmp_path / "idem.conf") >= {f"listen {listen}", f"status 127.0.0.1:{status}"}


def test_without_a_terminal_the_options_are_the_answers(site, tmp_path):
    idem("setup", site.url, code=2, stdin=subprocess.DEVNULL)
    idem("setup", site.url, "--yes", "--listen", str(site.server_port), code=2)
    assert "no answer from the API" in idem("setup", f"http://unix:{tmp_path}/stopped", "--yes", code=3)
    idem("setup", "http://api.example:8080", "--yes", "--no-check", "--in-doubt", "retry", "--guard", "/a b")
    assert lines_of(tmp_path / "idem.conf") >= {"listen 8090", "status 127.0.0.1:8081", "caller header Authorization", "observe on",
                                                "in-doubt retry", 'guard "/a b"'}
    idem("setup", site.url, "--yes", "-c", "bad.conf", "--ttl", "7dyas", "--store", "lmdb:keys", *listeners(), code=2)
    assert "the error is in bad.conf, line" in idem.said
