"""An issuer's keys change: a withdrawn key gets 401 and a new one 503, and operators see which keys are loaded."""
import json
import os
import time

import pytest

from harness.gateway import NGINX
from harness.idem import idem
from harness.status import LOCATION, get, metric, status, store
from harness.stores import store_line
from harness.tokens import Signer, pay, publish, refusal
from harness.wait import wait_until

OLD, CURRENT, NEW = Signer(kid="old"), Signer(kid="current"), Signer(kid="new")


@pytest.fixture
def keys(tmp_path):
    return publish(tmp_path / "jwks.json", OLD.jwk, CURRENT.jwk)


@pytest.fixture
def gateway(guarded, keys):
    return guarded(f"idempotency_token {keys};", LOCATION, workers=1)


def ago(seconds):
    return int(time.time()) - seconds


def written(path, seconds_ago):
    os.utime(path, (ago(seconds_ago),) * 2)


def loaded(gateway):
    (file,) = status(gateway)["token_keys"]
    return [each["kid"] for each in file["keys"]]


def rotate(gateway, keys, *signers):
    publish(keys, *(signer.jwk for signer in signers))
    wait_until(lambda: loaded(gateway) == [signer.kid for signer in signers], what="the new keys")


def respawn(gateway):
    (worker,) = gateway.workers()
    gateway.kill_worker(worker)
    wait_until(lambda: set(gateway.workers()) - {worker}, what="a new worker")


def test_a_withdrawn_key_gets_401_and_a_new_one_503_after_a_respawn_and_a_reload(gateway, tally, keys, key):
    token = OLD.token()
    assert pay(gateway, key, token).status == 200
    rotate(gateway, keys, CURRENT)
    for event in (lambda: None, lambda: respawn(gateway), gateway.reload):
        event()
        assert "withdrawn" in refusal(pay(gateway, key, token)) and "withdrawn" in refusal(pay(gateway, key, OLD.token(iat=ago(0))))
        assert pay(gateway, key, NEW.token(iat=ago(0))).status == 503
    assert tally.count() == 1
    rotate(gateway, keys, OLD)
    assert pay(gateway, "again", token).status == 200


def test_after_a_restart_a_key_is_withdrawn_if_the_file_is_newer_than_the_token(gateway, keys, key):
    gateway.stop()
    written(publish(keys, CURRENT.jwk), 100)
    gateway.start()
    for claims in ({"iat": ago(110)}, {"nbf": ago(110)}):
        assert "withdrawn" in refusal(pay(gateway, key, OLD.token(**claims)))
    assert [pay(gateway, key, NEW.token(**claims)).status for claims in ({"iat": ago(90)}, {"iat": 1e30}, {})] == [503] * 3


def test_a_token_without_a_date_gets_401_once_a_later_download_lacks_its_key(gateway, keys, key):
    token = NEW.token()
    assert pay(gateway, key, token).status == 503
    wait_until(lambda: keys.touch() or pay(gateway, key, token).status == 401, what="a later download")
    assert pay(gateway, key, NEW.token()).status == 503


def test_neither_a_broken_file_nor_one_from_the_future_withdraws_a_new_key(gateway, keys, key):
    token = NEW.token(iat=ago(50))
    written(keys, 100)
    assert pay(gateway, key, token).status == 503
    written(keys, -3600)
    assert pay(gateway, key, token).status == 503
    keys.write_text("")
    assert pay(gateway, key, token).status == 503


@pytest.mark.parametrize("spoil", [lambda path: path.unlink(), lambda path: path.write_text("<html>")], ids=["gone", "broken"])
def test_a_respawned_worker_has_the_last_good_keys_while_the_file_is_unusable(gateway, keys, spoil):
    rotate(gateway, keys, CURRENT, NEW)
    spoil(keys)
    gateway.allowed_alerts.append("cannot be used")
    assert gateway.reload() == "refused"
    for key in "ab":
        respawn(gateway)
        assert "withdrawn" in refusal(pay(gateway, key, OLD.token()))
        assert pay(gateway, key, NEW.token()).status == 200


def test_directives_that_share_a_file_all_forget_the_tokens_of_a_withdrawn_key(guarded, tally, keys, key):
    other = f"location /b {{ idempotency keys; idempotency_token {keys} audience=payments; proxy_pass http://127.0.0.1:{tally.port}; }}"
    gateway, token = guarded(f"idempotency_token {keys};", LOCATION + other, workers=1), OLD.token()
    assert [pay(gateway, key + path, token, path).status for path in ("/a", "/b")] == [200, 200]
    rotate(gateway, keys, CURRENT)
    assert [pay(gateway, key + path, token, path).status for path in ("/a", "/b")] == [401, 401]


# What operators see

def doctors(gateway, code):
    return [idem("doctor", gateway.path("nginx.conf"), "--nginx", NGINX, code=code),
            idem("doctor", f"http://127.0.0.1:{gateway.port}/idem/", code=code)]


