"""Ordinary mistakes that the report must notice. Each printed cure is applied to a real gateway."""
import base64

import pytest

from harness.client import Http1, request
from harness.ports import free_port
from harness.tokens import ISSUER, Signer, publish
from harness.wait import wait_until
from observer import REPORT, new_key, start_user

user = pytest.fixture(start_user, name="user")


def fail_once(user, status):
    key = new_key()
    return user.post(key, body=key.encode(), X_Status=status).status, user.post(key, body=key.encode()).status


def test_retries_after_a_502_are_what_a_guard_blocks_until_it_may_ask(user):
    with user.observe():
        for _ in range(10):
            fail_once(user, "502")
    text, options = user.decide("retries-blocked")
    assert options[-1].endswith(" ask_proof=strict")
    assert " 0 double executions" in text and " 10 retries in doubt" in text and "prevents 0 of 0" in text
    assert "A proxy behind Idem answered 502" in text and "Idempotency-Outcome: not-executed" in text
    assert [user.report()["duplicates"][name] for name in ("executed", "blocked")] == [0, 10]
    with user.observe(*(word.replace("/PATH/OF/LOOKUP", "/never-ran") for word in options)):
        fail_once(user, "502")
    assert "1 request would make a guard ask" in user.read_ready_report() and user.report()["recommendation"]["refuses"] == 0
    with user.switch_on():
        assert fail_once(user, "502") == (502, 201)


@pytest.mark.parametrize("options, expected", [
    ([], {"blocked": 1, "resumed": 0, "executed": 1}), (["--set", "in_doubt=retry"], {"blocked": 0, "resumed": 1, "executed": 1}),
    (["--observe", "off"], {"blocked": 2, "resumed": 0, "executed": 0})], ids=["observed", "retried", "guarded"])
def test_only_a_retry_after_a_known_execution_is_a_double_one(user, key, options, expected):
    with user.observe(*options):
        for status in ("502", "201", "201"):
            user.post(key, X_Status=status)
    assert expected.items() <= user.report()["duplicates"].items()
    assert (" 0 prevented ones" in user.shell(REPORT)) == ("off" in options)


def test_the_first_choice_after_a_retried_500_is_the_safe_one(user):
    with user.observe():
        fail_once(user, "500")
    safe, risky = (line.strip() for line in user.shell(REPORT).splitlines() if line.startswith(" " * 9 + "--"))
    assert "retryable=500" in risky and "Risky" in user.report()["decisions"][0]["risk"]
    with user.switch_on(f"{REPORT} {safe}"):
        assert fail_once(user, "500") == (500, 500)


@pytest.mark.parametrize("key_setting", [[], ["--set", "key=body=/key"]], ids=["key in a header", "key in the body"])
def test_logins_without_a_token_get_optional_keys_where_that_lets_them_pass(user, key_setting):
    signer = Signer()
    jwks = publish(user.home / "jwks.json", signer.jwk)

    def pay(key, caller):
        return user.post(key, signer.token(sub=caller), "/graphql", b'{"key":"%s"}' % key.encode(), Content_Type="application/json")

    def log_in():
        return [user.post(None, "", "/graphql", X_Status=status).status for status in ("200", "400", "401")]

    with user.observe("--token", f"{jwks} issuer={ISSUER} audience=payments", *key_setting):
        log_in()
        pay(new_key(), "ann")
    if key_setting:
        user.decide("path-unguarded")
        return
    assert "'/graphql required=off'" in user.read_ready_report() and user.report()["recommendation"]["refuses"] == 0
    with user.switch_on():
        assert log_in() == [200, 400, 401] and user.post(None, signer.token()).status == 400
        user.retry_as_two_callers(pay)


@pytest.mark.parametrize("guard", ["/users/:id/refunds", "/users/{id}/refunds", "/user/"])
def test_a_guard_that_misses_its_requests_needs_a_decision(user, guard):
    def send():
        user.post(new_key())
        user.post(new_key(), target="/users/7/refunds")

    with user.observe("--guard", "/pay", "--guard", guard):
        send()
    assert guard in user.decide("guard-unused")[0]
    with user.observe("--guard", "/pay", "--guard", "/users/"):
        send()
    user.read_ready_report()


def test_a_rare_path_and_keys_on_other_paths_are_no_mistakes_by_themselves(user):
    with user.observe("--guard", "/pay", "--guard", "/refunds"):
        user.post(new_key())
    assert "No request matched /refunds*" in user.read_ready_report()
    with user.observe("--guard", "/pay/"):
        user.post(new_key(), target="/search")
    user.read_ready_report()


def retry_a_502(user, key, next_key):
    user.post(key, X_Status="502")
    user.post(next_key(key))


