"""Work that also reads through its pool does not freeze the service. PHP has no pool."""
import contextlib
import subprocess
import uuid

import pytest

from installers import CLASSPATH, QUICK_JVM, java
from shop import services

pytestmark = pytest.mark.release


@services("go", "java")
def test_64_handlers_read_through_their_pool(shop):
    with contextlib.ExitStack() as stack:
        clients = []
        for _ in range(64):
            shop.key = str(uuid.uuid4())
            clients.append(stack.enter_context(shop.send("/pooled")))
        assert [client.read().status for client in clients] == [200] * 64
    assert len(shop.database.charges()) == 64


@pytest.mark.parametrize("size, timeout_ms, jobs, job_ms, finished", [
    pytest.param(5, 2000, 5, 3000, 5, id="five jobs"),
    pytest.param(5, 8000, 10, 4500, 10, id="two rounds"),
    pytest.param(5, 2000, 8, 6000, 5, id="too many jobs"),
    pytest.param(2, 2000, 2, 36_000, 1, id="the extra wait ends"),
])
def test_the_free_connection_causes_no_timeout_of_hikari(installed, database, size, timeout_ms, jobs, job_ms, finished):
    url = f"jdbc:postgresql://{database.host}:{database.port}/postgres?user=service"
    command = ["env", QUICK_JVM, "java", "-cp", CLASSPATH, "Waits", url, *map(str, (size, timeout_ms, jobs, job_ms))]
    assert int(subprocess.check_output(command, cwd=installed(java), timeout=200)) == finished
