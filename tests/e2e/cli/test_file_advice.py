"""The user of idem.conf gets each cure in the words of that file, and the file accepts every line that a cure prints."""
import json
import re
import subprocess
import urllib.request

import pytest

from harness.gateway import BUILD
from harness.ports import free_port
from harness.tokens import ISSUER, Signer, publish
from harness.wait import wait_until
from observer import REPORT, new_key, start_user

user = pytest.fixture(start_user, name="user")

CALLER = "caller header Authorization"
WORDS_OF_NGINX = re.compile(r"\$|\bmap\b|auth_request|idempotency_|\blocation\b|idem serve:|(?<![\w-])--(?!retry|replace)[a-z]")
QUOTED = re.compile(r'"([^"]*)"')
# The texts in quotes that are no lines: headers, commands, words of the log, and parts of a line that the user has written.
NO_LINE = re.compile(r"Idempotency-Outcome: .*|idem (key|report|resolve .*)|is in doubt|GET|json|(ignore|host)=(NAME)?|error_page|non_idempotent")


def list_rows():
    return map(json.loads, subprocess.check_output([f"{BUILD}/scripts/docs/tables"]).splitlines())


def list_cures():
    return [row["file"] for row in list_rows() if "file" in row]


def make_lines(text, jwks):
    """Returns the lines that a user writes for a text in quotes."""
    blanks = {"ISSUER": f"{ISSUER} keys={jwks}", "NAME=VALUE": "ttl=1d", "ADDRESS": "10.0.0.1", "URI": "memory:", "STATUSES": "409", "…": "X-Tenant"}
    for blank, value in blanks.items():
        text = text.replace(blank, value)
    if text.startswith("tenant="):
        return [f"{CALLER} {text}"]
    if re.match(r"[\w-]+=", text):
        return [f"route POST /pay {text}"]
    return [text, "contract /PATH stripe"] if text.startswith("set contract") else [text]


def test_no_cure_for_the_file_has_the_words_of_nginx():
    assert len(list_cures()) > 100 and [cure for cure in list_cures() if WORDS_OF_NGINX.search(cure)] == []


def check_lines(user, cures):
    """Gives each text in quotes to --check, and returns how many there are."""
    jwks, refused = publish(user.home / "jwks.json", Signer().jwk), {}
    texts = {text for cure in cures for text in QUOTED.findall(cure) if not NO_LINE.fullmatch(text)}
    for text in texts:
        lines = make_lines(text, jwks)
        user.write_file()
        file, name = user.home / "idem.conf", lines[0].split()[0]
        usual = [line for line in [*file.read_text().splitlines(), CALLER] if line.split()[0] != name]
        file.write_text("\n".join([*usual, *lines, ""]))
        said = user.shell("idem serve --config idem.conf --check && echo accepted || true")
        # A cure can also give only the name of a line.
        if not said.startswith("accepted") and f'"{text}" has no value' not in said:
            refused[text] = said
    assert not refused, "\n".join(f"{text}: {said}" for text, said in refused.items())
    return len(texts)


@pytest.mark.release
def test_the_file_accepts_every_line_that_a_cure_prints(user):
    assert check_lines(user, list_cures()) > 50


@pytest.mark.parametrize("lines, advice", [
    (["route POST /pay"], 'add "former-caller header Authorization" for one ttl'),
    (["caller whoami /me /id"], '"log-format json"'),
    ([CALLER, "observe off"], '"required off"')], ids=["no caller", "whoami", "guard"])
def test_the_summary_of_a_start_has_lines_that_the_file_accepts(user, lines, advice):
    user.write_file(*lines)
    file = user.home / "idem.conf"
    text = file.read_text().replace("log-format json\n", "").replace("observe on\n", "")
    file.write_text(text if "observe" in text else text + "observe on\n")
    with user.gateway("idem serve --config idem.conf 2> errors"):
        wait_until(lambda: advice in (user.home / "errors").read_text())
    said = [line for line in (user.home / "errors").read_text().splitlines() if line.startswith("idem: ")]
    assert [line for line in said if WORDS_OF_NGINX.search(line)] == []
    assert check_lines(user, said) > 0


@pytest.mark.parametrize("line, expected", [
    ("admin 127.0.0.1:1", 'needs both lines "admin" and "admin-token-file"'),
    ("admin-tls on", '"admin-tls" needs a line "admin"'),
    ("tls-cert cert.pem", 'needs both lines "tls-cert" and "tls-key"'),
    ("http2 on", 'add the lines "tls-cert" and "tls-key"'),
    ("upstream-name api", '"upstream-name" is ignored'),
    ("jwks-refresh 1h", "no caller downloads keys"),
    ("set admin deny=all", 'without a line "admin"')])
def test_a_mistake_in_the_file_is_not_told_in_flags(user, line, expected):
    user.write_file(CALLER, line)
    said = user.shell("idem serve --config idem.conf --check || true")
    assert expected in said and "--" not in said


def test_no_cure_asks_for_a_line_of_setup_as_if_it_were_missing():
    cures = [row["file"] for row in list_rows() if "risk" in row and "probe" in row["file"]]
    assert len(cures) == 3 and all('If the file has no "probe" yet' in cure for cure in cures)


