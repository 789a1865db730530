"""The report's advice for a gateway that idem.conf describes. Each line that it prints is written into that file."""
import re
import time

import pytest

from harness.client import request
from harness.tokens import ISSUER, Signer, publish
from observer import REPORT, new_key, start_user

pytestmark = pytest.mark.release
user = pytest.fixture(start_user, name="user")

CALLER, REFUNDS = "caller header Authorization", "route POST /users/{id}/refunds"


def follow(user, code, **blanks):
    """Takes the advice of the only decision, and returns its new lines."""
    text, _ = user.decide(code)
    assert not re.search(r"\$|idempotency_|--(?!accept|since|state)\w", re.sub("idem check .*'COUNT'", "", text)), text
    lines = user.report()["decisions"][0]["lines"]
    user.edit_file(lines, **blanks)
    return lines["add"]


def switch_on(user, *other_lines):
    user.read_ready_report()
    lines = user.report()["recommendation"]["lines"]
    assert lines["add"] == ["observe off", *other_lines]
    user.edit_file(lines)
    return user.serve_file()


def test_one_line_switches_the_guard_on(user):
    user.write_file(CALLER, "route POST /pay", "ttl 7d")
    with user.serve_file():
        user.post(new_key())
    text = user.shell(REPORT)
    assert text.startswith("Ready: change 1 line") and str(user.home / "idem.conf") in text and "Warnings" not in text
    assert all(user.shell(f"idem report {words}").startswith(text) for words in ("", "idem.conf", "-c idem.conf"))
    with switch_on(user):
        user.retry_as_two_callers()
    assert "needs no change" in user.read_ready_report()


@pytest.mark.parametrize("routes, rules", [
    ([], ["guard /", "route POST /signup observe=on", "required off"]),
    (["route POST /pay ttl=7d", "route POST /signup"], ["route POST /pay ttl=7d required=off", "route POST /signup observe=on"])], ids=["all paths", "routes"])
def test_the_rules_that_keep_clients_working_are_lines(user, routes, rules):
    def send():
        return {user.post(new_key()).status, user.post(None).status, user.post(new_key(), "", "/signup").status}

    user.write_file(CALLER, *routes)
    with user.serve_file():
        send()
    follow(user, "path-unguarded")
    lines = user.report()["recommendation"]["lines"]
    assert lines["add"] == ["observe off", *rules]
    user.shell(f"{REPORT} --accept path-unguarded --write-config written.conf")
    user.edit_file(lines)
    for file in ("idem.conf", "written.conf"):
        with user.gateway(f"idem serve --config {file}"):
            assert send() == {201}
            user.retry_as_two_callers()


@pytest.mark.parametrize("routes, status, code, expected", [
    ([], "502", "retries-blocked", f"guard /\n{REFUNDS} ask=/PATH/OF/LOOKUP ask-proof=strict"), ([f"{REFUNDS} in_doubt=reject ttl=7d"], "502", "retries-blocked", f"{REFUNDS} ttl=7d ask=/PATH"),
    ([REFUNDS], "500", "errors-replayed", f'{REFUNDS} retryable="500 ')], ids=["new route", "changed route", "quotes"])
def test_a_setting_for_one_path_goes_on_its_route(user, routes, status, code, expected):
    def fail_once():
        key = new_key()
        return [user.post(key, target="/users/7/refunds", X_Status=each).status for each in (status, "201")]

    user.write_file(CALLER, *routes)
    with user.serve_file():
        fail_once()
    assert "\n".join(follow(user, code, **{"/PATH/OF/LOOKUP": "/never-ran"})).startswith(expected)
    with user.serve_file():
        fail_once()
    with switch_on(user):
        assert fail_once() == [int(status), 201]
        if not routes:
            user.retry_as_two_callers()


