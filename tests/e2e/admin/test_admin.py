"""Keys over HTTP."""
import base64
import concurrent.futures
import contextlib
import json
import os
import secrets
import signal
import threading
import types

import pytest

from harness.admin import OPENAPI, TOKEN, Admin, admin_location
from harness.client import Http1, Http2, request
from harness.gateway import freeze
from harness.idem import Store, idem
from harness.load import code
from harness.ports import free_ports
from harness.stores import line_to, own_server, store_line
from harness.wait import wait_until
from harness.wire import Wire

CHARGE = {"status": 201, "headers": [["Content-Type", "application/json"], ["X-A", "1"], ["X-A", "2"]], "body": '{"id":"ch_1 ü"}'}
LOST = "/a?drop=1"


@pytest.fixture
def start(guarded, tmp_path):
    def start(extra="", inside="", **parts):
        gateway = guarded("idempotency_label $http_idempotency_key;" + extra, admin_location(tmp_path, inside), **parts)
        return gateway, Admin(gateway)

    return start


def lose(admin, key):
    request(admin.gateway, LOST, key)
    return admin.find(key)


@pytest.mark.each_store("ci")
def test_one_doubt_gets_a_response_and_another_is_released(start, tally, tmp_path):
    gateway, admin = start("idempotency_ttl 7d;", f"error_log {tmp_path}/audit;")
    paid, unpaid = lose(admin, "paid"), lose(admin, "unpaid")
    request(gateway, "/b", "done")
    wait_until(lambda: {key["etag"] for key in admin.list(state="in_doubt")} == {paid["etag"], unpaid["etag"]})
    assert (paid["cause"], paid["backend"]) == ("reset", f"127.0.0.1:{tally.port}") and "still be running" in paid["risk"]

    recorded = admin.record(paid, CHARGE).json
    replay = request(gateway, LOST, "paid")
    assert (replay.status, replay.replayed, replay.all("X-A"), replay.body.decode()) == (201, True, ["1", "2"], CHARGE["body"])
    assert code(request(gateway, LOST, "paid", body=b"other")) == "key-reused"
    shown = admin("GET", f"keys/{paid['id']}").json
    assert (shown["etag"], shown["label"], round(shown["expires_in_ms"] / 86400000)) == (recorded["etag"], "paid", 7)
    assert CHARGE.items() <= shown["response"].items() and "cause" not in shown
    assert "body" not in admin("GET", f"keys/{paid['id']}?body=false").json["response"]

    assert admin.release(unpaid, headers={"Idempotency-Who": "J%C3%BCrgen", "Idempotency-Why": '100% sure%0a"a+b"'}).status == 204
    assert admin.release(unpaid).result == "no-such-key" and admin.list(state="in_doubt") == []
    assert lose(admin, "unpaid")["state"] == "in_doubt" and tally.count("/a") == 3
    assert admin.release(unpaid).result == "changed"

    first, second = (tmp_path / "audit").read_text("utf-8").splitlines()
    assert f'{paid["id"]} of store "keys" was given a response with status 201 by 127.0.0.1 (it was in_doubt, cause reset)' in first
    assert "was released by 127.0.0.1" in second and '''who: "Jürgen", why: "100% sure 'a+b'"''' in second


def test_a_write_needs_the_etag_and_spares_running_and_finished_keys(start, tally, key):
    gateway, admin = start()

    def write(found, query=""):
        return {admin.record(found, CHARGE, query).result, admin.release(found, query).result}

    with Http1(gateway.port) as client:
        client.send("/a?gate=g", key)
        wait_until(tally.count)
        running = admin.find(key)
        assert write(running) == write(running, "?replace=true") == {"running"}
        tally.open("g")
        first = client.read()
    done = admin.find(key)
    assert write(running, "?replace=true") == {"changed"} and write(done) == {"done"}
    assert write({**done, "etag": "*"}) == {admin("DELETE", f"keys/{done['id']}").result} == {"if-match-required"}
    assert request(gateway, "/a?gate=g", key).same_as(first) and "idempotency admin" not in gateway.log()
    assert admin.record({**done, "etag": "W/" + done["etag"]}, CHARGE, "?replace=true").status == 200
    assert request(gateway, "/a?gate=g", key).status == 201


@pytest.mark.each_store("ci")
def test_one_of_many_writers_wins(start, key):
    gateway, admin = start()
    doubt = lose(admin, key)
    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        results = list(pool.map(lambda n: admin.record(doubt, {"status": 201, "body": str(n)}).result, range(12)))
    assert results.count("changed") == 11 and int(request(gateway, LOST, key).body) == results.index(200)


