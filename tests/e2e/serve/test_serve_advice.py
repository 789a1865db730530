"""idem serve: whoever follows its advice to the letter is rid of the complaint, and no caller gets another's response.

Each test takes the advice from the text that was printed, and gives each of its lines to the gateway as an option.
"""
import json
import os
import re
import shutil
import subprocess
import uuid
from urllib.parse import quote

import pytest

from harness.client import Http1, request
from harness.gateway import MODULE, ROOT
from harness.idem import IDEM, idem
from harness.load import code
from harness.manual import find_recipe, find_table, find_text
from harness.ports import free_port
from harness.tokens import ISSUER, Signer, bearer, publish
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only

ALICE, BOB = bearer("alice"), bearer("bob")
ODD = "/it's(a)&`b`\"\\"


def typed(text):
    return subprocess.check_output(["sh", "-c", rf"printf '%s\0' {text}"], text=True).split("\0")[:-1]


def advice(said, pattern):
    """The words of every piece of advice that matches."""
    found = re.findall(pattern, said, re.M)
    assert found, said
    return [word for text in found for word in typed(text)]


def options(said, pattern):
    """The options for the lines of idem.conf that the advice has in quotes."""
    found = re.findall(pattern, said, re.M)
    assert found, said
    lines = [line for text in found for line in text[1:-1].split('" "')]
    return [word for name, value in (line.split(" ", 1) for line in lines) for word in (f"--{name}", value)]


def complaint(served):
    assert served.process.wait(30) != 0
    return served.said()


@pytest.fixture(autouse=True)
def without_the_variables_of_the_tests(monkeypatch):
    """The gateway takes them for misspelt settings."""
    for name in ("IDEM_STORE", "IDEM_MODULE"):
        monkeypatch.delenv(name, raising=False)


def notes(*words, **more):
    return "\n".join(re.findall("^# .*", idem("serve", "-u", "http://a", "--user", "root", *words, "--print-config", **more), re.M)[1:])


def keeps_callers_apart(served, *paths, alice=ALICE, bob=BOB):
    for path in paths:
        key = f"{uuid.uuid4()}-order"  # not a random key, which Idem refuses to another credential
        first, retry, other, nobody = (request(served, quote(path), key, headers=who) for who in (alice, alice, bob, []))
        assert (first.status, retry.replayed, other.status, other.replayed) == (200, True, 200, False), path
        assert nobody.status in (400, 401) and not nobody.replayed, path


def takes_webhooks(served, *paths):
    for path in paths:
        deliveries = [request(served, quote(path), body=b'{"id":"evt_1"}') for _ in range(2)]
        assert [(each.status, each.replayed) for each in deliveries] == [(200, False), (200, True)], path


def is_unguarded(served, *paths):
    return all(request(served, quote(path)).status == 200 for path in paths)


@pytest.fixture
def tokens(tmp_path):
    """The option, and two callers."""
    signer = Signer()
    return ("--token", str(publish(tmp_path / "jwks", signer.jwk))), {name: bearer(signer.token(sub=name)) for name in ("alice", "bob")}


# Contracts


@pytest.mark.parametrize("path", ["/v1/webhook", "/v1/webhook/", ODD])
def test_webhooks_get_a_scope_that_no_other_path_has(serve, path):
    stem, scope = path.rstrip("/"), "$http_authorization required"
    words = ["--contract", f"{path} stripe-webhooks", "--contract", f"{stem}/admin off"]
    words += options(notes(*words, "--scope", scope), "carry no credentials, add (.*)")
    assert notes(*words, "--scope", scope) == ""
    served = serve(*words, scope=scope).ready()
    takes_webhooks(served, path, f"{stem}/a")
    keeps_callers_apart(served, f"{stem}_endpoints", f"{stem}/admin", f"{stem}/admin/a", "/v1")


@pytest.mark.parametrize("more", [(), ("--scope", "$idempotency_caller required"), ("--set", "fallback_scope=$http_x_api_key"),
                                  ("--set", "token_claim=$account /sub", "--scope", "$account")])
