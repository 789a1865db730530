"""A secret in a path stays out of pages, messages and reports, and an ordinary path stays as it is."""
import json
import re
import subprocess
import uuid
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.client import request
from harness.embedded import Service
from harness.gateway import MODULE
from harness.idem import IDEM, at_a_terminal, idem
from harness.manual import find_recipe
from harness.ports import free_port
from harness.served import Served
from harness.wait import wait_until

RANDOM = "Hq7TzcV1vGWJxfSe0fSAs9K5PALDzqxWm"
BOT = f"7012345678:AA{RANDOM}"
HEX = "9f86d081884c7d659a2feaa0c55ad015"
UUID = "3f2b8c1e-7a4d-4e9b-b6c2-5d1f0a9e8c47"
TOKENS = [f"/{BOT}", f"/bot{BOT}/update", f"/{BOT.replace(':', '%3A')}", f"/reset/eyJhbGciOiJIUzI1NiJ9.e30.{RANDOM}", f"/k/sk_live_{RANDOM}",
          f"/xoxb-{RANDOM}", f"/webhooks/1234567890/{RANDOM}", f"/cart;jsessionid={RANDOM}", f"/in?a=1&token={RANDOM}"]
IDS = [f"/orders/{UUID}", f"/webhooks/{UUID.upper()}", "/charges/ch_3MxK2eZvKYlo2C1g0XyZ9aBc/refunds", f"/webhooks/we_{RANDOM}",
       f"/hooks/{HEX}{HEX}", f"/blobs/sha256:{HEX}{HEX}", f"/items/1234567:{UUID}", "/hooks/01ARZ3NDEKTSV4RRFFQ69G5FAV", f"/files/{RANDOM}",
       "/shop.v1.WebhookService/CreateWebhookSubscriptionForAccount", f"/list?page_token={RANDOM}"]
ANN = [("Authorization", "ann")]
LOST = "?drop=1"


@pytest.fixture
def serve(tmp_path, tally):
    def start(*words, upstream_path=""):
        page = SimpleNamespace(port=free_port())
        served = Served(tmp_path, "--store", "memory:", "--log-format", "json", "--status", f"127.0.0.1:{page.port}",
                        *words, upstream=f"http://127.0.0.1:{tally.port}{upstream_path}", scope=None)
        served.page = page
        return served

    return start


def post(served, target):
    return request(served, target, str(uuid.uuid4()), headers=ANN)


def get(server, path, kind="application/json"):
    return request(server, path, method="GET", body=b"", headers=[("Accept", kind)]).body.decode()


def logged_options(served):
    post(served, "/first")
    return json.loads(served.logged(1)[0])["options"]


def test_a_token_in_a_label_raises_a_warning_and_an_id_does_not(serve):
    paths = TOKENS + IDS
    with serve("--set", "label=$request_uri", *(f"--guard=/{number}/" for number in range(len(paths)))) as served:
        for number, path in enumerate(paths):
            assert post(served, f"/{number}{path}").status == 200
    assert [paths[int(number)] for number in re.findall(r'route "/(\d+)/".*\[label-sensitive\]', served.said())] == TOKENS
    assert RANDOM not in served.said()


def test_the_status_page_masks_tokens_and_the_secrets_of_routes(serve):
    shown = {f"/bot{BOT}/update": "/***/update", f"/in/{HEX}/paid": "/in/***/paid", f"/orders/{UUID}": f"/orders/{UUID}"}

    def list_labels():
        return set(re.findall(r'"label":"\S+ POST (.*?)"', get(served.page, "/json")))

    with serve("--set", f"/in/{HEX} ttl=1h") as served:
        for path in shown:
            post(served, path + LOST)
        wait_until(lambda: len(list_labels()) == len(shown))
        assert list_labels() == set(shown.values())
        assert not re.search(f"{HEX}|{RANDOM}", get(served.page, "/", "text/html") + get(served.page, "/metrics"))