@pytest.mark.parametrize("name, make_claims", [("org_id", lambda tenant: {"org_id": tenant}), ("/o/id", lambda tenant: {"o": {"id": tenant}})])
def test_expiring_tokens_and_their_tenants_change_the_caller(user, name, make_claims):
    signer = Signer()
    issuer = f"{ISSUER} keys={publish(user.home / 'jwks.json', signer.jwk)}"

    def send(key, tenant):
        return user.post(key, signer.token(**make_claims(tenant), exp=int(time.time()) + 300))

    def observe():
        with user.serve_file():
            for tenant in ("ann", "bob"):
                send(new_key(), tenant)

    user.write_file(CALLER, "route POST /pay")
    observe()
    follow(user, "token-expires", ISSUER=issuer, AUDIENCE="payments")
    observe()
    assert follow(user, "claim-ignored") == [f"caller oidc {issuer} audience=payments tenant=claim:{name}"]
    observe()
    with switch_on(user):
        user.retry_as_two_callers(send)


CLIENTS = {
    "host-ignored": (lambda user, key, who: user.post(key, Host=f"{who}.example"), [f"{CALLER} tenant=host"]),
    "header-ignored": (lambda user, key, who: user.post(key, X_Tenant_Id=who), [f"{CALLER} tenant=X-Tenant-Id"]),
    "key-not-found": (lambda user, key, who: user.post(None, who, X_Idempotency_Key=key), ["key header idempotency-key or header x-idempotency-key"]),
    "proxy-untrusted": (lambda user, key, who: user.post(key, who, "/https-only", X_Forwarded_Proto="https"), ["trusted-proxy 127.0.0.1"]),
    "contract": (lambda user, key, who: user.post(None, "", "/hooks", X_GitHub_Delivery=key, X_GitHub_Hook_ID=who),
                 ["route POST /hooks contract=github-webhooks"]),
    "sender-token": (lambda user, key, who: user.post(None, f"{who} {new_key()}", "/events", Ce_Id=key, Ce_Source="/shop"),
                     ['route POST /events contract=cloudevents caller="whoami /PATH/OF/CURRENT/USER /id"']),
}


@pytest.mark.parametrize("code", CLIENTS)
def test_a_decision_is_settled_by_its_line(user, code):
    send, expected = CLIENTS[code]
    user.write_file(CALLER, "required off", "guard /", "route POST /events contract=cloudevents")
    for key in ("first", "second"):
        with user.serve_file():
            for who in ("ann", "bob"):
                send(user, key, who)
        if key == "first":
            assert follow(user, code, **{"/PATH/OF/CURRENT/USER": "/me"}) == expected
    with switch_on(user):
        user.retry_as_two_callers(lambda key, who: send(user, key, who))


def test_a_new_caller_under_a_guard_keeps_the_old_records(user, key):
    user.write_file(CALLER)
    with user.gateway("idem serve --config idem.conf --observe off"):
        first = user.post(key, "ann 1")
        user.post(key, "ann 2")
    assert follow(user, "caller-changed", **{"/PATH/OF/CURRENT/USER": "/me"})[1] == "former-" + CALLER
    with user.gateway("idem serve --config idem.conf --observe off"):
        assert user.post(key, "ann 1").body == first.body
        user.retry_as_two_callers(lambda key, who: user.post(key, f"{who} {new_key()}"))


def test_a_limit_and_a_misspelt_route_are_named(user):
    user.write_file(CALLER, "max-body 1k", "route POST /pay", "route POST /user/{id}/refunds")
    with user.serve_file():
        user.post(new_key())
        assert request(user, "/files", body=b"", length=2000).status == 413
    assert follow(user, "body-too-large") == ["max-body 2m"]
    with user.serve_file():
        assert user.post(new_key(), target="/users/7/refunds", body=bytes(2000)).status == 201
    assert re.search(r"No request matched POST /user/{id}/refunds\..* such as POST /users/{id}/refunds", user.decide("guard-unused")[0])


