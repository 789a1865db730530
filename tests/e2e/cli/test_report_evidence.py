"""The report judges the file as it is written, and states the evidence for its verdict."""
import json
import re
import shutil

import pytest

from harness.tally import Tally
from harness.wait import wait_until
from observer import REPORT, new_key, start_user

pytestmark = pytest.mark.release
user = pytest.fixture(start_user, name="user")

CALLER, PAY = "caller header Authorization", "route POST /pay"


def codes_not_shown(user):
    return [each["code"] for each in user.report()["not_shown"]]


def is_ready_with(user, code):
    return user.shell(f"{REPORT} --accept {code}").startswith("Ready")


def test_a_guard_that_is_written_but_not_loaded_comes_first(user):
    user.write_file(CALLER, PAY)
    with user.serve_file():
        user.post(new_key())
        wait_until((user.home / "idem.log").read_text)
        assert '"idem reload"' in user.read_ready_report()
        user.rewrite("observe on", "observe off")
        text, _ = user.decide("not-loaded")
        assert re.match(r'Not ready: 1 decision is open\. The gateway .* it still has "observe on", and lacks "observe off"', text)
        assert "idem reload" in text and "Replace observe" not in text and is_ready_with(user, "not-loaded")
        user.shell("idem reload")
        assert "has loaded the file since" in user.read_ready_report()
        user.post(new_key())
    assert "differs" not in user.read_ready_report()


def test_a_copied_log_is_judged_with_a_copy_of_the_file(user):
    user.write_file(CALLER, PAY)
    with user.gateway(f"idem serve --config {user.home}/idem.conf"):
        user.post(new_key())
    (user.home / "copy").mkdir()
    shutil.move(user.home / "idem.conf", user.home / "copy")
    assert "idem.conf is not here" in user.read_ready_report()
    assert "differs" not in user.shell("cd copy && idem report ../idem.log")
    (user.home / "copy/idem.conf").write_text((user.home / "copy/idem.conf").read_text() + "ttl 7d\n")
    file = json.loads(user.shell(f"{REPORT} --config copy/idem.conf --json"))["file"]
    assert (file["only_in_log"], file["only_in_file"]) == ([], ["ttl 7d"])
    (user.home / "copy/idem.conf").write_text("tll 7d\n")
    assert "cannot be loaded here" in " ".join(user.shell(f"{REPORT} --config copy/idem.conf").split())


def test_flags_variables_and_secrets_are_no_differences(user):
    (user.home / "sets").write_text("proxy_set_header=X-Filed hunter2\n")
    user.write_file(CALLER, PAY, "ttl 7d", "set-file sets", "set proxy_set_header=X-Written hunter2", "route POST /hooks/Zx81kQp7Lm42Vt9sWb35Yc6dNf0h")
    with user.gateway("idem serve --config idem.conf --observe off --ttl 2d --set 'proxy_set_header=X-Given hunter2'", IDEM_SERVE_MAX_BODY="1m"):
        user.post(new_key())
    text, file = user.read_ready_report(), user.report()["file"]
    assert file["only_in_log"] == file["only_in_file"] == [] and not re.search("hunter2|Zx81", text)
    user.rewrite("set-file sets\n", "")
    assert user.report()["file"]["only_in_log"] == ["set-file sets"]


@pytest.mark.parametrize("is_loaded", [False, True], ids=["written", "loaded"])
def test_a_file_that_requires_keys_too_early_is_not_ready(user, is_loaded):
    user.write_guard(CALLER, PAY, "required off")
    with user.serve_file():
        for number, key in enumerate([new_key(), new_key(), None]):
            user.post(key, body=b"%d" % number)
    user.rewrite("required off\n", "")
    if is_loaded:
        with user.serve_file():
            user.post(new_key())
    text, _ = user.decide(*["not-loaded"] * (not is_loaded), "keys-missing")
    assert f"1 of {3 + is_loaded} requests on POST /pay" in text and "switch the guard on" not in text
    assert "To keep keys optional, edit" in text and "If you accept" not in text
    accepted = json.loads(user.shell(f"{REPORT} --accept keys-missing,not-loaded --json"))
    assert accepted["ready"] and accepted["recommendation"]["refuses"] == 1 and accepted["recommendation"]["lines"]["add"] == []
    user.edit_file(user.report()["recommendation"]["lines"])
    with user.serve_file():
        assert user.post(None, body=b"later").status == 201
    assert "needs no change" in user.read_ready_report()


def test_a_new_route_that_would_refuse_logged_requests_gets_optional_keys(user):
    user.write_guard(CALLER, PAY)
    with user.serve_file():
        user.post(new_key())
        user.post(None, target="/users/7/refunds")
    user.rewrite(PAY, PAY + "\nroute POST /users/{id}/refunds")
    user.decide("not-loaded", "keys-missing")
    assert user.report()["recommendation"]["lines"]["add"] == ["route POST /users/{id}/refunds required=off"]


@pytest.mark.parametrize("is_loaded", [False, True], ids=["written", "loaded"])
def test_a_new_caller_needs_the_former_one(user, is_loaded):
    def run():
        with user.serve_file():
            user.post(new_key(), X_Api_Key="ann")

    user.write_guard("caller header X-Api-Key", PAY)
    run()
    user.rewrite("caller header X-Api-Key", CALLER)
    if is_loaded:
        run()
    text, _ = user.decide(*["not-loaded"] * (not is_loaded), "retries-repeated")
    assert is_ready_with(user, "not-loaded,retries-repeated")
    user.rewrite(CALLER, CALLER + "\n" + re.search(r'add the line "(former-caller header X-Api-Key)"', text)[1])
    run()
    user.read_ready_report()


