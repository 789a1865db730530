"""idem check with endpoints that redirect, or that need a new name each time."""
import collections
import hashlib
import re

import pytest

from harness.check import ALICE, CALLERS, CHARGE, check, run, shop

assert shop

EXPIRED = ("--other-caller", "Authorization: Bearer expired", "--renewed", "Authorization: Bearer mistyped")


def sweep(*values):
    return pytest.param(*values, marks=pytest.mark.sweep)


@pytest.fixture
def form(shop):
    """A shop that answers everything with a redirect."""

    def start(result="/orders/{id}", login="/login", status=303, **settings):
        def redirect(request):
            code, body = api.serve(request)
            return status, b"", ("Location", result.format(**body) if code == 201 else login if code == 401 else "/orders/new")

        api = shop(work=0, intercept=redirect, result=lambda number, request: {
            "id": number, "user": api.callers[request.headers["Authorization"]]}, **settings)
        return api

    return start


@pytest.mark.parametrize("status,login", [
    (302, "/admin/login/?next=/charges"), (302, "/users/sign_in"), (303, "/session/new"), (307, "/api/auth/signin"),
    (302, "/anmelden?weiter=%2Fcharges"), (302, "/o/authorize?response_type=code&state=zqx"), (303, "/idp?SAMLRequest=zqx"),
    (302, "/#/login"), (302, "/Account/LogOn")])
def test_a_redirect_to_a_login_is_no_success(form, status, login):
    api = form(status=status, login=login)
    said = run(api.url, *CHARGE, "--yes", code=3)
    assert f"got {status} to a login page. Give valid credentials" in said and "zqx" not in said and len(api.requests) == 1


@pytest.mark.parametrize("answer", [(302, b"", ("Location", "/")), (200, {"errors": [{"message": "log in"}]}),
                                    (200, {"error": 0.5})])
def test_the_count_reveals_any_other_refusal_that_looks_like_a_success(shop, answer):
    api = shop(intercept=lambda _: answer)
    said = run(api.url, *CHARGE, "--count", api.count, "--settle", "0", "--yes", code=3)
    assert "may be a refusal" in said and "did not raise the count" in said and len(api.requests) == 1


@pytest.mark.parametrize("status,result", [(302, "/login"), sweep(303, "/orders/{id}"), sweep(302, "/admin/auth/user/"),
                                           sweep(303, "/{user}/orders/{id}"), sweep(302, "/thanks?order={id}")])
def test_a_redirect_after_an_effect_is_a_success(form, status, result):
    """Duplicates wait, because a redirect for "in progress" looks like any other refusal."""
    report = check(form(result, "/login?next=/charges", status, waits=True), settle="1s" if result != "/login" else "300ms")
    assert report.json["verdict"] == "passed"
    assert report.evidence["no-credentials"].endswith(f"refused with {status} to a login page")


@pytest.mark.parametrize("login,counted", [("/login", False), ("/", False), sweep("/login", True), sweep("/", True)])
def test_callers_who_are_sent_to_the_login_prove_nothing(form, login, counted):
    report = check(form(login=login), *ALICE, *CHARGE, *EXPIRED, counted=counted)
    assert not report.failed and {"other-caller", "renewed"} <= report.untold


@pytest.mark.sweep
@pytest.mark.parametrize("fault,rule", [("no guard", "retry"), ("no scope", "other-caller"), ("replay before authentication", "no-credentials")])
def test_redirects_hide_no_fault(form, fault, rule):
    assert rule in check(form(fault=fault), counted=False).failed


def test_a_redirect_back_to_the_form_is_no_execution(form):
    api = form()
    execute = api.execute
    api.execute = lambda *both: execute(*both) if len(api.requests) == 1 else (422, {})
    report = check(api, counted=False)
    assert not report.failed and {"new-key", "other-caller"} <= report.untold


def name_in(request):
    return re.search(r"\d{10}|taken", f"{request.path} {request.body} {request.headers['Slug']}")[0]


@pytest.fixture
def registry(shop):
    """A shop that executes each name once, or once for each caller."""

    def start(per_caller=False, result=lambda number, request: {"id": f"r_{number}", "name": name_in(request)}, **settings):
        api, owners = shop(work=0, result=result, **settings), {}
        execute = api.execute

        def register(request, *more):
            name = (per_caller and api.callers[request.headers["Authorization"]], name_in(request))
            return execute(request, *more) if owners.setdefault(name, request) is request else (422, {"error": f"r{name[1]} exists"})

        api.execute = register
        return api

    return start


@pytest.mark.sweep
def test_an_endpoint_that_needs_new_names_passes_with_the_placeholder(registry):
    assert "{{unique}}" in check(registry(), *ALICE, "-d", "name=taken", counted=False).evidence["new-key"]
    report = check(registry(missing=None, key_max=1000), *ALICE, *CALLERS, "-d", "name=r{{unique}}&amount=1", settle="300ms")
    assert report.json["verdict"] == "passed" and not report.not_tried


@pytest.mark.parametrize("path,words", [
    ("", ("--json", '{"invoice":{{unique}},"amount":1}')),
    ("", ("--data-urlencode", "name=a {{unique}}", "--other-data", "name=b{{unique}}")),
    ("/{{unique}}?a={{unique}}", ("--data-binary", "@body", "-H", "Slug: {{unique}}")),
    sweep("", ("--data-raw", "name={{unique}}")), sweep("/r-{{unique}}", CHARGE)])
def test_each_operation_has_one_value_of_its_own(registry, tmp_path, monkeypatch, path, words):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "body").write_bytes(b"amount=1&a=\0{{unique}}\xff{{unique}}")
    api, values = registry(), collections.defaultdict(set)
    api.url += path
    assert {"new-key", "replay", "other-body"} <= check(api, *ALICE, *words, counted=False).passed
    for request in api.requests:
        sent = f"{request.path} {request.body.decode('latin-1')} {request.headers['Slug']}"
        assert "unique" not in sent
        values[api.key_of(request)] |= {*re.findall(r"\d{10}(?!\d)", sent)}
    assert all(len(each) == 1 for each in values.values()) and len(set.union(*values.values())) == len(values)


def test_the_placeholder_is_announced_and_cannot_change_the_host(shop):
    api = shop()
    assert f"POST {api.url}/r-{{{{unique}}}}\n" in run(api.url + "/r-{{unique}}", code=1, input=b"")
    for host in ("{{unique}}.localhost", "%7B%7Bunique%7D%7D.localhost"):
        assert "the URL is not valid" in run(f"http://{host}/", code=2, input=b"")


@pytest.mark.sweep
@pytest.mark.parametrize("per_caller", [False, True])
@pytest.mark.parametrize("make_id", [lambda name: "r" + name, lambda name: hashlib.sha256(name.encode()).hexdigest()], ids=["echo", "hash"])
def test_an_id_that_follows_from_the_name_is_no_leak(registry, per_caller, make_id):
    api = registry(per_caller, lambda _, request: {"id": make_id(name_in(request))})
    assert not check(api, *ALICE, *CALLERS, "-d", "name=r{{unique}}", counted=False).failed


@pytest.mark.sweep
@pytest.mark.parametrize("fault,rule", [("no scope", "other-caller"), ("no fingerprint", "other-body")])
def test_the_placeholder_hides_no_fault(registry, fault, rule):
    assert check(registry(fault=fault), *ALICE, *CALLERS, "-d", "name=r{{unique}}", counted=False).failed == {rule}