def retry_a_timeout(user, key, next_key):
    before = user.api.count()
    with Http1(user.port) as client:
        client.send(f"/pay?gate={key}", key, b"{}", headers=[("Authorization", "Bearer ann")])
        wait_until(lambda: user.api.count() > before)
    user.api.open(key)
    wait_until((user.home / "idem.log").read_text)
    user.post(next_key(key), target=f"/pay?gate={key}")


def send_everything_twice(user, _, next_key):
    for number in range(5):
        key = new_key()
        for each in (key, next_key(key)):
            user.post(each, body=b"%d" % number)


@pytest.mark.parametrize("client", [retry_a_502, retry_a_timeout, send_everything_twice])
def test_a_client_that_takes_a_new_key_for_a_retry_needs_a_decision(user, client):
    with user.observe():
        client(user, new_key(), lambda _: new_key())
    assert "before its retry loop" in user.decide("keys-changed")[0]
    (user.home / "idem.log").unlink()
    with user.observe():
        client(user, new_key(), lambda key: key)
    assert "keys-changed" not in user.shell(REPORT)


def test_equal_operations_and_a_new_key_after_the_apis_error_are_no_mistakes(user):
    with user.observe():
        for status in ["500", "402"] + ["201"] * 10:
            user.post(new_key(), X_Status=status)
    user.read_ready_report()


@pytest.mark.parametrize("status", [None, "404", "301"], ids=["wrong port", "wrong path", "wrong host"])
def test_a_gateway_through_which_nothing_succeeds_is_not_ready(user, status):
    with user.observe(upstream=None if status else f"http://127.0.0.1:{free_port()}"):
        user.post(new_key(), X_Status=status or "201")
    user.decide("no-success")
    with user.observe():
        user.post(new_key())
    user.read_ready_report()


@pytest.mark.parametrize("method", ["POST", "GET"])
def test_a_balancer_that_ends_tls_must_be_trusted(user, method):
    def send(key, caller):
        return user.post(key, caller, "/https-only", X_Forwarded_Proto="https")

    with user.observe():
        user.post(new_key())  # A client that does not pass the balancer.
        headers = [("X-Forwarded-Proto", "https"), ("Authorization", "Bearer ann")]
        assert request(user, "/https-only", new_key(), method=method, headers=headers).status == 301
    _, options = user.decide("proxy-untrusted")
    assert options == ["--trusted-proxy", "127.0.0.1"]
    with user.observe(*options):
        send(new_key(), "ann")
    with user.switch_on():
        user.retry_as_two_callers(send)


def test_a_scope_that_names_no_caller_is_not_ready(user):
    def send(key, password):
        return user.post(key, "", Authorization="Basic " + base64.b64encode(f"ann:{password}".encode()).decode())

    with user.observe("--scope", "$http_authorisation"):
        send(new_key(), "right")
    with user.observe(*user.decide("path-unguarded")[1]):
        send(new_key(), "right")
    with user.switch_on():
        user.retry_as_two_callers(send)


@pytest.mark.parametrize("mistake", [("--caller", "header Apikey"), ("--caller", "cookie lang"), ("--scope", "$http_apikey")])
def test_a_caller_that_many_users_have_in_common_is_not_ready(user, mistake):
    def send(key, caller):
        return user.post(key, caller, Apikey="of-the-app", Cookie="lang=de")

    def observe(*options):
        with user.observe(*options):
            for caller in ("ann", "bob"):
                send(new_key(), caller)

    observe(*mistake)
    observe(*user.decide("credential-ignored")[1])
    with user.switch_on():
        user.retry_as_two_callers(send)


def test_a_ttl_without_its_unit_is_not_ready(user):
    with user.observe("--set", "ttl=24"):
        user.post(new_key())
    assert "only 24s" in user.decide("ttl-short")[0]
    with user.observe("--ttl", "24h"):
        user.post(new_key())
    user.read_ready_report()


def test_a_warning_of_the_start_can_be_accepted_or_silenced(user):
    scope = "--scope", "$host$http_authorization required"
    with user.observe(*scope):
        user.post(new_key())
    assert user.shell(f"{REPORT} --accept scope-never-empty").startswith("Ready")
    with user.observe(*scope, "--set", "silence=scope-never-empty"):
        user.post(new_key())
    user.read_ready_report()


def test_events_with_renewed_opaque_tokens_need_their_senders_name(user):
    def deliver(event, sender):
        return user.post(None, f"{sender} {new_key()}", "/events", Ce_Id=event, Ce_Source="/shop", Ce_Specversion="1.0", Ce_Type="paid")

    contract = ["--contract", "/events cloudevents"]
    with user.observe(*contract):
        for _ in range(2):
            deliver("1", "ann")
    _, (option, value) = user.decide("sender-token")
    with user.observe(*contract, option, value.replace("/PATH/OF/CURRENT/USER", "/me")):
        deliver("2", "ann")
    with user.switch_on():
        user.retry_as_two_callers(deliver)
