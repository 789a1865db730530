"""Spellings from other programs: idem.conf takes them, refuses them with their cure, or says how it has read them."""
import os
import types

import pytest

from harness.client import request
from harness.idem import idem
from harness.ports import free_port
from harness.redis import Redis
from harness.served import Served
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only

ALICE = [("Authorization", "Bearer alice")]


@pytest.fixture
def serve(tmp_path, tally, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def start(text, *words, **more):
        (tmp_path / "idem.conf").write_text(f"upstream http://127.0.0.1:{tally.port}\n{text}\n")
        return Served(tmp_path, "--config", "idem.conf", *words, scope=None, **more)
    return start


def summary_of(gateway):
    wait_until(lambda: "without Authorization" in gateway.said())
    return gateway.said()


@pytest.mark.parametrize("line, said", [
    ("ttl 30M", "ttl 30M is read as 900 days"),
    ("route POST /a ttl=1M", "ttl 1M is read as 30 days"),
    ("set /a ttl=2M", "ttl 2M is read as 60 days"),
    ("route POST /issues.:format", '":format" is read as text'),
    ("route POST /v:version/charges", "for a parameter, write {version}"),
    ("guard /${PREFIX}", '"$" in the value of guard (idem.conf, line 2) is taken literally')])
def test_a_likely_mistake_is_noted(serve, line, said):
    with serve(line) as gateway:
        note, = (each for each in summary_of(gateway).splitlines() if "[option-ignored]" in each)
    assert said in note


@pytest.mark.parametrize("pattern, said, guarded, other", [
    ("/payments/", 'a path that ends in "/" does not cover the paths below it', "/payments", "/payments/7"),
    ("/jobs:cancel", '":" is taken literally', "/jobs:cancel", "/jobs7")])
def test_a_pattern_that_is_often_right_is_explained_once_without_a_warning(serve, key, pattern, said, guarded, other):
    with serve(f"route POST {pattern}\nroute POST /v2{pattern}\nroute POST /a/{{id}}:undo/:n ttl=30m max-response=1M") as gateway:
        assert summary_of(gateway).count(said) == 1 and "option-ignored" not in gateway.said()
        assert [request(gateway, path, key, headers=ALICE).replayed for path in (guarded, guarded, other, other)] == [False, True, False, False]


@pytest.mark.parametrize("password, written, is_noted", [
    ("${HUNTER2}", "${HUNTER2}", True), ("$HUNTER2", "$HUNTER2", True), ("$HUNTER2", "%24HUNTER2", False), ("a$HUNTER2", "a$HUNTER2", False),
    ("HUNTER2/x", "HUNTER2%2Fx", False)])
def test_a_password_is_taken_literally_and_never_shown(serve, key, password, written, is_noted):
    redis = Redis()
    try:
        redis.cli("CONFIG", "SET", "requirepass", password)
        with serve(f"store redis://:{written}@127.0.0.1:{redis.port}", own_store=False, env={"HUNTER2": "other"}) as gateway:
            wait_until(lambda: request(gateway, "/a", key, headers=ALICE).replayed)
            assert ("is taken literally" in summary_of(gateway)) == is_noted and "HUNTER2" not in gateway.said()
    finally:
        redis.stop()


@pytest.mark.parametrize("line, said", [
    ("store redis://:hunter2/x@127.0.0.1", 'write "/" as %2F'),
    ("store redis://default:12/hunter2@127.0.0.1/0", 'write "/" as %2F'),
    ("store redis://default:12?hunter2@127.0.0.1", '"?" as %3F'),
    ("store redis://127.0.0.1/x?password=a@hunter2", "invalid database"),
    ("route POST https://ann:hunter2@api.example.com/charges", "give only the path of the URL"),
    ("status :8081", "use 127.0.0.1:8081")])
def test_a_refusal_names_the_cure(serve, line, said):
    gateway = serve(line, own_store=False)
    assert gateway.process.wait(30) != 0 and said in gateway.said() and "hunter2" not in gateway.said()


def test_a_port_may_follow_a_lone_colon(serve, key):
    other = types.SimpleNamespace(port=free_port())
    with serve("", "--listen", f":{other.port}"):
        assert request(other, "/a", key, headers=ALICE).status == 200


@pytest.mark.parametrize("directory", ["home", "~"])
def test_a_tilde_is_the_home_unless_a_directory_has_that_name(serve, tmp_path, key, directory):
    (tmp_path / directory).mkdir()
    home = {"HOME": f"{tmp_path}/home"}
    with serve("store lmdb:~/keys", own_store=False, env=home) as gateway:
        assert request(gateway, "/a", key, headers=ALICE).status == 200
    assert os.path.exists(tmp_path / directory / "keys/data.mdb")
    assert key in idem("list", "--store", "lmdb:~/keys", env=home) and key in idem("list", "--config", "idem.conf", env=home)
