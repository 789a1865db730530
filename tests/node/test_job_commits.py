"""Jobs with a transaction, on a real PostgreSQL."""
import pytest

from harness.node import run_node
from harness.postgres import postgres

pytestmark = pytest.mark.release


def test_a_job_is_done_only_if_its_work_is_committed(key):
    server, schema = postgres(), "s" + key[:8]
    server.need(schema)
    server.sql(f"CREATE TABLE {schema}.orders (key text)")
    server.sql(f"CREATE DATABASE {schema}")
    owner = f"postgres://owner@{server.host}:{server.port}"
    run_node("commits.test.js", SCHEMA=schema, STORE=server.uri(schema) + "&timeout=30s",
             DATABASE=f"{owner}/postgres?options=-c%20idem.commit_timeout%3D1min", OTHER_DATABASE=f"{owner}/{schema}")
