"""A job's transaction of pg works with the hooks, poolers and limits that an application has."""
import pytest

from harness.node import run_on_postgres
from harness.pgpool import pgpool
from harness.postgres import Pooler, postgres

pytestmark = pytest.mark.release


def test_hooks_and_wrappers_leave_one_row():
    run_on_postgres(postgres(), "connections.test.js", "hooks")


def test_a_savepoint_works_behind_pgpool():
    with pgpool(postgres()) as port:
        run_on_postgres(postgres(), "connections.test.js", "Pgpool", POOLER=str(port))


def test_no_job_hangs_behind_a_small_pool_of_pgbouncer(request):
    pooler = Pooler(postgres(), "owner", size=5)
    request.addfinalizer(pooler.stop)
    run_on_postgres(postgres(), "connections.test.js", "PgBouncer", POOLER=str(pooler.port))


def test_the_free_connection_causes_no_timeout():
    """tests/helpers/test_node_libraries.py does the same for the other database libraries."""
    run_on_postgres(postgres(), "pools.test.js", "limits", LIBRARY="pg")