def test_webhooks_need_no_token_and_every_other_path_does(serve, tokens, key, more):
    option, callers = tokens
    words = [*option, *more, "--contract", "/hooks stripe-webhooks"]
    words += options(notes(*words), "if the webhooks carry none, add (.*)")
    assert notes(*words) == ""
    served = serve(*words, scope=None).ready()
    takes_webhooks(served, "/hooks", "/hooks/a")
    keeps_callers_apart(served, "/hooks-admin", "/a", **callers)
    assert request(served, "/hooks-admin", key, headers=bearer("not.a.token")).status == 401


def test_webhooks_are_freed_from_a_former_scope_that_needs_the_token(serve, tokens):
    words = [*tokens[0], "--contract", "/hooks stripe-webhooks", "--set", "former_scope=$idempotency_caller"]
    takes_webhooks(serve(*words, *options(notes(*words), "the webhooks carry none, add (.*)"), scope=None).ready(), "/hooks")


def test_webhooks_are_freed_from_a_scope_that_needs_whoami(serve, tally):
    words = ["--whoami", "/me /id", "--scope", "$host $idempotency_user", "--set", "former_scope=$idempotency_user", "--contract", "/hooks stripe-webhooks"]
    takes_webhooks(serve(*words, *options(notes(*words), "no credentials, add (.*)"), scope=None).ready(), "/hooks")
    assert tally.count("/me") == 0


def test_the_advice_for_a_new_scope_keeps_the_records(serve, key):
    whoami = ["--whoami", "/me header=X-User", "--set", "/me set=$args h=X-User:$http_authorization"]
    with serve(scope=None) as served:
        request(served, "/a", key, headers=[("Authorization", "alice")])
    with serve(*whoami, *options(served.said(), 'add (".*") for one ttl'), scope=None) as served:
        assert [request(served, "/a", key, headers=[("Authorization", who)]).replayed for who in ("alice", "bob")] == [True, False]


def test_a_scope_of_a_shorter_path_is_noticed_too():
    words = ["--set", "/v1 scope=$http_a required", "--contract", "/v1/hooks stripe-webhooks"]
    assert notes(*words, *options(notes(*words), "credentials, add (.*)")) == ""


@pytest.mark.parametrize("setting", ["scope=$host", "token=off"])
def test_a_setting_for_webhooks_that_reaches_the_api_is_warned_of_at_the_start(serve, tokens, key, setting):
    option, callers = tokens if setting == "token=off" else (("--scope", "$http_authorization required"), {})
    words = [*option, "--contract", "/v1/webhook stripe-webhooks"]
    served = serve(*words, "--set", f"/v1/webhook {setting}", scope=None)
    if setting == "scope=$host":
        assert "[scope-is-place]" in complaint(served)
    else:
        with served:
            assert request(served, "/v1/webhook_endpoints", key, headers=ALICE).status == 200, "a path still is a prefix"
    words += options(served.said(), r" to /v1/webhook\*, .* replace that line with (.*)")
    served = serve(*words, scope=None).ready()
    takes_webhooks(served, "/v1/webhook")
    keeps_callers_apart(served, "/v1/webhook_endpoints", **callers)
    assert "setting-escapes" not in served.said()


@pytest.mark.parametrize("words,reached", [
    (("--contract", "/h/ stripe-webhooks", "--contract", "/h/api stripe", "--set", "/h/ scope=$host"), ["/h/api/"]),
    (("--contract", "/h stripe-webhooks", "--set", "/h scope=senders"), ["/h"]),
    (("--contract", "/h stripe-webhooks", "--set", "/h scope=$host required"), ["/h"]),
    (("--contract", "/h/ stripe-webhooks", "--set", "/h scope=$host"), ["/h"]),
    (("--contract", "/h/a stripe-webhooks", "--contract", "/h/b github-webhooks", "--set", "/h scope=$host"), ["/h", "/h"]),
    (("--contract", "/h/a stripe-webhooks", "--set", "/h scope=$http_x_api_key"), []),
    (("--contract", "/h/ stripe-webhooks", "--set", "/h/ scope=$host"), []),
    (("--contract", "/h stripe-webhooks", "--set", "/h scope=$host", "--guard", "/h/"), []),
    (("--contract", "/h stripe-webhooks", "--set", "/h scope=$http_x_sender required"), []),
    (("--contract", "stripe-webhooks", "--contract", "/h github-webhooks", "--set", "/h scope=$host"), []),
])
def test_the_warning_names_the_paths_that_are_exposed(words, reached):
    assert re.findall(r"outside its contract, to (\S+)\*", notes(*words)) == reached


