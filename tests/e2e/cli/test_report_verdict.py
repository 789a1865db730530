"""The manual's three steps, as a shell runs them, before clients that need more than the defaults."""
import json
import lzma
import os
import re
import shutil
import subprocess
import time

import pytest

from harness.client import Http1, request
from harness.idem import IDEM
from harness.tokens import ISSUER, Signer, publish
from harness.wait import wait_until
from observer import REPORT, new_key, start_user

user = pytest.fixture(start_user, name="user")


@pytest.mark.parametrize("key", [new_key, lambda: "invoice-1"], ids=["random keys", "other keys"])
def test_tokens_of_five_minutes_need_the_option_token(user, key):
    signer = Signer()

    def token(caller):
        return signer.token(sub=caller, exp=int(time.time()) + 300)

    with user.observe():
        for each in [(key(), token("ann"))] * 2:
            user.post(*each)
    text, (option, value) = user.decide("token-expires")
    assert '"token" is needed' in text
    jwks = publish(user.home / "jwks.json", signer.jwk)
    with user.observe(option, value.replace("JWKS_URL", str(jwks)).replace("ISSUER", ISSUER).replace("AUDIENCE", "payments")):
        user.post(key(), token("ann"))
    with user.switch_on():
        user.retry_as_two_callers(lambda key, caller: user.post(key, token(caller)))


def test_a_command_that_lacks_an_observed_option_gets_it(user):
    with user.observe():
        for key, session in zip([new_key()] * 2, "12", strict=True):
            user.post(key, f"ann {session}")
    text, (option, value) = user.decide("caller-changed")
    assert "This refuses 1 " in text
    with user.observe(option, value.replace("/PATH/OF/CURRENT/USER", "/me")):
        user.post(new_key())
    command = f"{REPORT} -- idem serve -u http://127.0.0.1:{user.api.port}"
    assert "Observe with this --scope first" in user.shell(command + " --scope '$host'")
    for report in (REPORT, command):
        with user.switch_on(report):
            user.retry_as_two_callers(lambda key, caller: user.post(key, f"{caller} {new_key()}"))


@pytest.mark.parametrize("field, callers, cure", [
    ("Host", ["--whoami", "/me /id"], "--scope '$host $idempotency_user'"), ("Host", [], "namespace=$host"),
    ("X_Forwarded_Host", [], "namespace=$http_x_forwarded_host"), ("X_Tenant_Id", [], "namespace=$http_x_tenant_id")])
def test_tenants_with_equal_keys_are_parted(user, field, callers, cure):
    def send(key, tenant):
        return user.post(key, "1", **{field: f"{tenant}.example"})

    with user.observe(*callers):
        send("invoice-1", "ann")
        send("invoice-1", "bob")
    text, options = user.decide("host-ignored" if "Host" in field else "header-ignored")
    assert cure in text
    if "Host" in field:
        assert "ann.example and bob.example" in text and "prevents 0 of 0" in text
    with user.observe(*callers, *options):
        send("invoice-2", "ann")
        send("invoice-2", "bob")
    with user.switch_on():
        user.retry_as_two_callers(send)


def test_a_retry_that_overcame_a_500_is_no_duplicate_to_prevent(user):
    def fail_once():
        key = new_key()
        return user.post(key, X_Status="500").status, user.post(key).status

    with user.observe():
        fail_once()
    text, options = user.decide("errors-replayed")
    assert "will get the 500 again" in text and "prevents 0 of 0" in text and "0 double executions" in text
    with user.observe(*options):
        fail_once()
    with user.switch_on():
        assert fail_once() == (500, 201)
        user.retry_as_two_callers()


def test_a_retry_after_a_hang_up_has_overcome_no_error(user, key):
    with user.observe():
        user.post(key, X_Status="500")
        user.post(key)
    log = user.home / "idem.log"
    log.write_text(log.read_text("utf-8").replace('"status":500', '"status":499'), "utf-8")  # nginx's status for a client that has left
    assert "prevents 1 of 1" in user.read_ready_report()


@pytest.mark.parametrize("options, status, code, cure", [
    (["--set", "max_response=1"], "201", "response-not-kept", "Raise the setting max-response"), ([], "504", "outcome-unknown", "ask /PATH")])
def test_a_retry_without_a_response_to_replay_needs_a_decision(user, key, options, status, code, cure):
    with user.observe(*options):
        for _ in range(2):
            user.post(key, X_Status=status)
    text, _ = user.decide("retries-blocked")
    assert f"1 request would get {code}" in text and cure in text


def test_an_empty_response_without_a_length_needs_clean_close(user):
    def observe(*options):
        with user.observe(*options):
            for key in [new_key()] * 2:
                user.post(key, target="/pay?eof=1&len=0")

    observe()
    text, _ = user.decide("retries-blocked")
    assert 'set "clean-close on" if it never dies' in text and "Raise the setting max-response" not in text
    observe("--set", "clean_close=on")
    assert user.report()["decisions"] == []


