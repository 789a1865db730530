"""Without a scope, "idem resolve" and "idem forget" find what "idem get" finds, but never guess whose key it is."""
import re
import shlex
import uuid

import pytest

from harness.client import request
from harness.idem import Store, at_a_terminal, idem
from harness.stores import PATIENT, line_to, own_server

pytestmark = pytest.mark.durable_only
CHANGES = pytest.mark.parametrize("words", [("resolve", "--retry"), ("forget",)], ids=["resolve", "forget"])


@pytest.fixture
def gateway(guarded):
    return guarded('idempotency_label "$idempotency_client_key $uri";')


def lose(gateway, key, caller):
    request(gateway, f"/{caller}?drop=1", key, headers=[("Authorization", f"Bearer {caller}")])


def offers():
    """The commands that the last one has printed, by the path in the label."""
    return {path: shlex.split(command) for path, command in re.findall(r"^  in_doubt: \S+ (\S+)\n    idem (.*)$", idem.said, re.M)}


def labels(store):
    return sorted(key["label"] for key in store.list())


@CHANGES
def test_a_random_key_needs_no_scope(gateway, words):
    store, key = Store(gateway), str(uuid.uuid4())
    lose(gateway, key, "alice")
    assert store.get(key)["state"] == "in_doubt"
    store(*words, "--yes", key, "--scope", "Bearer bob", code=1)
    store(*words, "--yes", key, "--namespace", "other", code=1)
    store(*words, "--yes", key)
    assert labels(store) == []


@CHANGES
def test_a_person_confirms_a_key_that_any_caller_could_have(gateway, words):
    store = Store(gateway)
    lose(gateway, "order-1", "alice")
    for typed, code, left in ("n\n", 1, ["order-1 /alice"]), ("y\n", 0, []):
        ended, seen = at_a_terminal(*words, "--store", store.uri, "order-1", typed=typed)
        assert (ended, labels(store)) == (code, left) and "found by its label" in seen and "order-1 /alice" in seen


@CHANGES
@pytest.mark.parametrize("name", [["order-1"], ["--", "order-1"], ["--part", "shop", "--part=order-1"]], ids=" ".join)
def test_a_script_gets_the_command_for_such_a_key(gateway, words, name):
    store = Store(gateway)
    lose(gateway, "order-1", "alice")
    store(*words, "--yes", *name, code=1)
    command = offers()["/alice"]
    assert labels(store) == ["order-1 /alice"]
    idem(*command)
    assert labels(store) == []


@CHANGES
def test_the_keys_of_two_callers_are_listed_each_with_its_command(gateway, words):
    store = Store(gateway)
    for key, caller in ("order-1", "alice"), ("order-1", "bob"), ("order-10", "carol"):
        lose(gateway, key, caller)
    assert at_a_terminal(*words, "--store", store.uri, "order-1", typed="y\n")[0] == 1
    store("get", "order-1", code=1)
    assert "/bob" in idem(*offers()["/bob"])
    store(*words, "--yes", "order-1", code=1)
    assert set(offers()) == {"/alice", "/bob"}
    idem(*offers()["/bob"])
    assert labels(store) == ["order-1 /alice", "order-10 /carol"]


def test_the_key_of_the_empty_scope_comes_first(gateway):
    store = Store(gateway)
    lose(gateway, "order-1", "alice")
    request(gateway, "/guest?drop=1", "order-1")
    store("resolve", "--retry", "--yes", "order-1")
    assert labels(store) == ["order-1 /alice"]


def test_a_long_list_is_cut(gateway):
    for number in range(11):
        lose(gateway, "order-1", f"user-{number}")
    Store(gateway)("forget", "--yes", "order-1", code=1)
    assert len(offers()) == 10 and "there are more" in idem.said


@pytest.mark.redis_only
@pytest.mark.parametrize("password", ["swordfish", "sword'fish"])
def test_a_printed_command_has_no_password(guarded, password):
    server = own_server()
    try:
        lose(guarded("idempotency_label $idempotency_client_key;", http=line_to(server, timeout=PATIENT)), "order-1", "alice")
        server.cli("CONFIG", "SET", "requirepass", password)
        uri = f"redis://:{password}@{server.host}:{server.port}"
        for store in ["--store", uri], [f"--store={uri}"]:
            idem("forget", *store, "--yes", "order-1", code=1)
            assert "***" in idem.said and " --id " in idem.said and not re.search("sword|fish", idem.said)
    finally:
        server.stop()
