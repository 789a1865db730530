"""idempotency_former_scope: a retry finds what was begun before the scope changed, and nothing is claimed there."""
import contextlib
import secrets

import psycopg2
import pytest

from harness.client import Http1, request
from harness.gateway import freeze
from harness.idem import Store
from harness.load import code
from harness.ports import free_port
from harness.status import LOCATION, status, wait_for_waiters
from harness.stores import line_to, own_server, store_line
from harness.tokens import Signer, bearer, publish
from harness.transactions import RETRY, TARGET, Execution
from harness.wait import wait_until

ALICE = [("Authorization", "old-alice"), ("X-Account", "alice")]
BOB = [("Authorization", "old-bob"), ("X-Account", "bob")]
NEW = "idempotency_scope $http_x_account;"
CHANGED = NEW + "idempotency_former_scope $http_authorization;"
SIGNER = Signer("HS256")


@pytest.fixture
def change(nginx, tally):
    """/old, /new and /only-new are one API: before the change, during it, and after it."""

    def start(extra="", old="", new=CHANGED, server="", **parts):
        locations = "".join(f"location /{name} {{ idempotency keys; {scope} proxy_pass http://127.0.0.1:{tally.port}; }}"
                            for name, scope in (("old", old), ("new", new), ("only-new", NEW)))
        return nginx(f"idempotency_fingerprint same; {extra} {locations} {server} {LOCATION}", **parts)

    return start


def send(gateway, target, key, who=ALICE, **more):
    return request(gateway, target, key, headers=who, **more)


@contextlib.contextmanager
def running(gateway, tally, target, key):
    before = tally.count()
    with Http1(gateway.port) as client:
        client.send(target, key, headers=ALICE)
        wait_until(lambda: tally.count() > before, what="the execution")
        yield client


@pytest.mark.each_store("ci")
def test_a_retry_across_a_reload_is_replayed_and_new_keys_are_in_the_new_scope(guarded, tally, plain_key):
    gateway = guarded()
    first = send(gateway, "/a", plain_key)
    gateway.parts["server"] += CHANGED
    assert gateway.reload() == "reloaded"
    again = send(gateway, "/a", plain_key)
    assert again.replayed and again.same_as(first)
    assert code(send(gateway, "/a", plain_key, body=b"other")) == "key-reused"
    assert not send(gateway, "/a", plain_key, BOB).replayed
    assert send(gateway, "/a", plain_key, [("Authorization", "renewed"), ("X-Account", "bob")]).replayed and tally.count() == 2


def test_nothing_is_claimed_in_the_former_scope_and_nothing_is_copied(change, tally, plain_key):
    gateway = change()
    with running(gateway, tally, "/new?gate=g", plain_key) as client:
        old = send(gateway, "/old", plain_key)  # what a rolling change in one step cannot prevent
        tally.open("g")
        new = client.read()
    assert old.status == 200 and not old.replayed
    assert send(gateway, "/new", plain_key).same_as(new) and send(gateway, "/old", plain_key).same_as(old)
    send(gateway, "/old", "second")
    assert send(gateway, "/new", "second").replayed and not send(gateway, "/only-new", "second").replayed


def test_in_two_steps_old_and_new_gateways_find_each_others_keys(change, tally, key):
    gateway = change("idempotency_wait 0;", old="idempotency_former_scope $http_x_account;")
    for first, second in (("old", "new"), ("new", "old")):
        with running(gateway, tally, f"/{first}?gate={first}", first) as client:
            assert code(send(gateway, f"/{second}", first)) == "in-progress"
            tally.open(first)
            assert client.read().same_as(send(gateway, f"/{second}", first))
    assert tally.count() == 2


@pytest.mark.parametrize("first,second", [("/old", "/new"), ("/new", "/old")])
@pytest.mark.parametrize("script,body", [("status=400", b"wrong"), ("rst=1", b"{}")], ids=["refusal", "doubt"])
def test_in_two_steps_a_key_that_the_other_gateway_took_over_is_not_taken_over_again(change, tally, key, first, second, script, body):
    gateway = change("idempotency_in_doubt retry; idempotency_wait 0;", old="idempotency_former_scope $http_x_account;")
    send(gateway, f"{first}?{script}", key, body=body)
    with running(gateway, tally, f"{second}?gate=g", key) as client:
        assert code(send(gateway, first, key)) == "in-progress"
        tally.open("g")
        done = client.read()
    assert send(gateway, first, key).same_as(done) and send(gateway, second, key).same_as(done) and tally.count() == 2