def test_a_setting_that_a_contract_overrides_is_kept_for_that_contract_alone(serve):
    words = ["--policy", "/told", "--contract", "/v1/hooks stripe-webhooks", "--contract", "/v1/hooks2 github-webhooks",
             "--set", "ttl=1h", "--set", "/v1 ttl=2h", "--set", "fingerprint='$request_method'", "--set", "namespace=$uri"]
    words += options(notes(*words), "under /v1/hooks, .*to keep your value, add (.*)")
    assert re.findall(r"the setting (\w+) does not apply under /v1/hooks,(.*)", notes(*words)) == [("namespace", " because the contract sets it [option-ignored]")]
    served = serve(*words, scope=None).ready()
    assert [json.loads(request(served, f"/told{path}", method="GET", body=None, headers=[("Accept", "application/json")]).body)["expires_after_seconds"]
            for path in ("/v1/hooks/", "/v1/hooks2/")] == [7200, 7 * 86400]
    takes_webhooks(served, "/v1/hooks")
    keeps_callers_apart(served, "/v1/hooks-admin")


# Guards


@pytest.mark.parametrize("path", ["/b", ODD])
def test_a_path_with_a_setting_gets_its_guard(serve, path):
    words = ["--guard", "/a", "--set", f"{path} ttl=1h"]
    words += options(complaint(serve(*words)), 'add (".*") where you give the other guards')
    served = serve(*words, scope=None).ready()
    keeps_callers_apart(served, "/a", path)
    assert is_unguarded(served, "/c")


def test_a_contract_gets_a_guard_for_its_paths_alone(serve):
    words = ["--guard", "/a", "--contract", "/hooks stripe-webhooks", "--set", "/hooks proxy_read_timeout=5s"]
    words += options(complaint(serve(*words)), 'add (".*") where you give the other guards')
    words[5] = advice(notes(*words), "/hooks itself is not guarded, .* give that line the path (.*)")[0] + " proxy_read_timeout=5s"
    served = serve(*words, scope=None).ready()
    takes_webhooks(served, "/hooks", "/hooks/a")
    keeps_callers_apart(served, "/a")
    assert is_unguarded(served, "/hooks-admin")


@pytest.mark.parametrize("observe", ["off", "on"])
def test_a_guard_below_an_exemption_is_like_the_others(serve, observe):
    words = ["--observe", observe, "--guard", f"/a{ODD}", "--set", "/a idempotency=off"]
    words += options(complaint(serve(*words)), 'or add (".*")')
    served = serve(*words, scope=None).ready()
    assert is_unguarded(served, "/a", "/a/c")
    if observe == "on":
        assert is_unguarded(served, f"/a{ODD}")
    else:
        keeps_callers_apart(served, f"/a{ODD}")


@pytest.mark.parametrize("guard", ["/a", "/a/b c"])
def test_no_setting_is_advised_that_would_be_refused(serve, guard):
    assert complaint(serve("--guard", guard, "--set", "/a idempotency=off")).endswith("remove one\n")


def test_a_longer_path_gets_its_own_backend(serve, tally):
    backend = f"proxy_pass=http://127.0.0.1:{tally.port}/v1"
    words = ["--set", f"/a/ {backend}/", "--set", "/a/b ttl=1h"]
    path, = advice(complaint(serve(*words)), r"give (\S+) a proxy_pass of its own")
    keeps_callers_apart(serve(*words, "--set", f"{path} {backend}/b", scope=None).ready(), "/a/b", "/a/c")
    assert (tally.count("/v1/b"), tally.count("/v1/c")) == (2, 2)


@pytest.mark.parametrize("text", ["http ttl=1h", "contract /a idempotency=keys"])
def test_a_place_that_cannot_have_a_directive_is_omitted(serve, text):
    word, = advice(complaint(serve("--set", text)), r'omit ("\w+")')
    keeps_callers_apart(serve("--set", text.removeprefix(f"{word} "), scope=None).ready(), "/a")


# Callers


