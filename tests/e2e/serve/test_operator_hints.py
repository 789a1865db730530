"""With default settings, the gateway shows its operator who is affected, and names a cure that works."""
import json
import re
import socket

import pytest

from harness.client import Http1, request
from harness.idem import idem
from harness.outcomes import describe
from harness.recipes import serve_lines
from harness.tokens import ISSUER, Signer, bearer, publish
from harness.wait import wait_until

ALICE = [("Authorization", "alice")]
JSON = [("Content-Type", "application/json")]
SECRET = "4eC39HqLyjWD"


def list_keys(tmp_path, *words: str) -> list[dict[str, str]]:
    return [json.loads(line) for line in idem("list", "--json", *words, f"lmdb:{tmp_path}/keys").splitlines()]


def name_doubts(tmp_path) -> dict[str, str | None]:
    return {doubt["client_key"]: doubt.get("caller") for doubt in list_keys(tmp_path, "--state", "in_doubt")}


def test_a_doubt_names_the_user_of_whoami_unless_that_is_a_credential(serve, tally, tmp_path) -> None:
    def answer(connection, sent, number):
        if sent.path == "/me":
            sent.query = {"text": [json.dumps({"id": "".join(sent.header("X-Answer")).removeprefix("/")})]}
        return usual(connection, sent, number)

    usual, tally._answer = tally._answer, answer
    gateway = serve_lines(serve, tmp_path, "caller whoami /me /id tenant=X-Shop\n")
    for key, user, credential in [("user", "ann@example.com", ("Cookie", f"sid={SECRET}")), ("short", "2", ("Cookie", f"sid={SECRET}")),
                                  ("cookie", SECRET, ("Cookie", f"sid={SECRET}")), ("unusual", SECRET, ("X-Partner", f"Token {SECRET}"))]:
        assert request(gateway, "/charges?status=504", key, headers=[credential, ("X-Shop", "shop-secret"), ("X-Answer", f"/{user}")]).status == 504
    assert name_doubts(tmp_path) == {"user": "ann@example.com", "short": "2", "cookie": None, "unusual": None}


def test_a_doubt_names_the_user_of_a_token_but_no_other_caller(serve, tmp_path) -> None:
    signer = Signer("HS256")
    token = f"{publish(tmp_path / 'jwks.json', signer.jwk)} issuer={ISSUER} audience=payments"
    gateway = serve_lines(serve, tmp_path, f"set /token token={token}\nset /token scope=$http_x_access_code:$idempotency_caller\n"
                                           f"set /off token={token}\nset /off doubt_caller=off\n"
                                           "set /declared scope=$http_x_access_code verified\n")
    for path in "token", "off", "declared", "header":
        assert request(gateway, f"/{path}?status=504", path, headers=[*bearer(signer.token(sub="ann")), ("X-Access-Code", SECRET)]).status == 504
    named = name_doubts(tmp_path)
    assert SECRET not in str(named) and named.pop("token").endswith("ann") and named == {"off": None, "declared": None, "header": None}


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_recorded_errors_can_be_listed_but_not_purged(serve, tmp_path, is_encrypted: bool) -> None:
    (tmp_path / "secret").write_text("0123456789abcdef" * 4)
    (tmp_path / "secret").chmod(0o600)
    store = f"lmdb:{tmp_path}/keys" + f"?key_file={tmp_path}/secret" * is_encrypted
    gateway = serve("--store", store).ready()
    for status in 201, 404, 500, 501, 504:
        request(gateway, f"/charges?status={status}&len=5000", str(status))
    for wanted, keys in {"5xx": ["500", "501"], "500": ["500"], "2xx": ["201"], "3xx": [], "504": []}.items():
        lines = idem("list", "--json", "--status", wanted, store).splitlines()
        assert sorted(json.loads(line)["label"].split()[0] for line in lines) == keys
    for wrong in "5", "50x", "1xx", "600", "5xx ", "":
        idem("list", "--status", wrong, store, code=2)
        assert "such as 500 or 5xx" in idem.said
    idem("purge", "--yes", "--status", "5xx", store, code=2)


def test_a_503_without_retry_after_is_logged_with_its_cure(serve) -> None:
    gateway = serve().ready()
    for status in 503, 504:
        request(gateway, f"/charges?status={status}", str(status))
    assert gateway.end() == 0
    assert {cause: "Retry-After" in rest for cause, rest in re.findall(r"is in doubt.*cause (status-\d+)(.*)", gateway.said())} == {
        "status-503": True, "status-504": False}


