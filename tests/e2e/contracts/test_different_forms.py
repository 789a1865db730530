"""Two requests without a key both run if they differ in a field or a cookie that matters."""
import functools
import gzip
import uuid

import pytest

from harness.clicks import ALICE, BOB, RAN, REPLAYED, send
from harness.hooks import also_in_node, start_shop
from harness.manual import find_recipe
from harness.recipes import serve_lines

ONLY = "idempotency_fingerprint_body json only=/amount;"
SIGNED_IN = f"{ALICE}; idem_visitor={'1' * 15}"
PART = b'--b\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n'
TRANSFERS = {
    "application/x-www-form-urlencoded": b"amount=10&to=%s",
    "multipart/form-data; boundary=b": PART % (b"amount", b"10") + PART % (b"note", b"x" * 100_000) + PART % (b"to", b"%s") + b"--b--\r\n",
    "application/json": b'{"amount":10,"to":"%s"}',
}


@pytest.fixture
def engine():
    """None stands for a gateway, unless a story is also_in_node."""


@pytest.fixture
def shop(guarded, tally, engine):
    return functools.partial(start_shop, guarded, tally, engine)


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


@also_in_node
def test_a_cookie_that_selects_a_workspace_is_no_scripts(shop):
    gateway = shop()
    for name in "workspace", "current_org", "projectId", "team", "company", "store", "basket", "currency":
        assert [send(gateway, cookie=f"{SIGNED_IN}; {name}={value}") for value in "122"] == [RAN, RAN, REPLAYED], name
    for name in "AMCV_1%40AdobeOrg", "_shopify_sa_t":
        assert [send(gateway, cookie=f"{SIGNED_IN}; team={name}; {name}={value}") for value in "12"] == [RAN, REPLAYED], name


@pytest.mark.parametrize("lines", ["route POST /a contract=double-submit window=11s\n", find_recipe("text", "form-cookie")],
                         ids=["window", "fingerprint"])
def test_a_route_can_compare_a_cookie_of_any_name(serve, tmp_path, key, lines):
    gateway = serve_lines(serve, tmp_path, lines)
    assert [send(gateway, cookie=f"{SIGNED_IN}; board={board}") for board in "122"] == [RAN, RAN, REPLAYED]
    assert [send(gateway, key=key, method=method) for method in ("POST", "DELETE")] == [RAN, "422 key-reused"]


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
