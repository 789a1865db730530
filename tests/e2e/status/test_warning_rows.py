"""Each warning of a gateway reaches every place where operators look, can be silenced, and ends with the cure that it prints."""
import contextlib
import itertools
import pathlib
import re
import socket
import subprocess

import pytest

from harness.client import request
from harness.gateway import ROOT
from harness.packaged import load_module
from harness.postgres import postgres
from harness.redis import Redis
from harness.service import Service
from harness.status import LOCATION, samples, status
from harness.stores import store_line
from harness.tokens import publish
from harness.tools import tool
from harness.wait import wait_until
from warning_cases import ADMIN_TOKEN, AT_START, IN_REQUESTS, REFUSED, SIGNER, WORDS, Case, call, choose, make_call, preload_network_disk, read_table

ECHO = load_module("ngx_http_echo")
FOREIGN = f"load_module {tool('libforeign_module.so')};"
CLAIM = "idempotency_in_doubt retry; proxy_set_header Idempotency-Claim $idempotency_claim;"
IN_MAKE_TEST = {"scope-never-empty", "second-backend", "sender-token", "status-public"}

# The codes without a case here.
OF_SERVE = {"proxy-untrusted", "option-ignored", "webhooks-refused", "setting-escapes", "slashless-unguarded",
            "jwks-without-tls", "upstream-unnamed"}  # test_serve_warnings.py
# protocol/test_probe.py, tests/helpers/test_outcomes.py, and serve/test_missing_routes.py
ELSEWHERE = ["probe-wrong", "probe-wrong", "rejection-committed", "route-missing"]
BELOW = {"store-volatile", "store-on-network", "no-record", "redirect-committed", "rejection-committed"}


@pytest.fixture
def play(nginx, tally, tmp_path):
    """Starts a case's gateway, and makes its calls."""
    publish(tmp_path / "jwks.json", SIGNER.jwk)
    publish(tmp_path / "weak.json", SIGNER.jwk, {"kty": "oct", "kid": "weak", "k": "AAAA"})
    (tmp_path / "token").write_text(ADMIN_TOKEN)
    (tmp_path / "short").write_text("short")
    numbers = itertools.count()

    def configure(setup, silenced):
        location, server, http, main = (setup + "|||").split("|")[:4]
        server = f"location / {{ idempotency keys; {location} {'PASS' * ('proxy_pass' not in location)} }} {server} {LOCATION}"
        http += store_line() * ("store keys" not in http) + f"idempotency_silence {silenced or 'none'};" * ("SILENCED" not in http)
        http += f"log_format codes $idempotency_log_warnings; access_log codes{next(numbers)} codes;"
        for word, text in {**WORDS, "API": "http://127.0.0.1:PORT", "PORT": tally.port, "SILENCED": silenced, "DIR": tmp_path}.items():
            server, http = (part.replace(word, str(text)) for part in (server, http))
        return {"server": server, "http": http, "main": ECHO * ("LATER" in main), "modules": ECHO * ("EARLIER" in main) + FOREIGN * ("FOREIGN" in main)}

    def send(gateway, calls, is_cured):
        count = len(gateway.results()) + sum(not isinstance(each, float) for each in calls)
        for each in calls:
            if isinstance(each, bytes):
                with socket.create_connection(("127.0.0.1", gateway.port)) as client:
                    client.sendall(each)
            else:
                make_call(gateway, each, is_cured)
        wait_until(lambda: len(gateway.results()) >= count)

    def start(case, is_cured=False, silenced=""):
        setup = choose(case.setup, is_cured)
        gateway = nginx(**configure(setup if case.before is None else case.before, silenced), workers=1)
        if case.before is not None:
            send(gateway, case.calls, is_cured)
            gateway.parts.update(configure(setup, silenced))
            assert gateway.reload() == "reloaded"
        send(gateway, case.calls, is_cured)
        return gateway

    return start


def find_places(gateway, case):
    """Tells for each place whether it shows the warning."""
    request(gateway, "/b" if case.code == "not-enforced" else "/a", None, headers=call(who={"exp": None})["headers"])
    counts = [value for (name, labels), value in samples(gateway).items() if name == "idempotency_warnings" and ("code", case.code) in labels]
    return {"error log": f"[{case.code}]" in (gateway.log() if case.calls else gateway.test()[1]),
            "status page": case.code in [each["code"] for each in status(gateway)["warnings"]],
            "metric": counts != [0],
            "access log": any(case.code in path.read_text() for path in pathlib.Path(gateway.dir).glob("codes*"))}


def check(play, case, cure=lambda: None):
    gateway = play(case)
    (warning,) = wait_until(lambda: [each for each in status(gateway)["warnings"] if each["code"] == case.code], 5)
    assert case.says in warning["cure"] and not re.search(r"{(subject|detail|location)", warning["problem"] + warning["cure"])
    assert [place for place, shows in find_places(gateway, case).items() if not shows] == []
    assert [place for place, shows in find_places(play(case, silenced=case.code), case).items() if shows] == []
    cure()
    assert status(play(case, is_cured=True))["warnings"] == []


@pytest.mark.parametrize("case", [pytest.param(case, id=case.code, marks=[pytest.mark.release] * (case.code not in IN_MAKE_TEST))
                                  for case in AT_START + IN_REQUESTS])
def test_a_warning_is_shown_silenced_and_cured(play, case):
    check(play, case)