def test_the_line_for_a_missing_route_refuses_no_request_without_a_key(serve, tmp_path) -> None:
    gateway = serve_lines(serve, tmp_path, "route POST /charges\n")
    request(gateway, "/users", "k", headers=ALICE)
    line = wait_until(lambda: re.search(r'write "(route .*?)".*route-missing', gateway.said()))[1]
    assert gateway.end() == 0
    cured = serve_lines(serve, tmp_path, f"route POST /charges\n{line}\n")
    assert [describe(request(cured, "/users", "k", headers=ALICE)) for _ in range(2)] == ["200", "200 replayed"]
    assert describe(request(cured, "/users")) == "200"


def post_many(gateway, count: int, body: object, headers: list[tuple[str, str]] = ALICE + JSON) -> set[str]:
    """Sends each body after its headers, as many clients do. The requests have ended when this returns."""
    answers, text = set(), json.dumps(body).encode()
    with Http1(gateway.port) as client:
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for _ in range(count):
            client.send("/charges", body=b"", length=len(text), headers=headers)
            client.send_raw(text)
            answers.add(describe(client.read()))
        client.send("/end", body=None, method="GET")
        client.read()
    return answers


@pytest.mark.parametrize("lines, answer", [("", "400 key-missing"), ("required off\n", "200"), ("observe on\n", "200")], ids=["default", "optional", "dry run"])
@pytest.mark.parametrize("body", [{"amount": 10, "idempotencyKey": "hush"}, {"items": [1], "meta": {"idempotency_key": "hush"}}], ids=["top", "nested"])
def test_a_key_in_the_json_is_noticed_and_its_line_cures_it(serve, tmp_path, lines: str, answer: str, body: object) -> None:
    gateway = serve_lines(serve, tmp_path, "route POST /charges\n" + lines)
    assert post_many(gateway, 110, body) == {answer}
    line, = re.findall(r'write "(key .*?)".*\[key-not-found\]', gateway.said())
    assert "hush" not in gateway.said() and gateway.end() == 0
    assert post_many(serve_lines(serve, tmp_path, f"route POST /charges\n{line}\n"), 2, body) == {"200", "200 replayed"}


@pytest.mark.parametrize("header, named", [("X-Idempotency-Key", "X-Idempotency-Key"), ("Authorization", "none")])
def test_refusals_raise_a_warning_only_with_a_credential_or_a_sign_of_a_key(serve, tmp_path, header: str, named: str) -> None:
    gateway = serve_lines(serve, tmp_path, "route POST /charges\n")
    post_many(gateway, 310, {"idempotent": True, "note": "idempotencyKey", "idempotency\"key": "a"}, JSON)
    for number in range(4):
        request(gateway, "/charges", f"k-{number}", headers=ALICE)
        post_many(gateway, 30, {"idempotencyKey": "a"})
    assert "key-not-found" not in gateway.said()
    post_many(gateway, 620, {}, [(header, "Bearer " + SECRET)])
    assert re.search(rf"are refused.*like one: {named}\).*\[key-not-found\]", gateway.said())


def test_a_check_of_laravels_precognition_does_not_use_up_the_key(serve, tally, tmp_path) -> None:
    def answer(connection, sent, number):
        if sent.path == "/orders" and sent.header("Precognition"):
            sent.query = {"nobody": ["204"], "h": ["Precognition:true", "Precognition-Success:true"]}
        return usual(connection, sent, number)

    usual, tally._answer = tally._answer, answer
    gateway = serve_lines(serve, tmp_path, "")
    check = [*ALICE, ("Precognition", "true")]
    assert [describe(request(gateway, "/orders", "a", headers=headers)) for headers in (check, check, ALICE, ALICE)] == ["204", "204", "200", "200 replayed"]
    assert "validation-recorded" not in gateway.said()
    assert [describe(request(gateway, "/hooks", "b", headers=check)) for _ in range(2)] == ["200", "200 replayed"], "the request's header proves nothing"


@pytest.mark.release
def test_a_retry_waits_for_a_payment_that_takes_half_a_minute(serve, tally, key) -> None:
    gateway = serve().ready()
    with Http1(gateway.port) as first, Http1(gateway.port, 60) as retry:
        first.send("/charges?sleep=26", key)
        wait_until(tally.count)
        retry.send("/charges?sleep=26", key)
        assert describe(retry.read()) == "200 replayed"