@pytest.mark.release
def test_more_than_one_outage_in_a_hundred_requests_needs_a_decision(user):
    with user.observe("--whoami", "/me /id"):
        user.post(new_key(), X_Status="500")  # Whoami fails, too.
        for _ in range(98):
            user.post(new_key())
    user.decide("outages")
    with user.observe("--whoami", "/me /id"):
        user.post(new_key())
    assert "1 request met an outage" in user.read_ready_report()


def test_a_retry_whose_record_was_lost_needs_a_decision(user, key):
    (user.home / "secret").write_text(new_key())
    for _ in range(2):
        with user.observe("--log-secret-file", "secret"):
            user.post(key)
        shutil.rmtree(user.home / "keys")
    user.decide("duplicates-missed")


def test_leaving_the_memory_store_settles_its_decision(user):
    with user.observe("--store", "memory:?size=1m"):
        user.post(new_key())
    stopped = int(time.time())
    user.decide("memory-store")
    wait_until(lambda: int(time.time()) > stopped)  # The log has whole seconds.
    with user.observe():
        user.post(new_key())
    user.read_ready_report()


def test_a_command_with_an_option_that_was_not_observed_is_not_ready(user):
    with user.observe():
        user.post(new_key())
    for option in ("--scope x", "--token keys.json", "--whoami '/me /id'", "--guard /pay", "--contract '/pay stripe'"):
        text = user.shell(f"{REPORT} -- idem serve {option}")
        assert text.startswith("Not ready") and f"Observe with this {option.split()[0]} first" in text


@pytest.mark.parametrize("observes", ["on", "off"])
def test_changed_settings_are_reported_only_if_a_guard_was_on(user, observes):
    for body in "raw", "off":
        with user.observe("--observe", observes, "--set", f"fingerprint_body={body}"):
            user.post(new_key())
    assert "settings-changed" in (user.home / "idem.log").read_text("utf-8")
    assert ("warned of settings-changed" in user.read_ready_report()) == (observes == "off")


def test_a_few_strays_leave_the_path_guarded(user):
    with user.observe():
        for number in range(20):
            user.post(f"k-{number}")
        user.post("k-7", body=b"other")
        user.post("nobody", "", X_Status="400")
    assert [(each["code"], each["label"]) for each in user.report()["examples"]["refused"]] == [("key-reused", "k-7 POST /pay"), ("scope-missing", "")]
    assert "This refuses 2 " in user.shell(REPORT)
    with user.switch_on():
        user.retry_as_two_callers()
    with user.observe():
        user.post("k-8", body=b"other")
    assert "--set '/pay idempotency=keys observe'" in user.decide("path-unguarded")[0]


def test_what_the_gateway_itself_refused_is_counted_and_cured(user):
    with user.observe("--upstream-timeout", "100ms"):
        assert request(user, "/files", body=bytes(70 << 20)).status == 201
        assert user.post(new_key(), target="/slow?gate=slow").status == request(user, "/slow?gate=slow", method="GET").status == 504
        user.api.open("slow")
    text, options = user.decide("body-too-large", "timeout")
    assert "This refuses 3 " in text
    with user.observe(*options):
        user.post(new_key())
    with user.switch_on(), Http1(user.port) as client:
        client.send("/files", new_key(), b"", headers=[("Authorization", "a"), ("Expect", "100-continue")], length=70 << 20)
        assert client.socket.recv(12) == b"HTTP/1.1 100"
        user.retry_as_two_callers(lambda key, caller: user.post(key, caller, "/slow?sleep=0.2"))