@pytest.mark.each_store("ci")
def test_pages_miss_no_key_even_if_the_listed_ones_are_released(start):
    gateway, admin = start()
    doubts = {lose(admin, f"lost-{n}")["id"] for n in range(9)}
    with Http2(gateway.port2) as client:
        for batch in range(3):  # more than one page of any store
            client.read_all([client.send("/b", f"done-{batch}-{n}") for n in range(90)])
    assert len(admin.list(limit=100)) == len(admin.list()) == 279
    wait_until(lambda: [len(page) for page in admin.pages(state="in_doubt", limit=4) if page] == [4, 4, 1])
    assert {key["id"] for page in admin.pages(cause="reset", limit=2) for key in page if admin.release(key).status == 204} == doubts


def test_filters_select_keys(start, tally):
    gateway, admin = start()
    reset = lose(admin, '"a b"')
    request(gateway, "/a?status=502", "proxy", headers=[("Authorization", "tenant 7")])
    request(gateway, "/a", "done")
    both, date = {'"a b"', "proxy"}, reset["in_doubt_since"]
    for query, labels in [({"cause": "status-502"}, {"proxy"}), ({"cause": "status-50"}, set()), ({"state": "done"}, {"done"}),
                          ({"backend": "127.0.0.1"}, both), ({"backend": f"127.0.0.1:{tally.port}"}, both), ({"backend": "127.0.0"}, set()),
                          ({"since": "1h"}, both), ({"until": "1h"}, set()), ({"older": "1h"}, set()), ({"label": "a b"}, {'"a b"'}),
                          ({"since": date, "until": date, "cause": "reset"}, {'"a b"'}), ({"since": date[:-1] + "-01:00"}, set()),
                          ({"scope": "tenant 7"}, {"proxy"}), ({"prefix": reset["id"][:32]}, {'"a b"', "done"})]:
        assert {key["label"] for key in admin.list(index="false", **query)} == labels, query
    for parameter in OPENAPI["paths"]["/keys"]["get"]["parameters"]:
        if "example" in parameter:
            admin.list(**{parameter["name"]: json.dumps(parameter["example"]).strip('"')})
    cursor = admin("GET", "keys?limit=1").json["next"]
    for query in ("casue=reset", "cause=", "label", "cause=a&cause=b", "cause=a,b", "state=lost", "limit=0", "limit=1001", "index=no", "\xff=1",
                  "since=1700000000", "since=2026-02-30T00:00:00Z", "since=2026-03-01T00:00:00", "scope=a&prefix=00", "since=1m&until=1h",
                  f"cursor={cursor[:-2]}", f"cursor={'ff' * 8}{cursor[16:]}"):
        assert admin("GET", f"keys?{query}").result == "invalid", query


def test_a_key_is_found_by_its_scope_namespace_and_parts(start, key):
    gateway, admin = start("idempotency_key $http_x_shop $http_idempotency_key; idempotency_key_format uuid nocase; idempotency_namespace $uri;")
    request(gateway, LOST, key, headers=[("Authorization", "Bearer alice"), ("X-Shop", "my shop")])
    name = {"scope": "Bearer alice", "parts": ["my shop", key.upper()], "nocase": True, "namespace": "/a"}
    assert admin("POST", "keys/lookup", name).json["id"] == admin.list()[0]["id"]
    for wrong in ({"scope": "Bearer bob"}, {"nocase": False}, {"namespace": "/b"}):
        assert admin("POST", "keys/lookup", {**name, **wrong}).result == "no-such-key"
    for wrong in ({}, {**name, "key": "a"}, {"parts": ["a"]}, {"parts": ["a", 1]}, {"parts": ["a"] * 9}, {"key": ""}, {"key": "a\0b"},
                  {"key": "a", "scop": "alice"}, b'{"scope" "alice"}'):
        answer = admin("POST", "keys/lookup", wrong)
        assert answer.result == "invalid" and b"alice" not in answer.body


def test_a_key_is_found_in_an_unverified_scope(start, key):
    gateway, admin = start("idempotency_scope $http_x_name unverified;")
    request(gateway, "/a", key, headers=[("X-Name", "alice")])
    assert admin.find(key, scope="alice", unverified=True)["state"] == "done"
    assert "may have been executed" in admin.find(key, scope="alice", unverified=False)["detail"]


