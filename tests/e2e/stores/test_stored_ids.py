"""The ids and pins that only the module makes, as version 0.5.0 wrote them. unit/test_stored.c has those of all hosts.

Never change these values. After an upgrade, a retry would miss its cell and be executed again.
"""
import re

import pytest

from harness.client import request
from harness.redis import redis
from harness.served import Served
from harness.stores import prefix
from harness.tokens import Signer, bearer, publish

pytestmark = pytest.mark.redis_only

HEADERS = [("Authorization", "alice"), ("Host", "shop.example")]
RANDOM_KEY = "6ac50b84-b7cf-4c53-ac49-cac9a01a84ed"
# The first half of an id.
ALICE, PIN = "5a6ea82770e648cde42318a8db3f8432", b"idem pin, no key".hex()
ALICE_K1 = ALICE + "5ea006347bbe4415e4c774c956bfb4ba"


def read_cells(gateway):
    """Returns the fingerprint of each cell, by its id."""
    return {name.replace(":", "")[-64:]: value.split()[3].decode() for name, value, _ in redis().cells(prefix(gateway.dir)) if value.startswith(b"idem/1 ")}


@pytest.mark.parametrize("directives, key, expected", [
    pytest.param("idempotency_key body=/account $http_idempotency_key;", '"k1"', ALICE + "6d82f082d2d40cbf2678022d68028f28", id="parts"),
    pytest.param("idempotency_namespace $host;", "k1", ALICE + "3e09be57b67cea8c5ac50dea930b7e97", id="namespace"),
    pytest.param("idempotency_namespace $host body;", "k1", ALICE + "98a35f7b305bb5fac61e77247c989209", id="namespace with the body"),
    pytest.param("idempotency_namespace $host body; idempotency_required off;", "no key", ALICE + "3fd36b5ce4a288e3fef67a9d7a760781", id="malformed id of an event"),
    pytest.param("idempotency_scope $http_authorization unverified;", "k1", "2ee65c37400d37907fa4f29876383148d2d25c934b80862c2e28fabb740579c1", id="unverified"),
])
def test_a_key_keeps_its_id(guarded, directives, key, expected):
    gateway = guarded(directives)
    assert request(gateway, "/pay", key, body=b'{"account": "a b"}', headers=HEADERS).status == 200
    assert expected in read_cells(gateway)


def test_a_rejected_caller_keeps_its_id(guarded, tally):
    gateway = guarded("deny all; error_page 403 = @rejected;",
                      f"location @rejected {{ idempotency keys; proxy_pass http://127.0.0.1:{tally.port}; }}")
    assert request(gateway, "/pay", "k1", headers=HEADERS).status == 200
    assert "3f2607363e623da3e5125f61f4a265c2add080d59ff54f93bb5d04f88702e7f7" in read_cells(gateway)


def test_the_caller_of_a_token_keeps_its_id(guarded, tmp_path):
    signer = Signer("HS256")
    gateway = guarded(f"idempotency_token {publish(tmp_path / 'jwks.json', signer.jwk)};")
    assert request(gateway, "/pay", "k1", headers=bearer(signer.token(iss="https://login.example/%#", sub="alice"))).status == 200
    assert "b3a70b92224dc18ddc934c0a015a7e1275b27ceb555747f910a8b2a2c792e200" in read_cells(gateway)


def test_the_caller_of_whoami_keeps_its_id(guarded):
    gateway = guarded('idempotency_whoami /me?text=[17,42] /1;')
    assert request(gateway, "/pay", "k1", headers=HEADERS).status == 200
    assert "e570281bf985de82236d72eb30e1cda040da872751f8d7def27490cedb795486" in read_cells(gateway)