def test_in_two_steps_the_attempts_of_both_gateways_are_counted_together(change, tally, key):
    gateway = change("idempotency_in_doubt retry;", old="idempotency_former_scope $http_x_account;")
    for target in ("/old", "/new") * 2:
        send(gateway, f"{target}?rst=1", key)
    assert [each.header("Idempotency-Attempt") for each in tally.requests] == [["1"], ["2"], ["3"], ["4"]]


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("script,executions", [("", 1), ("&status=429", 2)], ids=["done", "released"])
def test_duplicates_wait_for_an_execution_in_the_former_scope(change, tally, plain_key, script, executions):
    gateway = change()
    with running(gateway, tally, f"/old?gate=g{script}", plain_key) as first, Http1(gateway.port) as a, Http1(gateway.port) as b:
        for client in (a, b):
            client.send("/new", plain_key, headers=ALICE)
        wait_for_waiters(gateway, 2)
        assert code(send(gateway, "/new", plain_key, body=b"other")) == "key-reused"
        tally.open("g")
        first.read()
        one, two = a.read(), b.read()
    assert one.status == 200 and one.same_as(two) and tally.count() == executions
    assert send(gateway, "/only-new", plain_key).replayed == (executions == 2)


def test_a_duplicate_that_leaves_while_it_waits_changes_nothing(change, tally, key):
    gateway = change()
    with running(gateway, tally, "/old?gate=g", key) as first:
        with Http1(gateway.port) as duplicate:
            duplicate.send("/new", key, headers=ALICE)
            wait_for_waiters(gateway, 1)
        wait_for_waiters(gateway, 0)
        tally.open("g")
        assert first.read().same_as(send(gateway, "/new", key)) and tally.count() == 1


@pytest.mark.durable_only
def test_a_former_doubt_is_refused_under_the_id_that_resolves_it(change, tally, key):
    gateway = change()
    assert code(send(gateway, "/old?rst=1", key)) == "outcome-unknown"
    assert code(send(gateway, "/new", key)) == "outcome-unknown"
    (doubt,) = Store(gateway).list()
    assert f'answered "outcome-unknown" for key {doubt["id"]}' in gateway.log() and tally.count() == 1


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("policy,attempts", [("retry", [["2"]]), ("ask=/asked?status=404&h=Idempotency-Outcome:not-executed", [["2"]]), ("ask=/asked", [])])
def test_a_former_doubt_ends_in_the_new_scope(change, tally, key, policy, attempts):
    gateway = change(new=f"{CHANGED} idempotency_in_doubt {policy};",
                     server=f"location /asked {{ proxy_pass http://127.0.0.1:{tally.port}; }}")
    assert code(send(gateway, "/old?rst=1", key)) == "outcome-unknown"
    first = send(gateway, "/new", key)
    assert first.status == 200
    assert send(gateway, "/new", key).same_as(first) and send(gateway, "/only-new", key).same_as(first)
    assert [each.header("Idempotency-Attempt") for each in tally.seen("/new")] == attempts and tally.count("/asked") <= 1
    assert code(send(gateway, "/old", key)) == "outcome-unknown"


def test_a_former_doubt_that_another_ends_during_the_question_is_not_executed(change, tally, key):
    gateway = change(old="idempotency_in_doubt retry;", new=CHANGED + "idempotency_in_doubt ask=/asked?status=404&h=Idempotency-Outcome:not-executed&gate=g;",
                     server=f"location /asked {{ proxy_pass http://127.0.0.1:{tally.port}; }}")
    send(gateway, "/old?rst=1", key)
    with running(gateway, tally, "/new", key) as asking:
        second = send(gateway, "/old", key)
        tally.open("g")
        assert asking.read().same_as(second) and tally.count("/new") == 0


