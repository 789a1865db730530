"""What Django does under ASGI when a client leaves, or its server stops."""

import uuid

import pytest

from harness.outcomes import describe
from harness.python_service import PythonService
from harness.wait import wait_until

pytestmark = pytest.mark.release


@pytest.fixture
def start(tmp_path, request):
    def start_service(form, **config):
        service = PythonService(tmp_path, form, "memory:", **config).start()
        request.addfinalizer(service.stop)
        return service

    return start_service


@pytest.mark.parametrize("form", ["django-asgi", "django-asgi-blocking"])
def test_a_duplicate_stops_waiting_when_its_client_leaves(start, form, key):
    service = start(form, options={"wait": "5m"})
    with service.send("/a?gate", key) as first:
        wait_until(service.count)
        duplicate = service.send("/a?gate", key)
        wait_until(lambda: service.post("/waiters", None).body == b"1")
        duplicate.reset()
        wait_until(lambda: service.post("/waiters", None).body == b"0")
        service.open()
        assert first.read().status == 201
    assert (describe(service.post("/a?gate", key)), service.count()) == ("201 replayed", 1)
    assert "Traceback" not in service.said()


def test_daphne_exits_while_requests_run_behind_whitenoise(start):
    service = start("django-daphne")
    # Daphne stops its event loop when it has cancelled the first request, which is the unguarded one.
    with service.send("/open?gate", None), service.send("/a?gate", str(uuid.uuid4())):
        leaver = service.send("/a?gate", str(uuid.uuid4()))
        wait_until(lambda: service.count() == 3)
        leaver.reset()
        service.process.terminate()
        wait_until(lambda: "stopped\n" in service.said())
        service.open()
        assert service.process.wait(60) == 0
