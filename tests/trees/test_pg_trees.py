"""Node's engine works with pg from 8.6 on, and the pg-protocol of its time. A new installation of an old pg gets today's."""
import json
import os

import pytest
from dated import DAYS, install_node, read_node_version, run

from harness.hosted import WORKS
from harness.logins import make_keys, start_postgres

pytestmark = pytest.mark.release

# The day after the release of the oldest supported pg, of the last without channel binding, and of the first with it.
RELEASES = "2021-04-14", "2024-09-18", "2025-03-12"


@pytest.fixture(scope="module")
def logins(request):
    with make_keys() as keys:
        yield start_postgres(keys, request)[0]


@pytest.mark.parametrize("day", [*RELEASES, *DAYS])
def test_a_job_runs_once_with_and_without_tls(tmp_path, logins, day):
    project = install_node("pg", day, "pg")
    version = read_node_version(project, "pg")
    expected = {uri: '"pg" 8.14 or later' if version < (8, 14) and "channel_binding=require" in uri else words for uri, words in logins.items()}
    printed = run("node", "logins.mjs", *expected, cwd=project, env={"PATH": os.environ["PATH"], "HOME": str(tmp_path), "WORKS": WORKS})
    results = dict(zip(expected, map(json.loads, printed.splitlines()), strict=True))
    assert not {uri: result for uri, result in results.items() if expected[uri] not in result or "s3cret" in result}
