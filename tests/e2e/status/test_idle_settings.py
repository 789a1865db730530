"""A setting that has no effect is named at the start, unless some route uses it."""
import re
import subprocess

import pytest

from harness.client import request
from harness.embedded import Service
from harness.gateway import MODULE
from harness.idem import IDEM
from harness.node import run_node

pytestmark = pytest.mark.as_written

HOOKS = "idempotency_contract github-webhooks;"
# A setting, a route where it is idle, and one that uses it.
IN_GATEWAY = [
    ("edits off", "", "idempotency_contract double-submit;"),
    ("window 3s", "", "idempotency_contract double-submit;"),
    ("waiters 3", "idempotency_wait 0;", ""),
    ("ask_proof strict", "", "idempotency_in_doubt ask=/ask;"),
    *((setting, HOOKS, "") for setting in ("anonymous refuse", "new_credential refuse", "other_host refuse")),
]


def find_idle(said):
    return re.findall(r'"([\w.]+)" has no effect where it is set', said)


@pytest.fixture
def check(nginx):
    def run(general, *routes):
        server = "".join(f"location /{number} {{ idempotency keys; {own} proxy_pass http://127.0.0.1:1; }}" for number, own in enumerate(routes))
        code, said = nginx(general + server, run=False).test()
        assert code == 0, said
        return find_idle(said)

    return run


@pytest.mark.parametrize("setting, idle, using", IN_GATEWAY)
def test_the_module_names_a_setting_that_no_location_uses(check, setting, idle, using):
    directive, names = f"idempotency_{setting};", [f"idempotency_{setting.split()[0]}"]
    assert check(directive, idle, idle) == check("", directive + idle) == names
    assert check(directive, idle, using, idle) == []


def test_a_locations_own_value_is_idle_although_another_is_used(check):
    assert check("idempotency_window 3s;", "idempotency_window 4s;", "idempotency_double_submit on;") == ["idempotency_window"]


def test_defaults_contracts_and_what_happens_anyway_are_not_idle(check):
    assert check("", HOOKS) == check("", HOOKS + "idempotency_new_credential execute;") == []
    assert check("idempotency_contract double-submit;", "idempotency_namespace $uri body;") == []


def check_file(tmp_path, *lines):
    (tmp_path / "idem.conf").write_text("\n".join(["upstream http://127.0.0.1:1", "store memory:", "caller shared", *lines]))
    done = subprocess.run([IDEM, "serve", "--module", MODULE, "--config", tmp_path / "idem.conf", "--check"], capture_output=True, text=True, check=True)
    return [line for line in done.stderr.splitlines() if "[option-ignored]" in line]


def test_idem_conf_may_have_a_setting_for_only_some_routes(tmp_path):
    line, = check_file(tmp_path, "window 3s", "route POST /a", "route POST /b")
    assert find_idle(line) == ["window"]
    assert check_file(tmp_path, "window 3s", "route POST /a", "route POST /b contract=double-submit") == []


@pytest.mark.parametrize("name, value", [("ttl", "30d"), ("fingerprint_body", "json ignore=/sign")])
def test_a_line_that_every_routes_contract_overrides_is_named_with_its_cure(tmp_path, name, value):
    general, hooks = f"{name.replace('_', '-')} {value}", "route POST /a contract=standard-webhooks"
    line, = check_file(tmp_path, general, "required off", hooks, "route POST /b contract=github-webhooks")
    assert f'write {name}="..." on that route' in line
    assert check_file(tmp_path, f'{hooks} {name}="{value}"') == []
    for other in "route POST /c", "guard /c":
        assert check_file(tmp_path, general, hooks, other) == []


@pytest.mark.parametrize("line", [
    "fingerprint-body json ignore=/events/*/attempt", "fingerprint-body json only=/items/*/sku", "fingerprint-body json ignore=/events[*]/n",
    "fingerprint-body json ignore=/events[0]/n", "fingerprint-body json ignore=/sent_*", "fingerprint-body json ignore=/time,/sign",
    "key body=/events/*/id", "outcome not-executed body=/errors/*/code=BUSY"])
def test_a_pointer_in_another_syntax_is_named_once(tmp_path, line):
    said, = check_file(tmp_path, line, "route POST /a", "route POST /b")
    assert "is taken literally" in said and "~*" in said


def test_patterns_and_the_fields_of_forms_are_good_pointers(tmp_path):
    assert check_file(tmp_path, "fingerprint-body json ignore=/events/~*/attempt ignore=/~* ignore=/order[token] ignore=/tags[] ignore=/a.b") == []


def test_a_shared_caller_stops_no_double_submit(tmp_path):
    for caller in "shared", '"shared tenant=host"':
        line, = check_file(tmp_path, f"route POST /a contract=double-submit caller={caller}")
        assert "only browsers are guarded without a key" in line and "POST /a" in line
    assert check_file(tmp_path, 'route POST /a contract=double-submit caller="header X-Device"', "route POST /b caller=shared") == []


def test_the_summary_says_so_of_a_general_caller(serve, tally):
    gateway = serve("--caller", "shared", "--contract", "double-submit", scope=None).ready()
    assert [request(gateway, "/a").status for _ in range(2)] == [200, 200] and tally.count("/a") == 2
    assert "a shared caller has no effect on double submits" in gateway.said()


@pytest.mark.parametrize("settings, names", [({"json": 1}, []), ({"json": 0}, ["settings.body_rules"])])
def test_the_adapter_names_json_without_a_limit_once(tmp_path, settings, names):
    service = Service(tmp_path, "threads", "memory:", **settings).start()
    try:
        for key in "ab":
            request(service, "/a", key, headers=[("Authorization", "ann")])
    finally:
        service.stop()
    assert find_idle(service.said()) == names


@pytest.mark.release
def test_node_names_only_a_routes_own_options():
    said = run_node("-e", """
        require("node:diagnostics_channel").subscribe("idem:warning", ({ message }) => console.log(message));
        const shared = { askProof: "strict", otherHost: "refuse" };
        const idem = require("idem-middleware").createIdem({ store: "memory:", scope: (req) => req.user.id, ...shared });
        idem.guard({ askProof: "strict", ask() {} });
        idem.guard({ contract: "github-webhooks" });
        idem.guard({ askProof: "strict" });
        idem.fetch(() => {}, { contract: "github-webhooks", newCredential: "refuse" });
        idem.guard({ contract: "standard-webhooks", eventId: "body=/events/0/id", ignore: ["/events/~*/n"] });
        idem.guard({ contract: "standard-webhooks", eventId: "body=/events/*/id", ignore: ["/events[*]/n"] });
        const app = require("fastify")();
        app.register(idem.fastify, { askProof: "strict" }).ready().then(() => idem.close());""")
    assert find_idle(said) == ["askProof", "newCredential", "ignore", "eventId"]
