"""With the Node package and idem-transaction, a handler's work is committed exactly once, wherever its process dies."""
import json
import signal
import uuid

import pytest

from harness.node import NodeService
from harness.outcomes import describe
from harness.wait import wait_until

pytestmark = pytest.mark.release


@pytest.fixture
def key():
    return str(uuid.uuid4())


@pytest.fixture
def open_shop(tmp_path, database):
    shops = []

    def start(lease="60s"):
        shops.append(NodeService(tmp_path, "express5", database.uri("idem") + "&timeout=10s", "shop.js", options={"lease": lease},
                                 database=f"postgres://service@{database.host}:{database.port}/postgres"))
        return shops[-1].start()

    database.column("DELETE FROM charges")
    yield start
    for shop in shops:
        shop.stop()


def assert_charged_once(shop, database, key, path="/a"):
    answer, retry = shop.post(path, key), shop.post(path, key)
    database.wait_for_service()
    assert (answer.status, describe(retry), retry.body) == (201, "201 replayed", answer.body)
    assert database.charges() == [int(json.loads(answer.body)["id"])]
    return answer


@pytest.mark.parametrize("point", ["arrived", "claimed", "begun", "worked", "committed", "settled"])
def test_a_crash_in_the_process(open_shop, database, key, point):
    shop = open_shop("500ms")
    with shop.send("/a", key, headers=[("X-Crash", point)]):
        assert shop.process.wait(60) == -signal.SIGKILL
    assert assert_charged_once(shop.start(), database, key).replayed == (point in ("committed", "settled"))


@pytest.mark.parametrize("point", ["work", "finish", "commit"])
def test_a_crash_during_a_statement(open_shop, database, key, point):
    shop = open_shop("500ms")
    database.column("SELECT pg_advisory_lock(hashtext(%s))", point)
    with shop.send("/charges", key):
        wait_until(lambda: database.column("SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"), 60)
        shop.stop()
    database.column("SELECT pg_advisory_unlock_all()")
    assert_charged_once(shop.start(), database, key, "/charges")


def test_a_frozen_process_cannot_commit_after_a_takeover(open_shop, database, key):
    frozen, other = open_shop("500ms"), open_shop()
    database.column("SELECT pg_advisory_lock(hashtext('work'))")
    with frozen.send("/a", key) as client:
        wait_until(lambda: database.column("SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"), 60)
        frozen.process.send_signal(signal.SIGSTOP)
        database.column("SELECT pg_advisory_unlock_all()")
        assert describe(other.post("/a", key)) == "201"
        frozen.process.send_signal(signal.SIGCONT)
        assert client.read().status == 500
    assert_charged_once(frozen, database, key)


@pytest.mark.parametrize("point, answer", [("worked", "500"), ("committed", "201")])
def test_after_an_error_the_client_gets_what_was_committed(open_shop, database, key, point, answer):
    shop = open_shop()
    assert describe(shop.post("/a", key, headers=[("X-Throw", point)])) == answer
    assert_charged_once(shop, database, key)


def test_a_handler_that_ignores_its_claim_is_reported(open_shop, key):
    shop = open_shop()
    assert shop.post("/forgets", key).status == 200
    wait_until(lambda: "[not-finished]" in shop.said())


def test_finish_records_a_rejection_and_that_is_reported(open_shop, key):
    shop = open_shop()
    assert [describe(shop.post("/by-hand", key)) for _ in range(2)] == ["429", "429 replayed"]
    wait_until(lambda: "[rejection-committed]" in shop.said())
