"""A scope is verified by what was checked for this very request, and only then can it use a verified caller's record."""
import time

import pytest

from harness.client import request
from harness.load import code
from harness.ports import free_port
from harness.scopes import ACCOUNT, ALICE, CLAIM, SESSION, SIGNER, prepare_site
from harness.status import status
from harness.tokens import bearer

LOGIN = "auth_request /whoami; auth_request_set $user $found;"
PASSWORD = "auth_basic shop; auth_basic_user_file /dev/null;"
SET = "set $user $http_x_api_key;"
KEY = "idempotency_scope $http_x_api_key;"
FORMER = "idempotency_former_scope $mapped;"
FALLBACK = "TOKEN; idempotency_fallback_scope $http_x_api_key;"
AFTER_THE_RUN = int(time.time()) + 10 * 3600  # these tokens are made when the tests are collected
OWNER = [("X-Session", "42"), *bearer(SIGNER.token(account=42, exp=AFTER_THE_RUN))]
ANONYMOUS = [("X-Api-Key", "42")]
MALLORY = [*ANONYMOUS, ("X-Session", "7"), *bearer(SIGNER.token(sub="mallory", exp=AFTER_THE_RUN))]


@pytest.fixture
def site(nginx, tally, tmp_path):
    return prepare_site(nginx, tally, tmp_path)


def change(gateway, site, **locations):
    gateway.parts["server"] = site(run=False, **locations).parts["server"]
    assert gateway.reload() == "reloaded"


def assert_kept_from(gateway, target, headers):
    """The owner has the scope "42" at /login."""
    first = request(gateway, "/login", "owned", headers=OWNER)
    assert first.status == 200 and code(request(gateway, target, "owned", headers=headers)) == "outcome-unknown"
    assert request(gateway, "/login", "owned", headers=OWNER).same_as(first)
    assert "scopes-collide" in {warning["code"] for warning in status(gateway)["scope_warnings"]}
    assert [request(gateway, target, "free", headers=headers).replayed for _ in range(2)] == [False, True]


@pytest.mark.parametrize("other,headers", [
    (FALLBACK + FORMER, ANONYMOUS),
    ("idempotency_scope $mapped unverified;" + FORMER, ANONYMOUS),
    (KEY + FORMER, ANONYMOUS),
    ("TOKEN;" + FORMER, MALLORY),
    ("TOKEN; idempotency_former_scope $http_x_api_key;", MALLORY),
    ("TOKEN;" + SET + "idempotency_former_scope $user;", MALLORY),
    (CLAIM + "idempotency_former_scope $account$mapped;", MALLORY),
], ids=["fallback", "unverified", "same-id", "token", "header", "set", "absent-claim"])
def test_a_former_scope_does_not_lead_to_a_verified_callers_record(site, other, headers):
    assert_kept_from(site(login=SESSION + ";", other=other), "/other", headers)


@pytest.mark.parametrize("other,headers", [
    (SET + "idempotency_scope $user;", ANONYMOUS),
    ("idempotency_scope $mapped;", ANONYMOUS),
    (SET + "satisfy any; allow all;" + SESSION + ";", ANONYMOUS),
    (SET + "satisfy any; allow all; TOKEN;" + SESSION + ";", MALLORY),
], ids=["set", "map", "satisfy-any", "satisfy-any-token"])
def test_a_variable_that_auth_request_did_not_set_is_not_verified(site, other, headers):
    assert_kept_from(site(login=SESSION + ";", other=other), "/other", headers)


def test_the_owner_gets_no_response_of_a_client_that_skipped_auth_request(site, key):
    gateway = site(login=SESSION + ";", other=SET + "satisfy any; allow all;" + SESSION + ";")
    first = request(gateway, "/other", key, headers=ANONYMOUS)
    assert first.status == 200 and code(request(gateway, "/login", key, headers=OWNER)) == "outcome-unknown"
    assert request(gateway, "/other", key, headers=ANONYMOUS).same_as(first)


