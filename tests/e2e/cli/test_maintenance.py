"""An operator follows docs/operate/maintenance.md with a gateway."""
import contextlib
import json
import os
import re
import shlex
import signal
import subprocess

import pytest

from harness.client import Http1, request
from harness.idem import IDEM, idem
from harness.manual import find_recipe, find_section, find_text
from harness.outcomes import describe
from harness.ports import free_port
from harness.postgres import Postgres
from harness.redis import Redis
from harness.tokens import Signer, bearer, publish
from harness.wait import wait_until

CALLER = "caller header X-Api-Key"
ISSUER = "https://login.example.com/"


def read_command(title, number, beginning, **values):
    """The words of a numbered step's command, with its placeholders filled in."""
    step = re.split(r"^\d\. ", find_section(title), flags=re.M)[number]
    command = re.search(rf"`({beginning}[^`]*)`", step)[1]
    return [re.sub("[A-Z]+", lambda name: values.get(name[0], name[0]), word) for word in command.split()]


def follow(site, title, number, **values):
    """Runs a step's idem command, and returns its exit code and its output."""
    said = site.run(*read_command(title, number, "idem ", **values)[1:])
    return idem.code, said


def run_recipe(site, name, scope):
    environment = {**os.environ, "PATH": f"{os.path.dirname(IDEM)}:{os.environ['PATH']}", "SCOPE": scope}
    said = subprocess.check_output(find_recipe("sh", name), shell=True, cwd=site.home, env=environment, stderr=subprocess.STDOUT, text=True)
    return said.removeprefix("idem: using ./idem.conf\n")


@pytest.fixture
def own():
    """Stops the servers that it gets."""
    with contextlib.ExitStack() as stack:
        def keep(server):
            stack.callback(server.stop)
            return server
        yield keep


def test_a_customer_is_found_and_erased(site, tmp_path):
    signer = Signer()
    site.start(f"caller oidc {ISSUER} audience=payments keys={publish(tmp_path / 'jwks.json', signer.jwk)}")
    (scope,) = shlex.split(find_text(r"^\| `caller oidc` \| the token's .* `(.*)` \|$"))

    def pay(user):
        return describe(request(site, "/charges", "order-1", headers=bearer(signer.token(iss=ISSUER, sub=user))))

    assert [pay("42"), pay("43")] == ["200", "200"]
    assert run_recipe(site, "find-customer", scope).count("order-1") == 1
    misspelled = run_recipe(site, "erase", "42")
    assert "0 keys forgotten" in misspelled and "ISSUER#SUBJECT" in misspelled and "42" not in misspelled
    assert "spelled" not in site.run("purge", "--scope", scope, "--older", "1d", "--yes") and idem.code == 0
    assert run_recipe(site, "erase", scope) == "1 keys forgotten\n"
    assert run_recipe(site, "find-customer", scope) == "" and pay("43") == "200 replayed"


def test_a_forgotten_scope_erases_nothing(guarded, site):
    gateway = guarded(http="idempotency_store keys lmdb:keys?size=8m;")
    site.write(f"store lmdb:{gateway.dir}/keys")
    assert request(gateway, "/charges", "order-1").status == 200
    with contextlib.suppress(subprocess.CalledProcessError):
        run_recipe(site, "erase", "")
    assert "1 keys would be forgotten" in site.run("purge", "--scope", "")


@pytest.mark.parametrize("caller, scope", [
    ("header Authorization", "Bearer TOKEN"),
    ("header Authorization tenant=host", "unverified\nshop.example Bearer TOKEN"),
    ("cookie id", "42"),
    ("cookie id tenant=X-Org", "unverified\nacme\t42"),
    ("cookie my.id", "unverified\n43"),
    ("whoami /me?h=X-Id:42 header=X-Id tenant=X-Org", "acme\t42")])
def test_a_running_key_is_not_skipped_in_silence(site, tally, caller, scope):
    site.start(f"caller {caller}")
    headers = {"Authorization": "Bearer TOKEN", "Host": "shop.example", "Cookie": "id=42; my.id=43", "X-Org": "acme"}
    with Http1(site.port) as client:
        client.send("/charges?gate=bank", "order-1", headers=list(headers.items()))
        wait_until(lambda: tally.count("/charges") == 1)
        said = run_recipe(site, "erase", scope)
        tally.open("bank")
        client.read()
    assert "1 keys of this scope are running" in said
    assert run_recipe(site, "erase", scope) == "1 keys forgotten\n"


def test_a_new_ttl_applies_only_to_new_keys(site):
    site.start(CALLER, "ttl 8d").send("old", "/a?drop=1")
    site.reload(CALLER, "ttl 30d")
    assert [site.send("old", "/a?drop=1"), site.send("new")] == ["409 outcome-unknown", "200"]
    keys = [json.loads(site.run("get", "--json", "--scope", "app", key).splitlines()[0]) for key in ("old", "new")]
    assert [round(key["expires_in_ms"] / 86_400_000) for key in keys] == [8, 30]