def test_a_record_under_the_second_id_of_a_lenient_method_is_found(guarded, tally):
    """Nothing writes that id, so the test moves a record there."""
    gateway = guarded("idempotency_methods POST lenient PUT;")

    def send(method, body=b"{}"):
        return request(gateway, "/cart?id=7", "k1", method=method, body=body, headers=HEADERS)

    put, folder = send("PUT"), f"{prefix(gateway.dir)}{ALICE}:"
    redis().cli("RENAME", folder + ALICE_K1[32:], folder + "46b2f7c26c4fcde8fe4d767087a0fa86")
    post = send("POST")
    assert send("PUT").same_as(put) and send("POST").same_as(post) and send("PUT", b"[]").status == 422
    assert tally.count() == 2


def test_a_request_within_another_gateways_execution_keeps_its_id(guarded):
    """The token and the id follow from the owner in the outer lock's tag, which is otherwise random."""
    gateway = guarded()
    lock = f"idem/1 {bytes(range(16)).hex()} locked {'0' * 64} attempt={1:010} lease={600_000:015} retain={900_000:015}\n"
    redis().cli("SET", f"{prefix(gateway.dir)}{ALICE}:{ALICE_K1[32:]}", lock, "PX", "900000")
    assert request(gateway, "/pay", "k1", headers=[*HEADERS, ("Idempotency-Execution", "16e08cf9b02f813a616ba5e5c3790858")]).status == 200
    assert ALICE + "a42012983c7b1c804067b660bd31ea6f" in read_cells(gateway)


@pytest.mark.parametrize("key, pin, content", [
    pytest.param(RANDOM_KEY, "548be37794e187dcf5d7e365060859ae", ALICE + "f075499e223707821efa915b21310885", id="caller"),
    pytest.param("k1", "c4494223ee7c78ea213aa4e6d8d9caed", "3e5760f97c2d7974f2fcd1dcf182c6959d897c29e438abf4548d9a04fd93b437", id="host"),
    # This pin only serves a warning. Version 0.5.0 writes and reads its first 20 bytes.
    pytest.param("k1", "0f564863ca31e84df0a9b79c35ce17b2", "010000004547d49f55b7878417c0232609248ee200000000958c881000000000", id="route"),
])
def test_a_pin_in_a_namespace_stays_the_same(guarded, key, pin, content):
    gateway = guarded("idempotency_namespace shop;")
    assert request(gateway, "/pay", key, body=b"{}", headers=HEADERS).status == 200
    assert read_cells(gateway)[PIN + pin] == content


def test_a_guests_key_keeps_its_id_under_double_submit(guarded):
    """The contract's other cells serve only during the window."""
    gateway = guarded("idempotency_contract double-submit;")
    assert request(gateway, "/pay", "k1", body=b"{}", headers=[("Cookie", "sid=one; _ga=1; a=1"), HEADERS[1]]).status == 200
    assert "a55550ce768197b5b7af3f3f3756b426cf8817e2826f1edb1d4596563e1f1ecd" in read_cells(gateway)


def test_each_caller_of_idem_conf_keeps_its_scope(tmp_path, tally):
    scopes = {
        "header Authorization": ALICE,
        "header Authorization tenant=host": "a71a82a995f6f411b2bb5644f567406b",
        "header Authorization tenant=X-Tenant": "2450c34bfa326bd6d537af2531f535c6",
        "cookie sid": ALICE,
        "cookie app.sid": "2ee65c37400d37907fa4f29876383148",
        "shared": "40d0ec6965e63dbcb6c3d1a7b08ccbb5",
        "shared tenant=host": "6c00f0e86b852688454ec6b3fca61b40",
    }
    routes = [f'--route=POST /{number} caller="{caller}"' for number, caller in enumerate(scopes)]
    headers = [*HEADERS, ("X-Tenant", "acme"), ("Cookie", "sid=alice; app.sid=alice")]
    with Served(tmp_path, f"--upstream=http://127.0.0.1:{tally.port}", *routes, scope=None) as gateway:
        for number in range(len(scopes)):
            assert request(gateway, f"/{number}", f"k{number}", headers=headers).status == 200
        found = re.findall(r'id=(\w{32}).*"k(\d)', "\n".join(gateway.logged(len(scopes))))
    assert {int(number): scope for scope, number in found} == dict(enumerate(scopes.values()))