def test_grpc_clients_need_a_grpc_upstream(user, nginx):
    def call(key, caller):
        return request(user, "/shop.Pay/Charge", key, version=2, headers=[("authorization", caller), ("content-type", "application/grpc")])

    backend = nginx(f"location / {{ proxy_pass http://127.0.0.1:{user.api.port}; }}")
    with user.observe(upstream=f"http://127.0.0.1:{backend.port2}"), Http1(user.port) as client:
        client.send_raw(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        client.socket.recv(1)
    _, (_, upstream) = user.decide("grpc", "no-traffic")
    user.port2 = user.port
    with user.observe(upstream=upstream):
        call(new_key(), "ann")
    with user.switch_on():
        user.retry_as_two_callers(call)


def test_other_keys_and_webhooks_are_named(user):
    def pay(key, caller):
        return user.post(None, caller, X_Idempotency_Key=key)

    def deliver(key, hook):
        return user.post(None, "", "/hooks/github", X_GitHub_Delivery=key, X_GitHub_Hook_ID=hook)

    with user.observe():
        user.post(None)
    assert "crypto.randomUUID()" in user.decide("no-keys")[0]
    with user.observe():
        pay("1", "ann")
        deliver("1", "ann")
    _, options = user.decide("key-not-found", "contract")
    assert options == ["--set", "key=$http_idempotency_key or $http_x_idempotency_key", "--contract", "/hooks/github github-webhooks"]
    with user.observe(*options):
        pay("2", "ann")
        deliver("2", "ann")
    with user.switch_on():
        for send in (user.post, pay, deliver):
            user.retry_as_two_callers(send)


def test_each_file_is_read_or_named(user):
    with user.observe():
        user.post(new_key())
    line = (user.home / "idem.log").read_text("utf-8")
    for name, data, code in [("old.xz", lzma.compress(line.encode()), 1), ("old.zst", b"\x28\xb5\x2f\xfd\x24\0\1\0\0", 1), ("old.txt", b"POST /pay 201\n", 0)]:
        (user.home / name).write_bytes(data)
        assert re.match(rf"Not ready.*\[unread\]\s+{name} has", user.shell(f"{REPORT} {name}", code), re.S)
    for export in (f'2026-03-01T14:05:00Z {{pod="idem-1"}} {line}', json.dumps({"events": [{"timestamp": 1, "message": line, "eventId": "1"}]}, indent=4)):
        (user.home / "idem.log").write_text(export, "utf-8")
        with user.switch_on():
            user.retry_as_two_callers()


def test_repeated_reads_and_parts_of_uploads_are_no_duplicates(user):
    query, mutation = {"variables": {}, "query": "\n query Cart { cart { id } }"}, {"query": "mutation { pay { id } }"}
    bodies = {"/read": [query, {"query": "{me{id}}"}, [query, query]],
              "/write": [mutation, [query, mutation], {"query": "INSERT INTO t VALUES ('{}')"}, {"query": '{"a": 1}'}, {"saved": query}]}
    with user.observe():
        for _ in range(2):
            user.post(None, target="/files/1", Tus_Resumable="1.0.0")
            for path, body in [(path, body) for path, some in bodies.items() for body in some]:
                user.post(None, target=path, body=json.dumps(body).encode(), Content_Type="application/json")
    assert {row["route"]: row["duplicates"]["keyless"] for row in user.report()["routes"]} == {"POST /write": 5, "POST /read": 0, "POST /files/{id}": 0}


def test_the_written_file_guards_once_nothing_is_open(user):
    label = "label='$uri \"é\" #1 & 100%'"
    with user.observe("--set", label):
        user.post(None)
    assert "still only observes" in user.shell(REPORT + " --write-config early.conf")
    assert "File exists" in user.shell(REPORT + " --write-config early.conf", code=1)
    assert "\nstatus 127.0.0.1:8081\n" in (user.home / "early.conf").read_text("utf-8")
    with user.gateway("idem serve --config early.conf >> idem.log", IDEM_SERVE_STATUS=f"127.0.0.1:{user.status_port}"):
        assert user.post("k").body != user.post("k").body
    user.shell(REPORT + " --write-config idem.conf")
    with user.gateway("idem serve --config idem.conf > guard.log"):
        user.retry_as_two_callers()
        assert user.post(None).status == 201
    assert json.loads((user.home / "guard.log").read_text("utf-8").splitlines()[0])["label"] == '/pay "é" #1 & 100%'


def test_secrets_stay_out_of_the_log_and_reach_the_new_command(user):
    (user.home / "sets").write_text("proxy_set_header=X-Filed hunter2\n")
    with user.observe("--set-file", "sets", "--set", "proxy_set_header=X-Given hunter2", "--store", f"redis://:hunter2@127.0.0.1:{user.status_port}"):
        user.post(new_key())
    assert '--store "${IDEM_SERVE_STORE:?}"' in user.decide("outages")[0]
    with user.observe("--set-file", "sets", "--set", "proxy_set_header=X-Given hunter2"):
        user.post(new_key())
    assert "hunter2" not in user.shell(f"{REPORT} --write-config idem.conf; cat idem.log idem.conf")
    assert '"set" has no value' in user.shell("idem serve --check --config idem.conf", code=2)
    user.env["VALUE_1"] = "hunter2"
    with user.switch_on():
        user.retry_as_two_callers()
    assert user.api.requests[-1].header("X-Filed") == user.api.requests[-1].header("X-Given") == ["hunter2"]


def test_long_options_pass_through_a_pipe_in_pieces(user):
    options = [word for number in range(100) for word in ("--set", f"/route/{'x' * 30}/{number} ttl=7d")]
    os.mkfifo(user.home / "idem.log")
    with subprocess.Popen([IDEM, "report", "--json", user.home / "idem.log"], stdout=subprocess.PIPE) as report:
        with user.observe(*options):
            for _ in range(12):
                user.post(new_key())
        assert json.load(report.stdout)["recommendation"]["whole_command"].count("ttl=7d") == 100