def test_the_notes_on_the_default_scope_name_options_that_work(serve, tokens):
    with serve(scope=None) as served:
        said = wait_until(lambda: "for one ttl" in served.said() and served.said())
    words, callers = tokens
    with serve(*words, *options(said, 'add (".*") for one ttl'), scope=None) as served:
        keeps_callers_apart(served, "/a", **callers)


def test_tokens_can_be_renewed_and_their_issuer_can_be_down(serve, tally, key, tmp_path):
    signer = Signer()
    url = f"http://127.0.0.1:{tally.port}/jwks?is=jwks"
    with serve(scope=None) as served:
        said = wait_until(lambda: "for one ttl" in served.said() and served.said())
    option, caller = options(said, 'write ("caller oidc .*?")')
    words = [option, caller.replace("ISSUER", f"{ISSUER} keys={url}").replace("AUDIENCE", "payments")]
    tally.bodies["jwks"] = b"down"
    words += ["--" + advice(complaint(serve(*words, scope=None)), r"with a line (\S+), a gateway can restart")[0], f"{tmp_path}/kept"]
    for tally.bodies["jwks"], replayed in ((json.dumps({"keys": [signer.jwk]}).encode(), False), (b"down", True)):
        with serve(*words, scope=None) as served:
            assert request(served, "/a", key, headers=bearer(signer.token())).replayed == replayed
            keeps_callers_apart(served, "/a", alice=bearer(signer.token()), bob=bearer(signer.token(sub="bob")))


def test_a_scope_with_spaces_is_put_in_quotes_unless_it_is_required(serve, key):
    option, scope = advice(complaint(serve(scope="user $http_authorization")), "with spaces, write (.*)")
    with serve(f"--{option}", scope.replace("EXPRESSION", "user $http_authorization"), scope=None) as served:
        assert [request(served, "/a", key, headers=who).replayed for who in (ALICE, BOB, ALICE)] == [False, False, True]
    said = complaint(serve(scope="$http_a $http_b required"))
    assert "EXPRESSION" not in said and 'use a "map" that is empty for anonymous callers' in said


# The process


def test_the_cures_for_a_gateway_that_does_not_start_work(tally, tmp_path, certificate):
    """One complaint after the other.  A name in capitals stands for the operator's value."""
    api = f"https://127.0.0.1:{tally.port}"
    words = {"http2": "on", "module": "/nowhere", "nginx": "/nowhere", "store": "memory:", "user": "root", "listen": f"127.0.0.1:{free_port()}"}
    env = {**os.environ, "TMPDIR": "/nowhere"}

    def check():
        return subprocess.run([IDEM, "serve", *(f"--{name}={value}" for name, value in words.items()), "--check"],
                              env=env, capture_output=True, text=True, check=False)

    for settings, pattern, values in ((words, r'such as "(\S+) http://', [api]), (words, r'lines "(\S+)" and "(\S+)"', certificate),
                                      (words, r'write "(\S+) NAME', ["localhost"]), (env, r"set (\w+) to a writable directory", [str(tmp_path)]),
                                      (words, r'write "(\S+) FILE', [MODULE]), (words, r'write "(\S+) PROGRAM', [shutil.which("nginx")])):
        said = check().stderr
        assert re.search(pattern, said), said
        settings.update(zip(re.search(pattern, said).groups(), values))
    assert check().returncode == 0


def test_addresses_are_written_as_advised(serve, tally):
    port = free_port()
    status, = advice(complaint(serve("--status", str(port))), r"use (\S+) to allow only this machine")
    words = advice(complaint(serve(f"127.0.0.1:{tally.port}", upstream=None)), "if that is the API, pass (.*)")
    served = serve(*words, "--status", status, upstream=None, scope=None).ready()
    keeps_callers_apart(served, "/a")
    served.port = port
    assert request(served, "/healthz", method="GET", body=None).status == 200
    assert advice(complaint(serve("[::1]:9/a&b")), "if that is the API, pass (.*)") == ["--upstream", "http://[::1]:9/a&b"]