def trouble(gateway, keys, cause="key_missing"):
    return metric(gateway, "idempotency_token_keys_trouble", file=str(keys), cause=cause)


def test_doctor_and_the_metric_notice_a_missing_key_until_it_comes(gateway, keys, key):
    assert all("no trouble with the token keys" in said for said in doctors(gateway, 0)) and trouble(gateway, keys) == 0
    for _ in range(5):
        assert pay(gateway, key, NEW.token()).status == 503 and pay(gateway, key, CURRENT.token()).status == 200
    for event in (lambda: None, gateway.reload):
        event()
        assert trouble(gateway, keys) == 1
        for said in doctors(gateway, 1):
            (line,) = [line for line in said.splitlines() if line.startswith("problem")]
            assert str(keys) in line and "token-key-unknown" in line and "fetch" in line
    rotate(gateway, keys, NEW)
    assert trouble(gateway, keys) == 0 and doctors(gateway, 0)


def test_rare_forged_tokens_and_old_withdrawn_ones_raise_no_alarm(gateway, keys, key):
    rotate(gateway, keys, CURRENT)
    valid = CURRENT.token()
    for _ in range(4):
        assert pay(gateway, key, NEW.token()).status == 503 and pay(gateway, key, OLD.token(iat=ago(60))).status == 401
        assert trouble(gateway, keys) == 0
        for _ in range(20):
            pay(gateway, key, valid)


@pytest.mark.parametrize("jwks,line", [([], "is no longer in"), ([{**OLD.jwk, "use": "sign"}], "was skipped in")], ids=["removed", "skipped"])
def test_a_401_that_no_new_token_can_mend_raises_the_alarm(gateway, keys, key, jwks, line):
    publish(keys, NEW.jwk, *jwks)
    wait_until(lambda: "new" in loaded(gateway), what="the wrong keys")
    assert [pay(gateway, key, OLD.token(iat=ago(-5))).status for _ in range(3)] == [401] * 3
    assert trouble(gateway, keys) == 1 and f'the key "old", which {line}' in gateway.log()


@pytest.mark.parametrize("text,line", [(CURRENT.pem(), "verifies the signature of a token"), (json.dumps({**CURRENT.jwk, "kid": "new"}), "verifies the signature of a token"),
                                       (json.dumps(CURRENT.jwk), 'the key "new", which is not in')], ids=["pem", "same-kid", "stale-copy"])
def test_a_missing_key_raises_the_alarm_also_where_it_gets_401(guarded, keys, key, text, line):
    keys.write_text(text)
    gateway = guarded(f"idempotency_token {keys};", LOCATION, workers=1)
    assert [pay(gateway, key, NEW.token(iat=ago(30))).status for _ in range(5)] == [401] * 5
    assert trouble(gateway, keys) == 1 and doctors(gateway, 1)
    assert len([each for each in gateway.log().splitlines() if "[error]" in each and line in each]) == 1


def test_doctor_and_the_metric_notice_an_unusable_file(gateway, keys):
    keys.write_text("")
    wait_until(lambda: trouble(gateway, keys, "file_unusable") == 1, what="the alarm")
    assert "the old keys stay in force, because it is empty" in idem("doctor", f"http://127.0.0.1:{gateway.port}/idem/", code=1)
    rotate(gateway, keys, NEW)
    assert trouble(gateway, keys, "file_unusable") == 0


@pytest.mark.parametrize("option,encrypts", [("", True), ("decrypt-only", False)])
def test_the_status_names_the_loaded_keys_without_their_material(guarded, keys, tmp_path, key, option, encrypts):
    secret, odd, secrets = Signer("HS256", None), Signer("Ed25519", '<"\n\u00e9'), [os.urandom(32).hex() for _ in "ab"]
    publish(keys, CURRENT.jwk, secret.jwk, odd.jwk, {**OLD.jwk, "use": "enc"})
    (tmp_path / "key").write_text("\n".join([*secrets, option]))
    gateway = guarded(f"idempotency_token {keys};", LOCATION, http=f"{store_line()[:-1]} key_file={tmp_path / 'key'};")
    (file,) = status(gateway)["token_keys"]
    assert (file["file"], file["written"]) == (str(keys), int(keys.stat().st_mtime) * 1000)
    assert [(each["kid"], each["type"], each["skipped"]) for each in file["keys"]] == [
        ("current", "EC P-256", None), (None, "secret", None), ("%3C%22%0A%C3%A9", "Ed25519", None), ("old", None, "is for encryption")]
    first, second = store(gateway)["encryption_keys"]
    assert (first["encrypts"], second["encrypts"]) == (encrypts, False) and first["name"] != second["name"]
    said = doctors(gateway, 0)
    assert not encrypts or first["name"] in said[0]
    shown = "".join([*said, gateway.log(), json.dumps(status(gateway)), get(gateway, "/idem/metrics").body.decode()])
    assert not any(material[:12] in shown for material in (*secrets, secret.jwk["k"], CURRENT.jwk["x"]))