def test_a_route_with_a_secret_path_keeps_it_out_of_the_report(user):
    secret = "Zx81kQp7Lm42Vt9sWb35Yc6dNf0h"
    user.write_file(CALLER, f"route POST /hooks/{secret} ttl=7d")
    with user.serve_file():
        for key in (new_key(), None):
            user.post(key, target=f"/hooks/{secret}")
    text = user.read_ready_report()
    assert secret not in text and "route POST /hooks/*** ttl=7d required=off" in text and "No request matched" not in text


def test_double_submit_is_offered_and_stops_as_many_as_were_announced(user):
    """The callers are browsers with a session. They get Idem's cookie only once the route has the contract."""
    def click(caller, has_cookie=True):
        before, cookies = user.api.count(), f"sessionid={caller * 8}" + f"; idem_visitor={caller * 5}" * has_cookie
        for body, status in [(b"1", "201"), (b"1", "201"), (b"2", "201"), (b"1", "201"), (b"3", "409"), (b"3", "409"), (b"4", "502"), (b"4", "502")]:
            user.post(None, caller, body=body, X_Status=status, **({"Cookie": cookies, "Sec_Fetch_Site": "same-origin"} if caller else {}))
        return 8 - (user.api.count() - before)

    user.write_file(CALLER, "required off", "route POST /pay")
    with user.serve_file():
        click("ann", has_cookie=False)
        click("")
    assert "double-submit below settles this" in user.decide("no-keys")[0]
    offer, = user.report()["offers"]
    assert "about 2 of 6 probable duplicates" in offer["text"] and user.report()["recommendation"]["lines"]["add"] == ["observe off"]
    user.edit_file(offer["lines"])
    (user.home / "idem.log").unlink()
    with user.serve_file():
        click("bob")
    text = user.read_ready_report()
    assert "guards 8 against double submits, and prevents 2 of 3" in text and not re.search("unguarded|GUARDS NONE|in doubt|Optional|UUID", text), text
    with switch_on(user):
        assert click("eve") == 2
    assert " 2 prevented ones" in user.read_ready_report()


@pytest.mark.parametrize("lines, target, kept", [
    (["set /pay retryable=408"], "/payments", "408"),
    (["retryable 408", "set /pay retryable=409"], "/payments", "409"),
    (["set /pay retryable=408", "route POST /payments retryable=409"], "/payments", "409"),
    (["retryable 408", "contract /pay stripe", "set contract /pay retryable=409"], "/pay/1", "409"),
    (["retryable 408", "guard /", "contract /pay stripe", "set contract /pay retryable=409", "route POST /payments"], "/payments", "408"),
    (["retryable 408", "contract /pay stripe", "set contract /pay retryable=409", "contract /pay/new off"], "/pay/new/1", "408")],
    ids=["path", "longer path", "route", "contract", "beside a contract", "below a contract"])
def test_advice_builds_on_the_setting_that_the_gateway_uses(user, lines, target, kept):
    def retry(status):
        key = new_key()
        return [user.post(key, target=target, X_Status=each).status for each in (status, "201")][1]

    user.write_file(CALLER, *lines)
    with user.serve_file():
        retry("500")
    (decision,) = [each for each in user.report()["decisions"] if each["code"] == "errors-replayed"]
    assert re.findall(r'retryable="?500 ([\d ]+)', "\n".join(decision["lines"]["add"])) == [kept]
    with user.gateway("idem serve --config idem.conf --observe off"):
        assert [status for status in ("408", "409") if retry(status) == 201] == [kept]


def test_a_setting_that_a_longer_path_overrides_cures_nothing(user):
    lines = [CALLER, "set /pay retryable=408"]
    user.write_file(*lines)
    with user.serve_file():
        for status in ("500", "201"):
            user.post("order-1", X_Status=status)
    user.write_file(*lines, "retryable 500")
    with user.serve_file():
        user.post(new_key())
    user.decide("errors-replayed")