def test_the_owner_gets_no_response_of_a_client_that_skipped_an_earlier_locations_auth_request(site, key):
    gateway = site(run=False, app="idempotency_scope $user;")
    gateway.parts["server"] += f"""location /front {{ {SET} satisfy any; allow all; {LOGIN} try_files /none /app; }}
                                   location /login {{ {LOGIN} try_files /none /app; }}"""
    gateway.start()
    first = request(gateway, "/front", key, headers=ANONYMOUS)
    assert first.status == 200 and code(request(gateway, "/login", key, headers=OWNER)) == "outcome-unknown"
    assert request(gateway, "/front", key, headers=ANONYMOUS).same_as(first)


@pytest.mark.parametrize("lines, is_refused", [
    ("idempotency_scope $remote_user;", True),
    (PASSWORD + "satisfy any; allow 10.0.0.0/8; idempotency_scope '$host $remote_user';", True),
    (PASSWORD + "idempotency_scope $remote_user;", False),
    (LOGIN + "idempotency_scope $remote_user verified;", False),
    (LOGIN + "idempotency_scope $remote_user;", True),
    (LOGIN + "idempotency_scope $remote_user; idempotency_silence user-unchecked;", False),
], ids=["no-password", "satisfy-any", "auth_basic", "verified", "auth_request", "silenced"])
def test_nginx_refuses_a_user_whose_password_it_may_not_check(site, lines, is_refused):
    failed, text = site(run=False, api=lines).test()
    assert bool(failed) == ('location "/api" has $remote_user' in text) == is_refused


def test_an_unchecked_user_beside_a_login_is_not_advised_to_be_called_verified(site):
    failed, text = site(run=False, login=SESSION + ";", api="auth_basic off; idempotency_scope $remote_user;").test()
    [warning] = [line for line in text.splitlines() if 'location "/api"' in line]
    assert failed and "verified" not in warning and "has $remote_user" in warning and "idempotency_former_scope" in warning


def test_a_variable_that_changes_after_auth_request_is_not_verified(site):
    gateway = site(login=SESSION + ";", routed=LOGIN + "try_files /none /app;", app=SET + "idempotency_scope $user;")
    assert_kept_from(gateway, "/routed", MALLORY)


@pytest.mark.parametrize("other", [
    SET + "idempotency_scope $user;", "TOKEN;" + SET + "idempotency_scope $user;",
    "auth_request /whoami; auth_request_set $user $http_x_api_key; idempotency_scope $user;"], ids=["set", "token", "copied-header"])
def test_nginx_asks_about_a_variable_that_clients_may_choose_here(site, other):
    failed, text = site(run=False, login=SESSION + ";", other=other).test()
    assert not failed and 'location "/other" may or may not be chosen by clients' in text and 'location "/login" may' not in text


@pytest.mark.parametrize("guarded, in_front", [(LOGIN, ""), ("", f"location /front {{ {LOGIN} try_files /none /login; }}")],
                         ids=["itself", "by-a-route"])
def test_nginx_asks_about_an_inherited_scope_that_only_one_location_verifies(site, guarded, in_front):
    gateway = site(run=False, login=guarded, other="TOKEN;" + SET)
    gateway.parts["server"] += "idempotency_scope $user;" + in_front
    assert 'location "/other" may or may not be chosen by clients' in gateway.test()[1]


@pytest.mark.parametrize("other", [CLAIM + "set $user $account; idempotency_scope $user;", LOGIN + "idempotency_scope $mapped;"],
                         ids=["token", "auth_request"])
def test_a_caller_who_logged_in_shares_keys_between_locations_as_in_0_2(site, key, other):
    gateway = site(login=SESSION + ";", other=other)
    first = request(gateway, "/login", key, headers=OWNER)
    assert request(gateway, "/other", key, headers=OWNER + ANONYMOUS).same_as(first)


