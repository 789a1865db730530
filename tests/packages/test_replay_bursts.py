"""Many replays of large responses at the same moment."""

import contextlib
import signal

import pytest

from harness.gateway import freeze
from harness.job_workers import start_server
from harness.languages import LANGUAGES, find_language

pytestmark = pytest.mark.release


@pytest.mark.parametrize("form", ["wasm", "express5", "fastapi", "go"])
def test_duplicates_that_are_answered_together_each_get_their_own_keys_body(request, tmp_path, form):
    """Equal bodies share their memory on their way from the driver. These differ in a single byte."""
    _, uri = start_server("redis", request)
    service = LANGUAGES[find_language(form)].application(tmp_path, form, uri.replace("timeout=2s", "timeout=60s"))
    request.addfinalizer(service.start().stop)
    keys = "aaabbaccad" * 5
    bodies = {key: "a" * at + key + "a" * (5002 - at) for key, at in {"a": 0, "b": 0, "c": 4999, "d": 5002}.items()}
    for key in set(keys):
        service.post(f"/a?text={bodies[key]}", key)
    with contextlib.ExitStack() as cleanup:
        freeze(service.process.pid)
        clients = [cleanup.enter_context(service.send(f"/a?text={bodies[key]}", key)) for key in keys]
        service.process.send_signal(signal.SIGCONT)
        assert [client.read().body.decode() for client in clients] == [bodies[key] for key in keys]
    assert service.count() == 4