def test_a_recorded_response_stays_with_the_verified_caller(start, tally, key):
    gateway, admin = start(f"""idempotency_scope $http_x_user verified;
        location /open {{ idempotency_scope $http_x_name; proxy_pass http://127.0.0.1:{tally.port}; }} idempotency_fingerprint same;""")
    request(gateway, LOST, key, headers=[("X-User", "alice")])
    assert admin.record(admin.find(key, scope="alice"), CHARGE).status == 200
    assert code(request(gateway, "/open", key, headers=[("X-Name", "alice")])) == "outcome-unknown"
    assert request(gateway, LOST, key, headers=[("X-User", "alice")]).status == 201


def test_a_wrong_response_is_refused_with_its_fault(start, key):
    _, admin = start()
    doubt = lose(admin, key)
    for wrong, said in [({"status": 199}, "200 to 599"), ({"status": 2**32 + 201}, "200 to 599"), ({"status": "201"}, "integer"),
                        ({"bdy": ""}, "Unknown members: bdy."), ({"body": {}}, "string"), ({"body": "", "body_base64": ""}, "either"),
                        ({"headers": {"A": "b"}}, "pairs"), ({"headers": [["A", 1]]}, "pairs"), ({"headers": [["A b", ""]]}, "name"),
                        ({"headers": [["A", "b\nC: d"]]}, "line feed"), ({"trailers": [["A", "\0"]]}, "NUL"), ({"headers": [["A" * 256, ""]]}, "255"),
                        ({"headers": [["A", ""]] * 257}, "too many"), ({"headers": [["Content-Length", "1"]]}, "shorter"),
                        ({"status": 204, "body": "a"}, "cannot have a body"), ({"status": 502}, "force=true"),
                        *(({"status": 200, part: [["grpc-status", "14"]]}, "force=true") for part in ("headers", "trailers")),
                        *(({"body_base64": text}, "base64") for text in ("YWJj-w==", "YQ", "YQ==YQ==", "ü"))]:
        assert said in admin.record(doubt, {"status": 201, **wrong}).json["detail"], wrong
    for text in (None, b"[]", b'{"status": 201, "status": 500}', b'{"status": 201} x', b"[" * 5000):
        assert admin.record(doubt, text).result == "invalid"
    assert admin.release(doubt, headers={"Idempotency-Why": "a" * 513}).result == "invalid"
    assert "Idempotency-Who" in admin("DELETE", f"keys/{doubt['id']}", {"who": "me"}, {"If-Match": doubt["etag"]}).json["detail"]
    assert admin.record(doubt, {"status": 502}, "?force=true").status == 200


def test_large_and_binary_bodies_and_trailers(start):
    gateway, admin = start("idempotency_max_response 3m;", "client_max_body_size 0;", http=store_line(size="128m"))
    body = os.urandom(200000)
    for n, how in enumerate([{}, {"chunked": True}, {"version": 2}]):
        doubt = lose(admin, f"key-{n}")
        response = {"status": 200, "body_base64": base64.encodebytes(body).decode(), "trailers": [["grpc-status", "0"]]}
        assert admin.record(doubt, response, **how).status == 200
        replay = request(gateway, LOST, f"key-{n}", version=2)
        assert (replay.body, replay.trailers) == (body, [("grpc-status", "0")])
    assert admin.find("key-0")["response"]["trailers"] == response["trailers"]
    assert base64.b64decode(admin.find("key-0")["response"]["body_base64"]) == body
    assert admin.record(doubt, b"", length=(2 << 20) + 1).status == 413
    request(gateway, "/a?len=2200000", "large")
    assert "exceeds 2 MB" in admin.find("large")["warning"]


