"""The command "python -m idem_middleware". tests/packages/test_commands.py compares it with Node's and Go's."""

import json
import subprocess
import sys
from unittest import mock

import pytest

from idem_middleware import Idem, _admin
from idem_middleware.__main__ import execute
from tools import attempt, by_order


@pytest.fixture
def uri(tmp_path):
    return f"sqlite:{tmp_path}?single_server=yes&timeout=30s"


@pytest.fixture
def run(uri):
    return lambda *words: execute([*words, "--store", uri])


@pytest.fixture
def divide(uri, cleanup):
    """The key 0 of this job is in doubt, and the key 1 is done."""
    idem = Idem(uri, ttl="1d")
    cleanup.callback(idem.close)
    job = idem.once("divide", key=by_order)(lambda order: 1 / order)
    assert [attempt(job, 0), job(1)] == ["ZeroDivisionError", 1]
    return job


def test_a_key_is_shown_as_text_that_cannot_steer_a_terminal(run, divide, capsys):
    attempt(divide, "заказ\x9b\u2028\u202e")
    assert run("list") == 0
    assert "заказ\\u009b\\u2028\\u202e" in capsys.readouterr().out


def test_only_init_creates_a_store(run):
    assert [run("list"), run("list"), run("init"), run("list")] == [3, 3, 0, 0]


@pytest.mark.parametrize(
    ("words", "states"),
    [
        ("--job=divide", ["done", "in_doubt"]),
        ("--job=other", []),
        ("--state=done", ["done"]),
        ("--older=1h", []),
        ("--status=2xx", ["done"]),
        ("--status=5xx", []),
    ],
)
def test_a_listing_is_filtered(run, divide, capsys, words, states):
    assert run("list", words, "--json") == 0
    out, err = capsys.readouterr()
    assert (sorted(json.loads(line)["state"] for line in out.splitlines()), "reading" in err) == (states, False)


def test_a_listing_reads_all_pages_without_the_index_and_shows_a_terminal_its_progress(run, capsys, monkeypatch):
    run("init")
    request = mock.Mock(side_effect=[{"keys": [1, 2], "next": "a"}, {"keys": [], "next": "b"}, {"keys": [3], "next": None}])
    monkeypatch.setattr(_admin, "request", request)
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    assert run("list", "--state=in_doubt", "--json") == 0
    assert [(call.args[3]["cursor"], call.args[3]["index"]) for call in request.call_args_list] == [
        (None, "false"),
        ("a", "false"),
        ("b", "false"),
    ]
    out, err = capsys.readouterr()
    assert out.endswith("1\n2\n3\n") and (err.count("2 found"), err.count("\x1b[K\r")) == (2, 3)


def test_a_result_needs_consent_and_replaces_another_only_on_request(run, divide, tmp_path):
    (tmp_path / "result").write_text("7")
    resolve = "resolve", "--job=divide", f"--result={tmp_path}/result"
    assert (run(*resolve, "0"), attempt(divide, 0)) == (2, "outcome-unknown")
    assert (run(*resolve, "0", "--yes"), divide(0)) == (0, 7)
    assert (run(*resolve, "1", "--yes"), divide(1)) == (1, 1)
    assert (run(*resolve, "1", "--yes", "--replace"), divide(1)) == (0, 7)


def test_a_refusal_names_the_flag_and_not_the_parameter_of_the_admin_api(run, divide, tmp_path, capsys):
    (tmp_path / "response").write_text('{"status": 503}')
    for words, flag in ((["1", "--retry"], "--replace"), (["0", f"--response={tmp_path}/response"], "--force")):
        assert run("resolve", "--job=divide", "--yes", *words) == 1
        said = capsys.readouterr().err
        assert flag in said and "=true" not in said, said


def test_a_store_that_is_down_points_to_the_warnings_and_not_to_the_gateways_tools(tmp_path):
    # The command leaves its store open, so within this process its warnings would reach later tests.
    command = [sys.executable, "-m", "idem_middleware", "list", "--store", f"unix:{tmp_path}/none?timeout=100ms"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    said = done.stderr
    assert done.returncode == 3, said
    assert "See Idem's warnings." in said and "error log" not in said and "idem doctor" not in said, said
