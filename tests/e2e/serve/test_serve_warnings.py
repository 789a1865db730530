"""The warnings of "idem serve" itself reach its log and its status page, can be silenced, and end with their cures."""
import json
import pathlib
import re
import subprocess
import types

import pytest

from harness.client import Http1, request
from harness.gateway import MODULE, ROOT
from harness.ports import free_port
from harness.served import IDEM
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only

HOOKS = ["--contract", "/hooks github-webhooks"]
REQUIRED = ["--set", "/ scope=$http_a required"]


@pytest.fixture
def start(serve):
    def start_gateway(*words, **options):
        page = types.SimpleNamespace(port=free_port())
        served = serve("--status", f"127.0.0.1:{page.port}", "--log-format", "json", *words, **options).ready()
        served.read_page = lambda *headers: json.loads(request(page, "/json", method="GET", headers=list(headers)).body)
        return served

    return start_gateway


def end_for_codes(served):
    """The status page, the first request's line and the error log must agree."""
    shown = {each["code"] for each in served.read_page()["warnings"]}
    logged = {each.partition("=")[0] for each in json.loads(served.logged(1)[0])["warnings"].split(";") if each}
    assert served.end() == 0
    assert shown == logged == set(re.findall(r"\[([a-z]+(?:-[a-z]+)+)\]", served.said()))
    return shown


@pytest.mark.release
@pytest.mark.parametrize("code, words, cured, says", [
    ("option-ignored", ["--upstream-ca", "/none"], [], '"upstream-ca"'),
    ("option-ignored", [*HOOKS, "--set", "ttl=9d"], [*HOOKS, "--set", "ttl=9d", "--set", "contract /hooks ttl=9d"], "contract /hooks ttl=9d"),
    ("webhooks-refused", HOOKS + REQUIRED, [*HOOKS, *REQUIRED, "--set", "contract /hooks scope=$host"], "contract /hooks scope=$host"),
    ("webhooks-refused", ["--scope", "$http_a required", "--route", "POST /hooks contract=github-webhooks"],
     ["--scope", "$http_a required", "--route", "POST /hooks contract=github-webhooks caller=shared"], "caller=shared"),
    ("setting-escapes", [*HOOKS, "--set", "/hooks scope=$http_b"], [*HOOKS, "--set", "contract /hooks scope=$http_b"], "contract /hooks scope=$http_b"),
    ("slashless-unguarded", ["--guard", "/b/", "--set", "/b proxy_read_timeout=5s"], ["--guard", "/b/", "--set", "/b/ proxy_read_timeout=5s"], "the path /b/"),
])
def test_a_warning_is_shown_silenced_and_cured(start, code, words, cured, says):
    for options, codes in (words, {code}), ([*words, "--set", f"silence={code}"], set()), (cured, set()):
        served = start(*options, scope=None)
        request(served, "/a", method="GET")
        assert end_for_codes(served) == codes and (says in served.said() or not codes)


@pytest.mark.parametrize("code, words, cured", [
    ("upstream-unnamed", "-u https://127.0.0.1:1", "-u https://127.0.0.1:1 --upstream-name api.example"),
    ("jwks-without-tls", "-u http://127.0.0.1:1 --token http://login.example/", "-u http://127.0.0.1:1 --token https://login.example/")])
def test_so_is_one_in_a_printed_configuration(code, words, cured):
    for options, count in (words, 1), (f"{words} --set silence={code}", 0), (cured, 0):
        assert subprocess.check_output([IDEM, "serve", "--module", MODULE, "--print-config", *options.split()], text=True).count(f"[{code}]") == count


def test_nothing_else_calls_itself_a_warning():
    assert [path.name for path in pathlib.Path(ROOT).glob("cli/serve/*.c") if re.search('"(warning|error): ', path.read_text())] == []


def ask_through_balancer(served, status=301, location="https://shop.example/a", method="GET", proto="https"):
    """The gateway gives the backend its script, so that the request's own URL can be the target."""
    request(served, "/a", method=method, headers=[("Host", "shop.example"), ("X-Forwarded-Proto", proto), ("Script", f"status={status}&h=Location:{location}")])


SCRIPTED = ["--observe", "--set", "/a rewrite=^ /a?$http_script break"]


@pytest.mark.parametrize("words, codes", [
    ([], {"proxy-untrusted"}), (["--trusted-proxy", "10.0.0.0/8"], {"proxy-untrusted"}),
    (["--trusted-proxy", "127.0.0.1"], set()), (["--set", "silence=proxy-untrusted"], set())])
def test_the_first_redirect_of_a_loop_names_the_balancer(start, words, codes):
    served = start(*SCRIPTED, *words)
    ask_through_balancer(served, **({} if words else {"status": 302, "method": "POST"}))
    assert end_for_codes(served) == codes and ('"trusted-proxy 127.0.0.1"' in served.said()) == bool(codes)


def test_other_redirects_to_https_are_no_loop(start):
    served = start(*SCRIPTED)
    for other in {"proto": "http"}, {"location": "https://shop.example/a/"}, {"location": "https://www.shop.example/a"}, {"status": 303, "method": "POST"}:
        ask_through_balancer(served, **other)
    assert end_for_codes(served) == set()


def test_a_path_can_silence_a_warning_about_the_whole_gateway(start):
    served = start("--set", "http set_real_ip_from=127.0.0.1", "--set", "/a silence=status-public")
    assert served.read_page(("X-Real-IP", "192.0.2.1"))["warnings"] == []


def test_operators_see_a_requests_route_its_id_and_that_its_client_left(start, tally):
    served = start("--route", "POST /users/{id}/refunds")
    request(served, "/users/1/refunds", "1", headers=[("X-Request-Id", "from-the-balancer")])
    served.logged(1)
    with Http1(served.port) as client:
        client.send("/users/2/refunds?gate=left", "2")
        wait_until(lambda: tally.count() == 2)
    tally.open("left")
    first, second = map(json.loads, served.logged(2))
    assert first["x_request_id"] == "from-the-balancer" and ["left" in line["traits"] for line in (first, second)] == [False, True]
    wait_until(lambda: [(each["route"], each["requests"]["executed"]) for each in served.read_page()["routes"]] == [("POST /users/{id}/refunds", 2)])