@pytest.mark.durable_only
def test_an_encrypted_store_shows_causes_and_gets_no_plain_response(start, tmp_path):
    (tmp_path / "secret").write_text(secrets.token_hex(32))
    line = store_line(directory=str(tmp_path))
    gateway, admin = start(http=f"{line[:-1]} key_file={tmp_path}/secret;")
    other, keyless = start(http=line)
    doubt = lose(admin, "order-1")
    wait_until(lambda: admin.list(cause="reset", label="order-1"))
    assert Store(other)("list", "--cause", "reset", code=1) == "" and "skipped if the cause of their doubt is encrypted" in idem.said
    assert Store(other)("resolve", "--retry", "--cause", "reset", "--yes", code=1) == "0 keys released\n"
    assert "order-1" in idem("get", "order-1", "-s", f"{Store(other).uri}&key_file={tmp_path}/secret")
    listed = json.loads(idem("list", "--json", f"{Store(other).uri}&key_file={tmp_path}/secret"))
    assert (listed["cause"], listed["label"]) == ("reset", "order-1")
    (tmp_path / "wrong").write_text(secrets.token_hex(32))
    _, wrong = start(http=f"{line[:-1]} key_file={tmp_path}/wrong;")
    for query in "label=order-1", "cause=reset":
        assert wrong("GET", f"keys?{query}").result == keyless("GET", f"keys?{query}").result == "encrypted"
    assert wrong.record(doubt, CHARGE).result == keyless.record(doubt, CHARGE, "?force=true").result == "encrypted"
    assert wrong.record(lose(admin, "order-2"), CHARGE, "?force=true").status == 200
    assert keyless.record(doubt, CHARGE).result == keyless.find("order-1")["cause"] == "encrypted"
    assert admin.record(doubt, CHARGE).json["label"] == "order-1" and request(gateway, LOST, "order-1").status == 201
    assert [found["label"] for found in admin.list(prefix=doubt["id"], label="order-1")] == ["order-1"]
    assert "response" not in keyless.find("order-1") and "key_file" in keyless.find("order-1")["warning"]


class HoldingWire(Wire):
    """Holds back the write of CHARGE until it may go on."""

    def __init__(self, port):
        self.holds, self.go_on = threading.Event(), threading.Event()
        super().__init__(port)

    def _hear(self, source, late):
        def put(item):
            if b"ch_1" in item[1]:
                self.holds.set()
                self.go_on.wait(60)
            late.put(item)

        super()._hear(source, types.SimpleNamespace(put=put))


@pytest.fixture
def wired():
    server = own_server()
    with contextlib.closing(HoldingWire(server.port)) as wire:
        yield server, wire
    server.stop()


@pytest.mark.server_only
def test_a_lease_that_is_renewed_between_read_and_write_is_spared(wired, start, tally, key):
    server, wire = wired
    owner, direct = start("idempotency_lease 600ms;", http=line_to(server, timeout="10s"), workers=1)
    _, admin = start(http=line_to(server, port=wire.port, timeout="10s"))
    worker, = owner.workers()
    with Http1(owner.port) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        client.send("/a?gate=g", key)
        wait_until(tally.count)
        freeze(worker)
        try:
            doubt = wait_until(lambda: (found := admin.find(key)).get("cause") == "gateway-died" and found)
            write = pool.submit(admin.record, doubt, CHARGE)
            assert wire.holds.wait(15)
        finally:
            os.kill(worker, signal.SIGCONT)
        wait_until(lambda: direct.find(key)["state"] == "running")
        wire.go_on.set()
        assert write.result().result == "changed"
        tally.open("g")
        assert client.read().same_as(request(owner, "/a?gate=g", key))


@pytest.mark.server_only
def test_a_write_whose_answer_is_lost_is_logged_and_blocks_no_worker(wired, start, key):
    server, wire = wired
    gateway, admin = start(http=line_to(server, port=wire.port, timeout="10s"), workers=1)
    doubt = lose(admin, key)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        write = pool.submit(admin.record, doubt, CHARGE)
        assert wire.holds.wait(15) and request(gateway, "/b", method="GET").status == 200
        wire.left = 0
        wire.go_on.set()
        assert write.result().result == "unconfirmed" and "may have been given a response" in gateway.log()
    wire.left = None
    wait_until(lambda: admin.record(doubt, CHARGE).result in (200, "changed"))
    assert admin.find(key)["response"]["body"] == CHARGE["body"]


@pytest.mark.server_only
@pytest.mark.release
def test_a_silent_store_fails_requests_and_clients_may_leave(wired, start, key):
    server, _ = wired
    gateway, admin = start(http=line_to(server, timeout="2s"), workers=1)
    doubt = lose(admin, key)
    server.freeze()
    try:
        with Http2(gateway.port2) as client:
            for target in ("keys", f"keys/{doubt['id']}"):
                client.send(f"/admin/{target}", method="GET", body=None, headers=[("Authorization", f"Bearer {TOKEN}")])
            client.ping()
        assert admin("GET", "keys").result == admin.release(doubt).result == "store-unavailable"
    finally:
        server.thaw()
    wait_until(lambda: admin.release(doubt).status == 204, 30)