def test_a_route_is_renamed(site, tally):
    old, new = find_recipe("text", "renamed-route").splitlines()
    status = f"status 127.0.0.1:{free_port()}"
    site.start(CALLER, status, old).send("early", "/charges")
    site.send("unguarded", "/v2/charges")
    wait_until(lambda: f'write "{new} required=off"' in site.log(), what="the note")
    assert "[route-missing]" in site.run("doctor", "idem.conf")

    site.reload(CALLER, status, old, new)
    assert [site.send("late", "/v2/charges") for _ in range(2)] == ["200", "200 replayed"]
    assert [site.send("early", path) for path in ("/v2/charges", "/charges")] == ["422 key-reused", "200 replayed"]
    assert [tally.count("/charges"), tally.count("/v2/charges")] == [1, 2]
    assert "[route-missing]" not in site.run("doctor", "idem.conf")


@pytest.mark.parametrize("kind", ["redis", "postgres"])
def test_a_store_is_moved_while_a_key_changes(own, site, tally, kind):
    new = f"unix:{own(Redis()).socket}?" if kind == "redis" else own(Postgres()).uri("idem", "owner") + "&"
    stores = {"FROM": f"lmdb:{site.home}/keys", "TO": new + "timeout=10s"}

    def run_step(number):
        return follow(site, "Move to another store", number, **stores)

    site.start(CALLER)
    assert [site.send(key, "/charges?status=422") for key in ("before", "after")] == ["422", "422"]
    assert run_step(1)[0] == run_step(2)[0] == 0
    assert site.send("before", "/charges") == "200"
    site.stop()
    code, said = run_step(4)
    assert code == 0 and ", 1 replaced;" in said
    (site.home / "keys").rename(site.home / "retired")
    site.start(CALLER, f"store {stores['TO']}")

    assert site.send("after", "/charges") == "200"
    assert run_step(4)[0] == 3
    assert [site.send(key, "/charges") for key in ("before", "after")] == ["200 replayed"] * 2 and tally.count() == 4


def wait_for_replay(site):
    """Workers need a moment to replace their connections."""
    wait_until(lambda: site.send("first") == "200 replayed", what="a replay")


def test_the_password_of_redis_is_rotated(own, site):
    server, file = own(Redis()), site.home / "password"
    server.cli("ACL", "SETUSER", "shop", "on", ">old", "~*", "&*", "+@all")
    file.write_text("old\n")
    assert site.start(CALLER, f"store redis://shop@127.0.0.1:{server.port}?password_file={file}&timeout=10s").send("first") == "200"

    assert server.cli(*read_command("Rotate a password", 1, "ACL", USER="shop", NEW="new")) == "OK"
    file.write_text("new\n")
    assert server.cli(*read_command("Rotate a password", 3, "ACL", USER="shop", OLD="old")) == "OK"
    server.cli("CLIENT", "KILL", "USER", "shop")
    wait_for_replay(site)


@pytest.mark.release
def test_the_password_of_postgres_is_rotated(own, site):
    server = own(Postgres())
    server.need("idem")
    server.sql("ALTER ROLE gateway PASSWORD 'old'; CREATE ROLE second LOGIN PASSWORD 'new'")
    server.want_passwords()
    address = f"127.0.0.1:{server.port}/postgres?timeout=10s"
    assert site.start(CALLER, f"store postgres://gateway:old@{address}").send("first") == "200"

    assert follow(site, "Rotate a password", 1, URI=server.uri("idem", "owner"), ROLE="second")[0] == 0
    site.reload(CALLER, f"store postgres://second:new@{address}")
    wait_until(lambda: server.connections() == 0, what="the old workers to exit")
    server.sql(" ".join(read_command("Rotate a password", 3, "ALTER", OLD="gateway")))
    assert [site.send("first"), site.send("second")] == ["200 replayed", "200"]


def trust(site, *names):
    (site.home / "ca").write_text("".join((site.home / f"{name}.crt").read_text() for name in names))


def start_with_tls(own, site):
    """Starts a gateway and returns its Redis. Both use the authority "old", and the authority "new" is ready."""
    home, port = site.home, free_port()
    for name in ("old", "new"):
        subprocess.run(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key -out {name}.crt "
                       f"-subj /CN={name} -addext subjectAltName=IP:127.0.0.1".split(), cwd=home, check=True)
    server = own(Redis("--tls-port", str(port), "--tls-auth-clients", "no",
                       "--tls-cert-file", f"{home}/old.crt", "--tls-key-file", f"{home}/old.key"))
    trust(site, "old")
    site.start(CALLER, f"store rediss://127.0.0.1:{port}?ca={home}/ca&timeout=10s")
    return server


def test_the_authority_of_redis_is_rotated(own, site):
    server = start_with_tls(own, site)
    assert site.send("first") == "200"
    trust(site, "old", "new")
    assert follow(site, "Rotate a certificate", 2)[0] == 0
    assert server.cli("CONFIG", "SET", "tls-cert-file", f"{site.home}/new.crt", "tls-key-file", f"{site.home}/new.key") == "OK"
    server.cli("CLIENT", "KILL", "TYPE", "normal")
    wait_for_replay(site)
    trust(site, "new")
    assert follow(site, "Rotate a certificate", 2)[0] == 0
    assert site.send("first") == "200 replayed"


def test_an_unknown_authority_gets_the_advice_to_reload(own, site):
    start_with_tls(own, site)
    trust(site, "new")
    site.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "not to be trusted" in site.log(), what="the error")
    assert re.search("not to be trusted.*reload.*verify=none", site.log())
    trust(site, "old")
    assert follow(site, "Rotate a certificate", 2)[0] == 0
    assert site.send("first") == "200"