@pytest.mark.parametrize("other", [FALLBACK + FORMER, "idempotency_scope $mapped unverified;" + FORMER], ids=["fallback", "unverified"])
def test_a_former_scope_does_not_lead_to_a_token_callers_record_without_a_mark(site, key, other):
    gateway = site(jwt="")  # like a gateway of 0.2.0, it marks nothing
    request(gateway, "/jwt", key, headers=[("Authorization", ALICE)])
    change(gateway, site, jwt="TOKEN;", other=other)
    assert code(request(gateway, "/other", key, headers=[("X-Api-Key", ALICE)])) == "outcome-unknown"


@pytest.mark.parametrize("old,new,replayed", [
    ("idempotency_scope $mapped;", "idempotency_scope $mapped unverified;" + FORMER, True),
    ("idempotency_scope $mapped;", "idempotency_scope $mapped verified;" + FORMER, True),
    ("idempotency_scope $mapped;", FALLBACK.replace("TOKEN", "TOKEN header=X-Token") + FORMER, True),
    (SET + "idempotency_scope $user;", SET + "idempotency_scope $user unverified; idempotency_former_scope $user;", True),
    ("idempotency_scope $mapped verified;", "idempotency_scope $mapped; idempotency_former_scope $mapped verified;", True),
    (SESSION + ";", LOGIN + "TOKEN; idempotency_former_scope $user;", True),
    ("idempotency_scope $mapped verified;", "TOKEN;" + FORMER, False),
    ("idempotency_scope $http_x_api_key verified;", "TOKEN; idempotency_former_scope $http_x_api_key;", False),
    (KEY, "TOKEN; idempotency_former_scope $http_x_api_key verified;", False),
], ids=["unverified", "verified", "fallback", "set", "same-id", "auth_request", "word-lost", "word-lost-header", "word-added"])
def test_a_retry_is_not_executed_again_even_if_the_former_scope_has_the_wrong_word(site, tally, key, old, new, replayed):
    gateway = site(login=SESSION + ";", api=old)
    headers = [*ANONYMOUS, ("X-Session", "42"), *([] if "fallback" in new else bearer(SIGNER.token()))]
    first = request(gateway, "/api", key, headers=headers)
    change(gateway, site, login=SESSION + ";", api=new)
    again = request(gateway, "/api", key, headers=headers)
    assert tally.count() == 1 and (again.same_as(first) if replayed else code(again) == "outcome-unknown")


def test_a_retry_finds_its_own_record_although_a_verified_caller_has_taken_the_former_id(site, key):
    gateway = site(login=SESSION + ";", other=FALLBACK + FORMER)
    first = request(gateway, "/other", key, headers=ANONYMOUS)
    assert not request(gateway, "/login", key, headers=OWNER).replayed
    assert request(gateway, "/other", key, headers=ANONYMOUS).same_as(first)


@pytest.mark.parametrize("later", ["TOKEN;" + ACCOUNT + "idempotency_former_scope $http_x_api_key;", "TOKEN;" + ACCOUNT + FORMER],
                         ids=["header", "map"])
def test_the_former_scope_of_a_later_location_does_not_lead_to_a_verified_callers_replay(site, tally, key, later):
    gateway = site(run=False, app=later)
    gateway.parts["server"] = gateway.parts["server"].replace("location /app", "location @app") + f"""location /first {{
        idempotency keys; idempotency_scope shared; error_page 502 = @app; proxy_pass http://127.0.0.1:{free_port()}; }}"""
    gateway.start()
    first = request(gateway, "/first", key, headers=OWNER)
    other = request(gateway, "/first", key, headers=[*ANONYMOUS, *bearer(SIGNER.token(account=7))])
    assert first.status == 200 and code(other) == "key-reused"
    assert request(gateway, "/first", key, headers=OWNER).same_as(first) and tally.count() == 1
