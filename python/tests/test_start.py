"""start() holds up no worker. tests/packages/test_guide_steps.py starts services during an outage."""

import os
import socket
import sys
import time
import types

import pytest

from idem_middleware import Idem, TryLater
from tools import attempt, handle_alerts, list_codes, refuses, wait_until


def test_a_worker_starts_and_ends_before_a_silent_store_times_out():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(60)
        idem = Idem(f"redis://127.0.0.1:{silent.getsockname()[1]}?connect_timeout=60")
        idem.start()
        with silent.accept()[0]:
            idem.close()
    assert list_codes() == []


def test_a_store_that_is_down_is_logged_and_fails_only_ready(cleanup):
    idem = Idem("unix:/none?timeout=100ms")
    cleanup.callback(idem.close)
    idem.start()
    wait_until(lambda: "store" in list_codes())
    with refuses("not ready", TryLater):
        idem.ready()


def test_a_store_opens_while_a_test_has_replaced_the_environment(cleanup, monkeypatch):
    monkeypatch.setattr(os, "environ", {"PORT": 8000, "RETRIES": 0, "DEBUG": False, "PROXY": None})
    idem = Idem("memory:")
    cleanup.callback(idem.close)
    idem.ready()


@pytest.mark.parametrize("method", [Idem.start, Idem.ready])
def test_a_quick_handler_has_its_line_when_the_call_returns(cleanup, monkeypatch, method):
    monkeypatch.setattr("idem_middleware._admin.START_SECONDS", 30)  # for a busy machine
    monkeypatch.setattr("idem_middleware._log_thread.PATIENCE_SECONDS", 30)
    idem, sent = Idem("unix:/none?timeout=100ms"), []
    cleanup.callback(idem.close)
    with handle_alerts(lambda record: time.sleep(0.3) or sent.append(record), code="store"):
        attempt(method, idem)
        assert sent


def test_a_module_of_the_application_may_be_named_uwsgi(cleanup, monkeypatch):
    monkeypatch.setitem(sys.modules, "uwsgi", types.ModuleType("uwsgi"))
    idem = Idem("unix:/none?timeout=100ms")
    cleanup.callback(idem.close)
    idem.start()
    wait_until(lambda: "store" in list_codes())