@pytest.mark.each_store("ci")
def test_the_key_of_a_dead_worker_is_executed_again_only_by_policy(change, tally, key):
    gateway = change("idempotency_lease 300ms;", workers=1, server=f"""location /again {{ idempotency keys; {CHANGED}
                     idempotency_in_doubt retry; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    with running(gateway, tally, "/old?gate=g", key):
        gateway.kill_worker(gateway.workers()[0])
    assert code(send(gateway, "/new", key)) == "outcome-unknown"
    second = send(gateway, "/again", key)
    assert tally.seen("/again")[0].header("Idempotency-Attempt") == ["2"] and send(gateway, "/new", key).same_as(second)
    assert code(send(gateway, "/old", key)) == "outcome-unknown"


@pytest.mark.postgres_only
def test_a_stalled_transaction_cannot_commit_beside_its_successor(guarded, tally, key):
    with contextlib.ExitStack() as stack:
        old = guarded(RETRY + "idempotency_lease 300ms;", workers=1)
        run = Execution(old, tally, key, stack)
        new = guarded(RETRY + "idempotency_scope shared; idempotency_former_scope '';", http=store_line(directory=old.dir))
        (worker,) = old.workers()
        freeze(worker)
        stack.callback(old.kill_worker, worker)
        tally.open("g")
        assert request(new, TARGET, key).status == 200 and tally.count() == 2
        run.begin_work()
        with pytest.raises(psycopg2.Error):
            run.finish()


def test_a_former_refusal_is_replayed_until_it_is_corrected(change, tally, key):
    gateway = change()
    refusal = send(gateway, "/old?status=400", key, body=b"wrong")
    assert send(gateway, "/new", key, body=b"wrong").same_as(refusal)
    right = send(gateway, "/new", key, body=b"right")
    assert right.status == 200 and send(gateway, "/new", key, body=b"right").same_as(right)
    assert code(send(gateway, "/new", key, body=b"wrong")) == "key-reused" and tally.count() == 2


def test_a_former_response_that_was_not_kept_is_not_executed_again(change, tally, key):
    gateway = change(old="idempotency_max_response 1k;")
    send(gateway, "/old?len=5000", key)
    assert code(send(gateway, "/new", key)) == "response-not-kept" and tally.count() == 1


def test_an_expired_former_record_is_no_record(change, tally, key):
    gateway = change(old="idempotency_ttl 1s;")
    send(gateway, "/old", key)
    wait_until(lambda: not send(gateway, "/new", key).replayed, what="the record to expire")
    assert send(gateway, "/only-new", key).replayed and tally.count() == 2


@pytest.mark.parametrize("former,found", [
    ("$http_authorization", True), ("''", True), ("$http_authorization required", False), ("off", False)])
def test_an_empty_former_scope_counts_unless_it_was_required(change, plain_key, former, found):
    gateway = change(old="idempotency_anonymous share;", new=f"{NEW} idempotency_former_scope {former};")
    send(gateway, "/old", plain_key, [])
    assert send(gateway, "/new", plain_key, [("X-Account", "alice")]).replayed == found


def test_a_former_scope_that_equals_the_new_one_changes_nothing(change, tally, key):
    gateway = change(new=NEW + "idempotency_former_scope $http_x_account; idempotency_in_doubt retry;")
    send(gateway, "/new?rst=1", key)
    assert send(gateway, "/new", key).same_as(send(gateway, "/new", key)) and tally.count() == 2


def test_observe_tells_what_the_former_scope_would_have_replayed(change, tally, plain_key):
    gateway = change(server=f"location /watch {{ idempotency keys observe; {CHANGED} proxy_pass http://127.0.0.1:{tally.port}; }}")
    send(gateway, "/old", plain_key)
    assert not send(gateway, "/watch", plain_key).replayed
    assert any("/watch 200 replayed" in line for line in gateway.results(2))
    assert not send(gateway, "/only-new", plain_key).replayed


def test_an_encrypted_former_record_is_replayed(change, key, tmp_path):
    keys = tmp_path / "records.keys"
    keys.touch(0o600)
    keys.write_text(secrets.token_hex(32))
    gateway = change(http=f"{store_line()[:-1]} key_file={keys};")
    first, again = send(gateway, "/old?len=300", key), send(gateway, "/new", key)
    assert again.replayed and again.same_as(first)


@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_when_the_store_fails_a_key_that_runs_in_the_former_scope_does_not_pass(change, tally, key):
    server = own_server()
    try:
        gateway = change("idempotency_store_error pass;", http=line_to(server))
        with running(gateway, tally, "/old?gate=g", key), Http1(gateway.port) as duplicate:
            duplicate.send("/new", key, headers=ALICE)
            wait_for_waiters(gateway, 1)
            server.stop()
            assert code(duplicate.read()) == "store-unavailable" and tally.count() == 1
        assert send(gateway, "/new", "unseen").status == 200
    finally:
        server.stop()


@pytest.mark.parametrize("later", ["", "idempotency_scope $http_x_user;"], ids=["inherited", "its-own"])
def test_a_routed_execution_is_replayed_to_its_caller_alone(nginx, tally, key, later):
    gateway = nginx(f"""idempotency keys; location / {{ error_page 502 = @app; proxy_pass http://127.0.0.1:{free_port()}; }}
                        location @app {{ allow all; {later} proxy_pass http://127.0.0.1:{tally.port}; }}""")
    first = send(gateway, "/a", key, [*ALICE, ("X-User", "a")])
    gateway.parts["server"] = CHANGED + gateway.parts["server"].replace(
        "idempotency_scope $http_x_user;", "idempotency_scope 'user $http_x_user'; idempotency_former_scope $http_x_user;")
    assert gateway.reload() == "reloaded"
    again = send(gateway, "/a", key, [*ALICE, ("X-User", "a")])
    assert again.replayed and again.same_as(first)
    assert code(send(gateway, "/a", key, [*ALICE, ("X-User", "b")])) == ("key-reused" if later else None) and tally.count() == 1


def test_an_inner_guard_does_not_wait_for_an_outer_one_in_the_former_scope(nginx, tally, key):
    port = free_port()
    gateway = nginx(f"location / {{ proxy_pass http://127.0.0.1:{port}; }}", http=f"""{store_line()} idempotency keys; idempotency_wait 0;
        server {{ listen 127.0.0.1:{port}; location / {{ {CHANGED} proxy_pass http://127.0.0.1:{tally.port}; }} }}""")
    first = send(gateway, "/a", key)
    assert first.status == 200 and send(gateway, "/a", key).same_as(first) and tally.count() == 1


def test_the_cures_of_the_warnings_lose_no_retry(guarded, tally, plain_key, tmp_path):
    gateway = guarded("", LOCATION)
    token = bearer(SIGNER.token(org_id="a"))
    send(gateway, "/a", plain_key, token)
    assert "idempotency_former_scope" in status(gateway)["scope_warnings"][0]["cure"]
    base = gateway.parts["server"] + f"idempotency_token {publish(tmp_path / 'jwks.json', SIGNER.jwk)};"
    gateway.parts["server"] = base + "idempotency_former_scope $http_authorization;"
    assert gateway.reload() == "reloaded"
    assert send(gateway, "/a", plain_key, token).replayed and not send(gateway, "/a", "second", token).replayed
    gateway.parts["server"] = base + """idempotency_token_claim $org /org_id; idempotency_scope "$org $idempotency_caller";
                                        idempotency_former_scope $idempotency_caller;"""
    assert gateway.reload() == "reloaded"
    assert send(gateway, "/a", "second", bearer(SIGNER.token(org_id="a"))).replayed and tally.count() == 2
    assert status(gateway)["scope_warnings"] == []


def test_idem_serve_takes_both_scopes(serve, tally, key, tmp_path):
    served = serve("--token", str(publish(tmp_path / "jwks.json", SIGNER.jwk)), "--set", "fallback_scope=$http_x_api_key",
                   "--set", "former_scope=$http_authorization required", scope=None).ready()
    assert [send(served, "/a", key, [("X-Api-Key", "one")]).replayed for _ in range(2)] == [False, True]
    assert code(send(served, "/a", key, [])) == "token-invalid"
