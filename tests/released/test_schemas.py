"""Each PostgreSQL schema that a release could create either works unchanged, or is refused until it is upgraded."""
import functools
import re
import subprocess
from collections.abc import Iterator

import pytest

from harness.idem import idem
from harness.postgres import PROGRAMS, postgres
from releases import RELEASES, TODAY, Release, Version
from storage import (CURRENT_SCHEMA_SINCE, create_schema, join_parts, list_default_parts, name_schema, read_sql, run_script,
                     write_script)

pytestmark = pytest.mark.release

# The last release that came with a file for each part of the schema.
LAST_WITH_PARTS = RELEASES["0.13.0"]
VERSIONS = [["2"], ["2", "3"]]
EXTRAS = [[], ["fast"], ["doubts"], ["fast", "doubts"]]
# Version 1 has no parts.
CHOICES = [[], *(version + extras for version in VERSIONS for extras in EXTRAS)]


def list_scripts() -> Iterator[object]:
    """Yields each different script once, with the first release that has it, and whether its schema works without an upgrade."""
    seen = set()
    for release in RELEASES.values():
        for parts in CHOICES:
            if set(parts) <= set(read_sql(release)) and (script := write_script(release, parts)) not in seen:
                seen.add(script)
                is_current = release.is_since(CURRENT_SCHEMA_SINCE) and parts == list_default_parts(release)
                yield pytest.param(script, is_current, id="-".join([release.version, *parts]))


def read_catalog(schema: str) -> list[str]:
    """Returns the lines that define the schema's objects, owners and rights. Comments in the SQL are left out."""
    dump = subprocess.check_output([PROGRAMS + "pg_dump", "--schema-only", f"--schema={schema}", "-h", postgres().dir,
                                    "-p", str(postgres().port), "-U", "owner", "postgres"], text=True)
    # Each dump has another random word after "restrict".
    lines = (re.sub(r"--.*|^\\(un)?restrict .*", "", line).strip() for line in dump.replace(schema, "idem").splitlines())
    # An upgrade keeps the rights to the two functions that nothing calls, and a new schema grants none.
    return [line for line in lines if line and not re.match(r"GRANT ALL ON FUNCTION idem\.(swap_fast|list_doubts)\(", line)]


@functools.cache
def read_default_catalog(version: Version) -> list[str]:
    return read_catalog(create_schema(version))


def check_acceptance(schema: str) -> None:
    before = read_catalog(schema)
    idem("verify", "--store", postgres().uri(schema))
    idem("init", postgres().uri(schema, "owner"))
    assert read_catalog(schema) == before


def check_refusal(schema: str) -> None:
    before = read_catalog(schema)
    for command in ("verify", "--store", postgres().uri(schema)), ("init", postgres().uri(schema, "owner")):
        idem(*command, code=None)
        assert idem.code != 0 and "init --upgrade" in idem.said, (command[0], idem.said)
    assert read_catalog(schema) == before


def check_upgrade(schema: str, *words: str) -> None:
    idem("init", "--upgrade", postgres().uri(schema, "owner"), *words)
    assert read_catalog(schema) == read_default_catalog(TODAY)
    idem("verify", "--store", postgres().uri(schema))


@pytest.mark.parametrize("script, is_current", list(list_scripts()))
def test_a_schema_is_accepted_or_refused_and_an_upgrade_makes_it_like_a_new_one(script: str, is_current: bool) -> None:
    schema = name_schema()
    run_script(schema, script)
    assert is_current == (read_catalog(schema) == read_default_catalog(LAST_WITH_PARTS))
    (check_acceptance if is_current else check_refusal)(schema)
    # Version 1 has no functions for services, so that role has no rights yet.
    check_upgrade(schema, *([] if ":{?service}" in script else ["--service", "service"]))


@pytest.mark.parametrize("release", [each for each in RELEASES.values() if not each.is_since(CURRENT_SCHEMA_SINCE)])
def test_a_schema_that_a_later_release_has_completed_is_accepted(release: Release) -> None:
    schema = create_schema(release)
    parts = [*([] if "3" in read_sql(release) else ["3"]), "fast", "doubts"]
    run_script(schema, f"BEGIN;\n{join_parts(LAST_WITH_PARTS, parts)}COMMIT;\n")
    check_acceptance(schema)
    check_upgrade(schema)