def test_two_services_as_two_upstreams_fail_a_route_until_that_is_cured(user):
    class Other(Tally):
        def _answer(self, connection, sent, number):
            sent.query["status"] = ["404"]
            return super()._answer(connection, sent, number)

    other = Other()
    line = f"upstream http://127.0.0.1:{other.port}"
    user.write_file(CALLER, PAY, line)
    with user.serve_file():
        for number in range(10):
            user.post(new_key(), body=b"%d" % number)
    other.close()
    text, _ = user.decide("route-fails")
    assert "copies of one service" in text and "POST /pay dry run 201: 5, 404: 5 10 100% 0 5" in text and is_ready_with(user, "route-fails")
    assert {"statuses": {"201": 5, "404": 5}, "failed": 5, "mode": "observed"}.items() <= user.report()["evidence"][0].items()
    user.rewrite(line, "")
    with user.serve_file():
        user.post(new_key())
    user.read_ready_report()


@pytest.mark.parametrize("statuses, is_ready", [
    (["201", "201", "500"] * 4, False), (["201", "402", "422"] * 8, True), (["201", "500"] * 2, True), (["500"] * 20 + ["201"] * 20, True)],
    ids=["a third", "declined cards", "a few requests", "repaired"])
def test_a_route_is_not_ready_while_a_third_of_its_requests_fail(user, statuses, is_ready):
    user.write_file(CALLER, PAY, "guard /", "required off")
    with user.serve_file():
        for number, status in enumerate(statuses):
            user.post(new_key(), body=b"%d" % number, X_Status=status)
            user.post(None, target="/wp-login.php", X_Status="404")
    assert [each["code"] for each in user.report()["decisions"]] == ["route-fails"] * (not is_ready)


def test_what_the_log_cannot_prove_is_named(user):
    user.write_file("caller whoami /me /id", f"{PAY} ask=/payments")
    with user.serve_file():
        user.post("order-1000")
        user.post(new_key(), target="/pay/7/refunds")
    text = user.read_ready_report()
    assert codes_not_shown(user) == ["below-route", "ask-proof", "never-asked", "no-retry", "keys-not-random", "short-log", "effects"]
    for words in ("POST /pay/{id}/refunds may run twice", "ask-proof=strict", "whoami names each user"):
        assert words in text and words in user.shell(f"{REPORT} --html")
    user.write_file("caller whoami /me /id", f"{PAY} ask=/payments ask-proof=strict", "route POST /pay/{id}/refunds")
    with user.serve_file():
        user.post(new_key(), target="/pay/7/refunds")
    assert not {"below-route", "ask-proof"} & set(codes_not_shown(user))


@pytest.mark.parametrize("route, header", [(PAY, "Idempotency_Key"), (f'{PAY} key="header X-Key"', "X_Key"), (f"{PAY} contract=stripe", "Idempotency_Key")])
def test_the_printed_check_runs(user, route, header):
    user.write_guard(CALLER, route)
    for name, content in [("user.txt", "Authorization: Bearer ann"), ("colleague.txt", "Authorization: Bearer bob"), ("body.json", '{"amount":1}')]:
        (user.home / name).write_text(content)
    with user.serve_file():
        user.post(None, **{header: new_key()})
        wait_until((user.home / "idem.log").read_text)
        command = user.report()["check_command"]
        assert " ".join(command.split()) in user.read_ready_report()
        # The API is too fast for the trial that hangs up, which is then inconclusive.
        result = user.shell(command.replace("COUNT", 'grep -c "idempotency.:.executed" idem.log') + " --yes --settle 500ms || [ $? = 4 ]")
    assert " 0 failed" in result and re.search("passed +retry", result) and re.search("passed +other-caller", result)


def test_a_key_that_is_new_at_each_try_may_be_the_files_mistake(user):
    def send():
        with user.serve_file():
            for _ in range(5):
                key = new_key()
                for _ in range(2):
                    user.post(key, body=key.encode(), X_Request_Id=new_key())

    user.write_file(CALLER, PAY, "key header X-Request-Id")
    send()
    assert 'check the setting "key header x-request-id" first' in user.decide("keys-changed")[0]
    user.rewrite("key header X-Request-Id", "")
    send()
    user.read_ready_report()


def test_the_contract_of_an_api_on_webhooks_and_a_retryable_redirect_are_not_ready(user):
    user.write_file(CALLER, f'{PAY} retryable="302 503"', "route POST /hooks contract=stripe")
    with user.serve_file():
        user.post(new_key())
        user.post(None, "", "/hooks", b'{"id":"evt_1"}', Stripe_Signature="t=1,v1=0")
    decisions = json.dumps(user.report()["decisions"])
    assert "stripe-webhooks" in decisions and "retryable" in decisions


def test_one_doubt_is_told_once_and_a_guard_that_is_on_is_not_awaited(user, key):
    user.write_file(CALLER, PAY)
    with user.serve_file():
        user.post(new_key())
    user.rewrite("observe on", "observe off")
    with user.serve_file():
        for status in ("502", "201"):
            user.post(key, X_Status=status)
    for text in (user.decide("retries-blocked")[0], user.shell(f"{REPORT} --html")):
        assert "Open decisions" in text and text.count("outcome-unknown") == 1
        assert not re.search("switch the guard on|left a key in doubt|outcome is unknown", text)