def test_settings_without_effect_get_one(serve, tmp_path):
    store, log = f"lmdb:{tmp_path}/shared", tmp_path / "log"
    words = ["--log-format", "json", "--set", "status deny=all"]
    said = notes(*words, "--set", f"http access_log={log}", env={"IDEM_GUARD": "/a"})
    idem("serve", "-u", "http://a", "--print-config", env={"IDEM_STORE_URI": store}, code=2)
    said += idem.said
    (name,), (option,) = advice(said, r'write the format\'s name, ("\w+"), after the file name'), advice(said, r"no effect without a line (\S+)")
    words += ["--set", f"http access_log={log} {name}", f"--{option}", f"127.0.0.1:{free_port()}"]
    env = {advice(said, r"set (\w+) or write")[0]: store, advice(said, r"the variable is called (\w+)")[0]: "/a"}
    assert notes(*words, env=env) == ""
    with serve(*words, env=env, own_store=False, scope=None) as served:
        keeps_callers_apart(served, "/a")
        assert is_unguarded(served, "/b")
    assert len([json.loads(line) for line in log.read_text().splitlines()]) == 5 and len(idem("list", "--store", store, "--json").splitlines()) == 2


@pytest.mark.root
@pytest.mark.release
def test_a_store_of_another_user_is_shared_as_advised(serve, open_place):
    os.mkdir(f"{open_place}/keys")
    shutil.chown(f"{open_place}/keys", "nobody")
    words = options(complaint(serve(directory=open_place, user="www-data")), 'write (".*") to share it')
    keeps_callers_apart(serve(*words, directory=open_place, user=None, scope=None).ready(), "/a")


# The manual


def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as text:
        return text.read()


def test_the_examples_of_places_work_together(serve, tmp_path, key):
    (tmp_path / "maps.conf").write_text("")
    helped = " ".join(idem("serve", "--help").split())
    cells = re.findall(r"\| (`[^|]*`) \|$", find_table("| Place |"), re.M)
    texts = {*re.findall("`([^`]+)`", " ".join(cells)), *re.findall(r"as in '((?:contract )?/[^']+)'", helped),
             *re.findall(r"\\fB(\w+=\w+)\\fR means", read("cli/idem.1.in"))}
    assert len(texts) >= 9
    lines = ["contract /hooks github-webhooks", "scope $http_x_api_key required", 'label ""', "set upstream least_conn"]
    assert all(find_text(f"(?:`|^)({re.escape(line)})(?:`|$)") for line in lines)
    (tmp_path / "idem.conf").write_text("\n".join(lines))
    words = ["--config", str(tmp_path / "idem.conf"), "--status", f"127.0.0.1:{free_port()}",
             *(word for text in texts for word in ("--set", text.replace("/etc/idem", str(tmp_path))))]
    served = serve(*words, scope=None).ready()
    keeps_callers_apart(served, "/orders", "/hooks2", alice=[("X-Api-Key", "alice")], bob=[("X-Api-Key", "bob")])
    assert [request(served, "/hooks", headers=[("X-GitHub-Delivery", key)]).replayed for _ in range(2)] == [False, True]
    assert is_unguarded(served, "/orders/quote") and not re.search("warning|webhooks to", served.said())


def test_the_example_of_a_file_works(serve, tally, tmp_path, key):
    (tmp_path / "idem.conf").write_text(find_recipe("text", "prefixes").replace("9000", str(tally.port)))
    served = serve("--config", f"{tmp_path}/idem.conf", upstream=None, scope=None).ready()
    keeps_callers_apart(served, "/orders", "/hooks2")
    assert [request(served, "/hooks", headers=[("Webhook-Id", key)]).replayed for _ in range(2)] == [False, True]


def test_the_differences_can_be_changed_as_the_manual_says(serve, tally, key):
    rows = find_table("| Difference |")
    texts = re.findall(r"`((?:server|/\w+) \w+=[^`]+)`", rows)
    served = serve(*(word for text in texts for word in ("--set", text.replace("…", "5m"))), scope=None).ready()
    keeps_callers_apart(served, "/a", "/uploads", "/uploads2")
    target = "/b?h=Server:api&h=X-Accel-Redirect:/file"
    response = request(served, target, key, headers=[*ALICE, ("Cookie", "c" * 40000), ("api_key", "1")])
    assert (response.get("Server"), response.get("X-Accel-Redirect"), tally.seen("/b")[0].header("api_key")) == ("api", "/file", ["1"])
    with Http1(served.port) as client:
        client.send("/c", body=b"", length=100 << 20, headers=ALICE)
        assert code(client.read()) == "key-missing", "and not 413"