def test_the_log_the_page_and_the_doctor_speak_of_routes_and_the_gateway(user):
    def ask_doctors(*codes):
        return [user.shell(f"idem doctor {what}", code) for what, code in zip(("idem.conf", f"http://127.0.0.1:{user.status_port}/"), codes)]

    user.write_file(CALLER, "route POST /pay observe=off", "route POST /bill retryable=302")
    with user.gateway("idem serve --config idem.conf 2> errors"):
        assert all("the running gateway has no warnings about callers" in said for said in ask_doctors(1, 0))
        key = new_key()
        for caller in ("ann 1", "ann 2"):
            user.post(key, caller)
        wait_until(lambda: read_status(user)["scope_warnings"])
        texts = [*ask_doctors(1, 1), (user.home / "errors").read_text()]
        assert all('of route "POST /pay" are not identified' in said and 'releases its key in route "POST /bill"' in said for said in texts)
        texts += [warning["problem"] for warning in read_status(user)["warnings"]]
    assert not re.search(r"\blocation\b|of server|running nginx", "\n".join(texts))


def read_status(user):
    asked = urllib.request.Request(f"http://127.0.0.1:{user.status_port}/", headers={"Accept": "application/json"})
    with urllib.request.urlopen(asked) as response:
        return json.load(response)


@pytest.mark.parametrize("line, cure", [
    (CALLER, '"caller whoami /api/me /user/id"'),
    ("route POST /pay", '"caller whoami /api/me /user/id"'),
    ("scope $http_authorization required", 'so remove those, and keep an old "scope" as "former-scope"')],
    ids=["caller", "no caller", "older option"])
def test_the_log_the_page_the_doctor_and_the_report_give_the_same_cure(user, line, cure):
    user.write_file(line)
    with user.gateway("idem serve --config idem.conf --observe off 2> errors"):
        key = new_key()
        assert [user.post(key, caller).status for caller in ("ann 1", "ann 2")][0] == 201
        (warning,) = wait_until(lambda: read_status(user)["scope_warnings"])
        assert cure in warning["cure"] and warning["cure"] in user.shell("idem doctor idem.conf", 1)
        assert warning["cure"] in (user.home / "errors").read_text()
    assert line.startswith("scope") or not re.search(r"\$|idempotency_|--(?!accept|since|state)\w", re.sub("(?s)idem check .*'COUNT'", "", user.shell(REPORT)))


def test_a_gateway_with_a_scope_can_follow_the_advice_to_write_caller(user):
    advice, scope, key = '"caller" replaces "scope"', "$http_authorization$cookie_sid required", new_key()
    user.write_file("caller cookie sid")
    assert advice not in user.shell("idem serve --config idem.conf --check")
    user.write_file(f"scope {scope}", "route POST /pay observe=off")
    assert advice in user.shell("idem serve --config idem.conf --check")
    with user.serve_file():
        assert not user.post(key).replayed
    user.write_file("caller header Authorization tenant=host", f"former-scope {scope}", "route POST /pay observe=off")
    with user.serve_file():
        assert user.post(key).replayed


@pytest.mark.parametrize("lines, expected", [
    (["caller cookie sid"], 'the caller is a cookie: when the backend renews it, a retry is executed again; write "caller whoami'),
    ([CALLER, "ask-proof strict"], '"ask-proof" has no effect'),
    ([CALLER, "retryable 408", "contract /hooks github-webhooks"], 'to keep your value, add "set contract /hooks retryable=408"')],
    ids=["cookie", "idle", "contract"])
def test_a_warning_at_the_start_has_the_words_of_the_file(user, lines, expected):
    user.write_file(*lines)
    for command in ("idem serve --config idem.conf --check", "idem doctor idem.conf"):
        said = user.shell(command)
        assert expected in said and "idempotency_" not in said


def test_the_cure_of_a_doubt_has_the_words_of_the_file(user):
    admin, cure = free_port(), 'wait longer than "upstream-timeout" and "late" together'
    token = user.shell("idem key | tee token").strip()
    user.write_file(CALLER, "route POST /pay observe=off", f"admin 127.0.0.1:{admin}", "admin-token-file token")
    with user.serve_file():
        key = new_key()
        for status in ("504", "201"):
            user.post(key, X_Status=status)
        (cause,) = wait_until(lambda: read_status(user)["stores"][0]["doubts"]["causes"])
        assert cure in cause["cure"]
        assert cure in user.shell("idem doctor idem.conf") and cure in user.shell(f"idem doctor http://127.0.0.1:{user.status_port}/")
        asked = urllib.request.Request(f"http://127.0.0.1:{admin}/keys?state=in_doubt", headers={"Authorization": f"Bearer {token}"})
        with urllib.request.urlopen(asked) as response:
            assert cure in json.load(response)["keys"][0]["cure"]


def test_the_line_for_varnish_keeps_its_503_from_releasing_a_key(user):
    def send_twice():
        key, before = new_key(), user.api.count()
        for _ in range(2):
            user.post(key, target="/pay?h=Retry-After:5&h=Via:varnish", X_Status="503")
        return user.api.count() - before

    user.write_file(CALLER, "route POST /pay observe=off")
    with user.serve_file():
        assert send_twice() == 2
        (warning,) = read_status(user)["warnings"]
    user.write_file(CALLER, "route POST /pay observe=off", QUOTED.findall(warning["cure"])[0])
    with user.serve_file():
        assert send_twice() == 1 and read_status(user)["warnings"] == []


def test_the_lines_that_the_doctor_itself_asks_for_settle_its_warnings(user):
    user.write_file(CALLER)
    file = user.home / "idem.conf"
    file.write_text(re.sub(r"(?m)^(status|log-format) .*\n", "", file.read_text()))
    lines = re.findall(r'— add [a-z ]+ "(.*)"', user.shell("idem doctor idem.conf"))
    assert [line.split()[0] for line in lines] == ["log-format", "status"]
    file.write_text(file.read_text() + "\n".join([*lines, ""]).replace("8081", str(user.status_port)))
    assert not re.search(r"(?m)^(warning|problem)", user.shell("idem doctor idem.conf"))