def test_a_warning_names_its_location_without_the_secret(serve):
    with serve("--guard", f"/in/{HEX}") as served:
        request(served, f"/in/{HEX}", "k", headers=[("Authorization", 'Hawk nonce="1"')])
        texts = get(served.page, "/json"), served.said(), idem("doctor", f"http://127.0.0.1:{served.page.port}/", code=None)
    assert all('"/in/***"' in text and HEX not in text for text in texts)


def test_a_warning_of_a_service_names_its_request_without_the_token(tmp_path):
    service = Service(tmp_path, "threads", "memory:").start()
    try:
        request(service, f"/a/{BOT}", "k", headers=[("Authorization", 'Hawk nonce="1"')])
        wait_until(lambda: "request-signed" in service.said())
        assert "POST /a/***" in service.said() and RANDOM not in service.said()
    finally:
        service.stop()


@pytest.mark.parametrize("line, warns", [("plain-labels\n", True), ("", False)])
def test_only_encrypted_labels_may_hold_a_token(serve, tmp_path, line, warns):
    (tmp_path / "records.keys").write_text(f"{HEX}{HEX}\n{line}")
    with serve("--store", f"memory:?key_file={tmp_path}/records.keys") as served:
        assert post(served, f"/{BOT}").status == 200
    assert ("label-sensitive" in served.said()) == warns


def test_a_rare_webhook_is_warned_of_at_once(serve):
    with serve() as served:
        for number, path in enumerate([*["/a"] * 101, f"/{BOT}"]):
            assert request(served, path, str(number), headers=[("Authorization", "a")]).status == 200
    assert "label-sensitive" in served.said()


def test_a_token_from_the_path_is_not_stored_as_the_caller(guarded, tmp_path):
    store = f"lmdb:{tmp_path}/keys?size=1m"
    gateway = guarded("idempotency_scope $uri verified; idempotency_silence scope-is-place; idempotency_doubt_caller on;", http=f"idempotency_store keys {store};")
    for name in BOT, "alice":
        request(gateway, f"/{name}?status=504", "k")
    assert {json.loads(line).get("caller") for line in idem("list", "--json", store).splitlines()} == {None, "/alice"}


def test_the_policy_page_publishes_no_secret_path(serve):
    with serve("--guard", f"/{BOT}", "--policy", "/policy", "--set", f"methods=POST PUT=/in/{HEX}") as served:
        for kind in ("text/html", "application/json"):
            page = get(served, "/policy", kind)
            assert "/in/***" in page and RANDOM not in page and HEX not in page


def test_the_options_and_the_messages_have_no_secret_path(serve):
    options = {BOT: "guard=/{}", UUID: "contract=/hooks/{} github-webhooks", HEX: "set=/in/{}/x required=off", "hunter2": "set=in_doubt=ask=/asked/{}",
               "s3cr3t": "set=/webhook/{} ttl=1h", "V1StGXR8_Z5jdHi6B-myT": "set=/a whoami=/{}/me /id", f"ghp_{RANDOM}": "set=/b docs_url=https://a.example/{}"}
    with serve("--guard", "/", *("--" + option.format(secret) for secret, option in options.items()), upstream_path=f"/{HEX[::-1]}") as served:
        logged = logged_options(served)
    assert [option for option in options.values() if option.format("***") not in logged] == []
    assert [secret for secret in (*options, HEX[::-1]) if secret in logged + served.said()] == []
    assert "/***" in served.said()


