"""Two requests without a key both run if they differ in a field that matters."""
import functools
import gzip
import uuid

import pytest

from harness.clicks import ALICE, BOB, RAN, REPLAYED, send
from harness.hooks import start_shop
from harness.manual import find_recipe
from harness.recipes import serve_lines

ONLY = "idempotency_fingerprint_body json only=/amount;"
PART = b'--b\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n'
TRANSFERS = {
    "application/x-www-form-urlencoded": b"amount=10&to=%s",
    "multipart/form-data; boundary=b": PART % (b"amount", b"10") + PART % (b"note", b"x" * 100_000) + PART % (b"to", b"%s") + b"--b--\r\n",
    "application/json": b'{"amount":10,"to":"%s"}',
}


@pytest.fixture
def shop(guarded, tally):
    return functools.partial(start_shop, guarded, tally, None)


def transfer(gateway, target="/a", kind="application/x-www-form-urlencoded", key=None):
    return [send(gateway, target, TRANSFERS[kind] % payee, key=key, Content_Type=kind) for payee in (b"bob", b"carol", b"carol")]


def test_a_general_only_applies_just_to_requests_with_a_key(shop):
    gateway = shop(server=ONLY)
    for number, kind in enumerate(TRANSFERS):
        assert transfer(gateway, kind=kind) == [RAN, RAN, REPLAYED]
        assert transfer(gateway, kind=kind, key=str(number)) == [RAN, REPLAYED, REPLAYED]
    assert [send(gateway, body=body) for body in (b'{"amount":1,"to":2}', b'{"to":2, "amount":1}')] == [RAN, REPLAYED]
    packed = [gzip.compress(b"amount=10&to=%d" % payee, mtime=time) for time, payee in enumerate((1, 2, 2))]
    assert [send(gateway, body=body, Content_Encoding="gzip") for body in packed] == [RAN, RAN, REPLAYED]


def test_an_inner_block_keeps_the_meaning_of_only(shop):
    inner = "if ($arg_inner) { set $unused 1; }"
    assert transfer(shop(inner, ONLY), "/a?inner=1") == [RAN, RAN, REPLAYED]
    assert transfer(shop(inner + ONLY), "/a?inner=1") == [RAN, REPLAYED, REPLAYED]


def test_a_general_contract_leaves_an_only_general(guarded, serve, tmp_path):
    assert transfer(guarded("", "idempotency_contract double-submit;" + ONLY)) == [RAN, RAN, REPLAYED]
    gateway = serve_lines(serve, tmp_path, "contract double-submit\nfingerprint-body json only=/amount\nguard /a\nroute POST /b\n")
    assert [transfer(gateway), transfer(gateway, "/b")] == [[RAN, RAN, REPLAYED]] * 2


def test_the_start_says_where_a_general_only_does_not_apply(guarded, serve, tmp_path):
    warning, forms = 'an "only=" that is not set on the route itself does not apply to requests without a key', "idempotency_contract double-submit;"
    for location, warns in ((forms, True), (forms + ONLY, False), (forms + "idempotency_fingerprint_body json;", False), ("", False)):
        assert (warning in guarded(location, ONLY, run=False).test()[1]) == warns
    gateway = serve_lines(serve, tmp_path, "fingerprint-body json only=/amount\nroute POST /b contract=double-submit\n")
    assert gateway.said().count(warning) == 1


def test_a_general_ignore_applies_without_a_key(shop):
    assert transfer(shop(server="idempotency_fingerprint_body json ignore=/to;")) == [RAN, REPLAYED, REPLAYED]


def test_a_route_of_idem_conf_can_have_its_own_only(serve, tmp_path):
    (tmp_path / "idem.conf").write_text("""
fingerprint-body json only=/amount
route POST /a contract=double-submit
route POST /own contract=double-submit fingerprint-body="json only=/amount"
""")
    gateway = serve("--config", str(tmp_path / "idem.conf")).ready()
    assert [transfer(gateway), transfer(gateway, "/own")] == [[RAN, RAN, REPLAYED], [RAN, REPLAYED, REPLAYED]]


def test_a_path_of_idem_serve_can_have_its_own_only(serve):
    only = "fingerprint_body=json only=/amount"
    gateway = serve("--contract", "/a double-submit", "--contract", "/own double-submit", "--set", only, "--set", f"/own {only}").ready()
    assert [transfer(gateway), transfer(gateway, "/own")] == [[RAN, RAN, REPLAYED], [RAN, REPLAYED, REPLAYED]]


def test_a_form_with_a_new_csrf_token_is_replayed_only_to_its_caller(serve, tmp_path):
    gateway = serve_lines(serve, tmp_path, find_recipe("text", "form-token"))
    fields = b"csrfmiddlewaretoken", b"idempotency_key", b"amount"
    forms = {"application/x-www-form-urlencoded": b"&".join(name + b"=%s" for name in fields),
             "multipart/form-data; boundary=b": b"".join(PART % (name, b"%s") for name in fields) + b"--b--\r\n"}
    for kind, form in forms.items():
        key = str(uuid.uuid4()).encode()
        orders = (ALICE, b"first", b"10"), (ALICE, b"second", b"10"), (ALICE, b"third", b"20"), (BOB, b"fourth", b"10")
        seen = [send(gateway, "/orders", form % (token, key, amount), cookie, Content_Type=kind) for cookie, token, amount in orders]
        assert seen == [RAN, REPLAYED, "422 key-reused", "409 caller-changed"], kind