@pytest.mark.parametrize("inside", ["", "if ($uri) { set $a 1; } idempotency keys;", "limit_except GET { allow all; } satisfy any;"])
def test_only_the_empty_page_needs_no_token(start, key, inside):
    gateway, admin = start(inside=inside)
    doubt = lose(admin, key)
    for path, operations in OPENAPI["paths"].items():
        for method in set(operations) - {"parameters"}:
            for token in (None, "", TOKEN[:-1], TOKEN + "0", TOKEN.upper()):
                answer = admin(method.upper(), path[1:].format(**doubt), CHARGE, {"If-Match": doubt["etag"]}, token)
                assert (answer.status, answer.get("WWW-Authenticate")) == (401, "Bearer")
    assert "has a wrong token" in gateway.log() and TOKEN[:-1] not in gateway.log()
    page = request(gateway, "/admin/", method="GET")
    assert b"<script>" in page.body and key.encode() not in page.body and "script-src" in page.get("Content-Security-Policy")
    assert request(gateway, "/admin/", method="GET", headers=[("Accept", "application/json")]).status == 401
    assert request(gateway, "/admin", method="GET").get("Location").endswith("/admin/")
    assert admin("GET", "status").json["stores"] and admin("GET", "keys/abcd").result == "not-found"
    refused = request(gateway, "/admin/keys", method="DELETE", headers=[("Authorization", f"bearer  {TOKEN}")])
    assert (refused.status, refused.get("Allow")) == (405, "GET, HEAD") and admin.release(doubt).status == 204


def test_a_reload_reads_the_token_as_editors_save_it(start, tmp_path):
    gateway, admin = start()
    for n, form in enumerate(["{}", "\ufeff{}\r\n", " {} \t\r\n\r\n"]):
        (tmp_path / "token").write_bytes(form.format(f"{TOKEN}+/{n}=").encode())
        assert gateway.reload() == "reloaded"
        wait_until(lambda: admin("GET", "keys", token=f"{TOKEN}+/{n}=").status == 200 and admin("GET", "keys").status == 401)


def test_a_wrong_token_file_or_directive_is_refused(nginx, tmp_path):
    good = admin_location(tmp_path)

    def refusal(location):
        status, said = nginx(location, run=False).test()
        assert "[emerg]" in said and TOKEN not in said, status
        return said

    for old, new, said in [("keys", "other", "unknown store"), ("/token;", "/none;", "No such file"), ("/admin/ ", "/admin ", "prefix location"),
                           ("location", "location =", "prefix location"), ("location", "location ~", "prefix location"),
                           (f"token_file={tmp_path}/token", "", "token_file=FILE"), (f"token_file={tmp_path}/token", TOKEN, "token_file=FILE"),
                           ("}", "empty_gif; }", "of its own")]:
        assert said in refusal(good.replace(old, new, 1))
    for text, said in [("\n", "empty"), (" \n", "one word"), (f"Bearer {TOKEN}", "one word"), (f'"{TOKEN}"', "quotes"),
                       (f"{TOKEN}\u00a0", "ASCII"), (f"# admin\n{TOKEN}", "one line"), ("\0".join(TOKEN), "one line")]:
        (tmp_path / "token").write_bytes(text.encode())
        assert said in refusal(good)
    (tmp_path / "token").write_text("secret")
    assert "short enough to be guessed" in nginx(good, run=False).test()[1]


def test_idem_serve_has_the_api_on_its_own_listener(serve, tally, tmp_path, key):
    port, = free_ports(1)
    (tmp_path / "a $token").write_text(TOKEN)
    address, token = ("--admin", f"127.0.0.1:{port}"), ("--admin-token-file", os.path.relpath(tmp_path / "a $token"))
    served = serve(*address, *token, "--set", "admin add_header=X-Mine 1").ready()
    admin = Admin(types.SimpleNamespace(port=port), "/")
    request(served, LOST, key)
    assert admin.record(*admin.list(state="in_doubt", label=key), CHARGE).get("X-Mine") == "1"
    assert request(served, LOST, key).status == 201
    wait_until(lambda: "was given a response" in served.said())
    assert request(served, "/keys", method="GET").status == 200 and tally.count("/keys") == 1
    assert "it may be the admin API" in idem("doctor", f"http://127.0.0.1:{port}/", code=3)
    for words, said in [(address, "needs both"), (token, "needs both"), (("--admin", "81", *token), "127.0.0.1:81"),
                        ((*address, *token, "--listen", str(port)), "another port")]:
        idem("serve", "--print-config", "-u", f"http://127.0.0.1:{tally.port}", *words, code=2)
        assert said in idem.said