def test_ordinary_options_are_logged_in_full(serve):
    options = ["set=in_doubt=ask=/v1beta1/idempotency-outcomes", "set=/a whoami=/oauth2/userinfo /sub", "set=http proxy_set_header=Idempotency-Key ''"]
    options += ["guard=" + path for path in (
        f"/tenants/{UUID}", "/accounts/acct_1MxK2eZvKYlo2C1g", "/2010-04-01/Accounts", "/webhooks/office365", "/hooks/b2b-orders", "/hooks/GitHub",
        "/api/2024-01/3dsecure", "/shop.v1beta1.PaymentService/CreateSEPADirectDebit", "/webhooks/2024-01-01")]
    with serve(*("--" + option for option in options)) as served:
        logged = logged_options(served)
    assert [option for option in options if option not in logged] == [] and "***" not in served.said()


def test_a_refused_or_printed_setting_is_masked():
    words = ["serve", "--module", MODULE, "-u", "http://127.0.0.1:1", "--store", "memory:", "--print-config", "--set"]
    for setting, expected in (("ttl=1h", 0), ("ttl=1h;", 2), ("", 2)):
        code, seen = at_a_terminal(*words, f"/in/{HEX} {setting}")
        assert code == expected and HEX not in seen
    assert HEX in idem(*words, f"/in/{HEX} ttl=1h", code=None)
    code, seen = at_a_terminal(*words, "/in/*** ttl=1h")
    assert code == 2 and "replace *** with the secret" in seen


@pytest.mark.parametrize("is_given", [False, True], ids=["options from the log", "options given"])
def test_the_report_has_no_secret_and_its_command_takes_them_from_variables(serve, tmp_path, is_given):
    route = f"/in/{HEX}"
    with serve("--observe", "--guard", "/", "--guard", route, "--set", f"{route} required=on", "--set", f"{route}/x idempotency=keys observe") as served:
        for path in (route, f"{route}/x", f"/bot{BOT}") * 2:
            request(served, path, path[-1], headers=ANN)
        request(served, route, headers=ANN)
        served.logged(7)
    given = ["--", *served.process.args] if is_given else []
    for form in ([], ["--html"], ["--nginx"], ["--write-config", str(tmp_path / "new.conf")], ["--json"]):
        text = idem("report", served.out, *form, *given, code=None)
        assert "/in/***" in text and not re.search(f"{HEX[:12]}|{HEX[-12:]}|{RANDOM[-12:]}", text)
    assert (tmp_path / "new.conf").stat().st_mode & 0o777 == 0o600

    report = json.loads(text)
    assert "not-observed" not in [each["code"] for each in report["decisions"]]
    command = report["recommendation"]["whole_command"]
    variables = dict.fromkeys(re.findall(r"VALUE_\d+", " ".join(report["warnings"])), HEX)
    assert subprocess.run(["sh", "-c", f": {command}"], capture_output=True, check=False).returncode != 0
    words = subprocess.check_output(["sh", "-c", f"printf '%s\\n' {command}"], env=variables, text=True).splitlines()
    assert [word for word in words if HEX in word] == [route, f"{route}/x idempotency=keys", f"{route} required=off", f"{route} idempotency=keys"]
    subprocess.run([IDEM, *words[1:], "--check"], check=True)


def test_the_report_changes_no_rule_that_it_cannot_tell_from_another(serve):
    with serve(*(f"--set=/in/{secret} idempotency=keys observe" for secret in (HEX, RANDOM))) as served:
        post(served, f"/in/{HEX}")
        served.logged(1)
    report = json.loads(idem("report", "--json", served.out))
    assert report["recommendation"]["whole_command"].count("keys observe") == 2
    assert any("leaves them unchanged" in warning for warning in report["warnings"])


def test_the_recipe_keeps_a_path_out_of_the_store_and_the_logs(serve, tmp_path):
    (tmp_path / "idem.conf").write_text(find_recipe("text", "path-secret"))
    with serve("--config", str(tmp_path / "idem.conf")) as served:
        assert post(served, f"/hooks/{BOT}").status == 200
        post(served, f"/hooks/{BOT}{LOST}")
        wait_until(lambda: ' hook"' in get(served.page, "/json"))
    assert RANDOM not in served.said() + Path(served.out).read_text("utf-8")