@pytest.mark.parametrize("case", REFUSED, ids=lambda case: case.code)
def test_a_setting_that_defeats_the_guard_is_refused_until_it_is_silenced_or_cured(play, case):
    with pytest.raises(Exception, match=rf"\[emerg\].*{re.escape(case.says)}.*idempotency_silence {case.code};"):
        play(case)
    assert status(play(case, silenced=case.code))["warnings"] == status(play(case, is_cured=True))["warnings"] == []


@pytest.mark.release
def test_so_is_a_redis_that_would_restart_empty(play):
    redis = Redis("--appendonly", "no")
    try:
        check(play, Case("store-volatile", "appendonly yes", f"| | idempotency_store keys redis://127.0.0.1:{redis.port};", [call(key="NEW")]),
              lambda: subprocess.run(["redis-cli", "-p", str(redis.port), "config", "set", "appendonly", "yes"], check=True))
    finally:
        redis.stop()


@pytest.mark.release
def test_so_is_a_store_on_a_network_disk(play, monkeypatch):
    for name, value in preload_network_disk().items():
        monkeypatch.setenv(name, value)
    check(play, Case("store-on-network", "local disk", "| | idempotency_store keys lmdb:DIR/<<nfs>>keys>>?size=8m&sync=process;", [call(key="NEW")]))


@pytest.mark.release
@pytest.mark.postgres_only
@pytest.mark.parametrize("case", [
    Case("no-record", "does not send $idempotency_claim", f"<<{CLAIM}>>>>", [call(key="NEW")]),
    Case("redirect-committed", "answer 303", CLAIM + "idempotency_silence no-record SILENCED;",
         [call("status=<<307>>303>>&h=Location:/b", "NEW")])], ids=lambda case: case.code)
def test_so_is_a_mistake_in_a_transaction(play, case):
    check(play, case)


@pytest.mark.release
@pytest.mark.postgres_only
@pytest.mark.parametrize("route, rejection", [
    ("idempotency_contract standard-webhooks; idempotency_key $http_idempotency_key;", 400),
    ("idempotency_outcome not-executed status=409;", 409)], ids=["event", "rule"])
def test_so_is_a_rejection_that_was_committed(play, route, rejection):
    with contextlib.closing(Service(postgres())) as service:
        service.schema = f"rejections_{rejection}"
        postgres().make_schema(service.schema, 3, "-v", "service=service")
        setup = (f"{route} {CLAIM}"
                 f"proxy_pass http://127.0.0.1:{service.port}; | | idempotency_store keys {postgres().uri(service.schema)};")
        deliveries = [call(script, "NEW", None) for script in ("finish=200", f"finish={rejection}&status={rejection}<<>>&end=rollback>>")]
        check(play, Case("rejection-committed", "roll back", setup, deliveries))


def test_every_row_has_a_case_and_every_code_one_harm(nginx):
    rows = read_table("warnings")
    codes = {row["code"] for row in rows if "gateway" in row}
    # Most rows that share a code are one at the start and one in requests. "idem serve" has two more for option-ignored, and pointers one.
    # Two rows of key-unreadable are both in requests, and so are three of key-not-found.
    tested = [*{case.code for case in REFUSED + AT_START}, *{case.code for case in IN_REQUESTS}, *OF_SERVE, *["option-ignored"] * 2, "key-unreadable",
              *["key-not-found"] * 2, *BELOW, *ELSEWHERE]
    assert sorted(row["code"] for row in rows if "gateway" in row) == sorted(tested)
    assert len({(row["code"], row["harm"]) for row in rows}) == len({row["code"] for row in rows})
    assert codes == set(re.search(r"one of (.*) in /", nginx("idempotency_silence typo;", run=False).test()[1])[1].split(", "))


def test_nothing_else_warns_at_the_start():
    """A line that is logged directly would reach neither the report nor the status page."""
    failures = ("will miss", "is in use in another")  # of the machine, not of the configuration
    calls = [(path, line) for path in pathlib.Path(ROOT).glob("nginx/*/*.c")
             for line in re.findall(r"\w+\([^;]*?NGX_LOG_WARN[^;]*?\bcf\b.*?\);", path.read_text(), re.S)]
    assert calls, "the pattern no longer finds those failures"
    for path, line in calls:
        assert any(words in line for words in failures), f"{path}: give this a row in warnings.def"


def test_a_directive_warns_once_and_only_of_the_locations_that_use_it(nginx, tally):
    own = {"a": "", "b": "", "cured": "idempotency_scope $http_a;", "meant": "idempotency_silence scope-never-empty;",
           "off": "idempotency off;", "hooks": "idempotency_contract github-webhooks;"}
    gateway = nginx("idempotency keys; idempotency_scope $host$http_a required;" + LOCATION +
                    "".join(f"location /{name} {{ {text} proxy_pass http://127.0.0.1:{tally.port}; }}" for name, text in own.items()))
    assert sorted(each["location"] for each in status(gateway)["warnings"]) == ["/a", "/b"]
    assert len(re.findall(r"\[scope-never-empty\] in \S+nginx.conf:\d+\n", gateway.test()[1])) == 1


def test_the_metrics_have_the_labels_that_the_manual_lists(play):
    found = samples(play(Case("", "", "TOKEN;", [call(who={})])))
    for row in read_table("metrics"):
        served = [dict(labels) for name, labels in found if name in (row["name"], row["name"] + "_total", row["name"] + "_bucket")]
        listed = dict(label.partition("=")[::2] for label in row["labels"].split())
        for labels in served:
            assert set(labels) | {"store", "zone"} == set(listed) | {"store", "zone"}
            assert [name for name, values in listed.items() if values and labels[name] not in values.split(",")] == []
