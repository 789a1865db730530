"""What a store needs is made by the command, once."""
import os
import pathlib
import re
import shutil
import stat
import uuid

import pytest

from harness.client import request
from harness.idem import Store, idem
from harness.manual import find_text
from harness.postgres import SCHEMA, postgres
from harness.redis import redis
from harness.stores import own_server


@pytest.fixture
def schema():
    name = "made_" + uuid.uuid4().hex
    yield name
    postgres().sql(f"DROP SCHEMA IF EXISTS {name} CASCADE")


def owners(schema):
    """The URI of somebody who may make a schema."""
    return postgres().uri(schema).replace("gateway@", "owner@")


@pytest.mark.postgres_only
def test_a_gateway_works_with_the_schema_that_is_made(guarded, schema):
    assert idem("init", owners(schema), "--role", "gateway") == f'created the schema "{schema}", version 3\n'
    gateway = guarded(http=f"idempotency_store keys {postgres().uri(schema)} timeout=5s;")
    first = request(gateway, "/a", "key")
    assert request(gateway, "/a", "key").replayed and first.status == 200
    assert Store(gateway).get("key")["state"] == "done"
    # again: nothing is lost
    assert idem("init", owners(schema), "--role", "gateway") == f'the schema "{schema}" exists, version 3\n'
    assert request(gateway, "/a", "key").replayed


@pytest.mark.postgres_only
def test_a_role_gets_its_rights_later_too(guarded, schema):
    assert "access with --role ROLE" in idem("init", owners(schema))
    idem("list", "--store", postgres().uri(schema), code=3)
    idem("init", owners(schema), "--role", "gateway")
    assert idem("list", "--store", postgres().uri(schema)) == ""


@pytest.mark.postgres_only
def test_what_is_printed_is_what_psql_makes_of_the_file(schema):
    printed = idem("init", "--print", "--role", "gateway", "--service", "service", owners(schema))
    assert "\n\\" not in printed and ':"' not in printed
    with_psql = schema[:-4] + "psql"
    postgres().psql("-v", "gateway=gateway", "-v", "service=service", "-v", "schema=" + with_psql, "-f", SCHEMA)
    postgres().psql("-f", "-", input=printed)
    described = [described_functions(name) for name in (schema, with_psql)]
    postgres().sql(f"DROP SCHEMA {with_psql} CASCADE")
    assert described[0] == described[1] and "gateway=X" in described[0] and "service=X" in described[0]


def described_functions(schema):
    return postgres().sql(f"""
        SELECT p.proname, pg_get_functiondef(p.oid), p.proacl FROM pg_proc p
        WHERE pronamespace = '{schema}'::regnamespace ORDER BY 1, 2""").replace(schema, "NAME")


@pytest.mark.postgres_only
def test_an_upgrade_is_made_once_and_as_a_whole(schema):
    postgres().make_schema(schema, 1)
    idem("init", "--upgrade", "--service", "nobody_at_all", owners(schema), code=3)
    assert 'role "nobody_at_all" does not exist' in idem.said
    assert postgres().sql(f"SELECT {schema}.schema_version()") == "1"
    idem("init", "--upgrade", owners(schema))
    assert idem("init", "--upgrade", owners(schema)) == f'the schema "{schema}" exists, version 3\n'


@pytest.mark.postgres_only
def test_a_service_gets_its_rights(schema):
    idem("init", owners(schema))
    rights = f"SELECT has_function_privilege('service', '{schema}.finish(text, integer, jsonb, bytea)', 'EXECUTE')"
    assert postgres().sql(rights) == "f"
    idem("init", owners(schema), "--service", "service")
    assert postgres().sql(rights) == "t"
    idem("list", "--store", postgres().uri(schema).replace("gateway@", "service@"), code=3)
    assert "permission denied" in idem.said


@pytest.mark.postgres_only
def test_what_is_something_else_stays_as_it_is(schema):
    postgres().sql(f"CREATE SCHEMA {schema}")
    idem("init", owners(schema), code=1)
    assert "is not Idem's: choose another name with ?schema=NAME" in idem.said
    postgres().sql(f"CREATE FUNCTION {schema}.schema_version() RETURNS integer LANGUAGE sql AS 'SELECT 99'")
    idem("init", owners(schema), code=1)
    assert "has version 99, but this Idem needs version 3" in idem.said
    assert postgres().sql(f"SELECT count(*) FROM pg_class WHERE relnamespace = '{schema}'::regnamespace") == "0"


@pytest.mark.postgres_only
def test_who_may_not_make_it_is_told_and_nothing_is_left(schema):
    idem("init", postgres().uri(schema), "--role", "gateway", code=3)
    assert "permission denied" in idem.said and "--print" in idem.said
    idem("init", owners(schema), "--role", "nobody_at_all", code=3)
    assert 'role "nobody_at_all" does not exist' in idem.said
    assert postgres().sql(f"SELECT count(*) FROM pg_namespace WHERE nspname = '{schema}'") == "0"


@pytest.mark.postgres_only
def test_a_server_that_is_not_there_is_told():
    idem("init", "postgres://owner@/postgres?host=/nowhere", code=3)
    assert "/nowhere" in idem.said


@pytest.mark.disk_only
def test_a_directory_is_made_for_its_owner_alone(guarded, tmp_path):
    path = tmp_path / "made"
    assert idem("init", f"lmdb:{path}").startswith(f"created {path}\n")
    assert stat.S_IMODE(path.stat().st_mode) == 0o700 and (path / "data.mdb").exists()
    gateway = guarded(http=f"idempotency_store keys lmdb:{path};")
    request(gateway, "/a", "key")
    assert idem("init", f"lmdb:{path}") == f"{path} already exists\n"
    assert request(gateway, "/a", "key").replayed
    idem("init", f"lmdb:{tmp_path}/no/parent", code=3)
    assert f"{tmp_path}/no/parent: No such file or directory: create its parent directory" in idem.said
    idem("init", f"lmdb:{tmp_path}/more", "--role", "nobody-at-all", code=3)
    assert "no such user" in idem.said and not (tmp_path / "more").exists()


@pytest.fixture
def place():
    """A path that every user may pass to."""
    path = pathlib.Path("/tmp") / ("idem-test-" + uuid.uuid4().hex)
    yield path
    shutil.rmtree(path, ignore_errors=True)


def owners_of(path):
    return {path.owner(), *(each.owner() for each in path.iterdir())}


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.release
def test_a_directory_is_made_for_the_user_of_the_gateways(place):
    assert idem("init", f"lmdb:{place}", "--role", "nobody") == f"created {place}\n"
    assert owners_of(place) == {"nobody"}


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.release
def test_a_store_that_is_there_is_given_to_the_user_of_the_gateways(place):
    assert "--role USER to give it to the gateways' user" in idem("init", f"lmdb:{place}")
    assert owners_of(place) == {"root"}
    for _ in range(2):
        assert idem("init", f"lmdb:{place}", "--role", "www-data") == f"{place} already exists\n"
        assert owners_of(place) == {"www-data"}
    idem("init", f"lmdb:{place}", "--role", "nobody", code=3)
    assert "belongs to user id 33 and may be in use" in idem.said
    idem("init", f"lmdb:{place}", "--role", "nobody-at-all", code=3)
    assert "no such user" in idem.said and owners_of(place) == {"www-data"}


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.release
def test_a_directory_that_was_there_is_given_to_nobody(tmp_path):
    idem("init", f"lmdb:{tmp_path}", "--role", "nobody", code=3)
    assert tmp_path.owner() == "root" and os.listdir(tmp_path) == []


@pytest.mark.redis_only
def test_a_redis_that_works_needs_nothing():
    assert idem("init", f"unix:{redis().socket}") == "nothing to create: the store works\n"
    idem("init", "unix:/nowhere/redis.sock", code=3)
    assert "/nowhere/redis.sock" in idem.said


@pytest.mark.redis_only
def test_the_rights_that_are_printed_are_enough_and_no_fewer_do():
    line = idem("init", "--print", "--role", "me", f"unix:{redis().socket}?prefix=mine:").split()
    assert line[:3] == ["ACL", "SETUSER", "me"] and "~mine:*" in line and "&mine:*" in line
    documented = find_text(r"(?s)^ACL SETUSER (.*?)\n```")
    assert set(re.findall(r"\+\w+", documented)) == set(re.findall(r"\+\w+", " ".join(line)))
    redis().cli(*line)
    uri = f"unix:{redis().socket}?prefix=mine:&user=me&password=PASSWORD"
    try:
        assert "nothing to create" in idem("init", uri)
        redis().cli("ACL", "SETUSER", "me", "-eval", "-evalsha")
        idem("init", uri, code=3)
        assert "evalsha" in idem.said.lower()
    finally:
        redis().cli("ACL", "DELUSER", "me")


@pytest.mark.redis_only
def test_the_rights_fit_a_server_that_gives_new_users_all_channels():
    server = own_server("--acl-pubsub-default", "allchannels")
    try:
        printed = idem("init", "--print", "--role", "me", f"unix:{server.socket}")
        for line in printed, find_text(r"^ACL SETUSER gateway on >secret [^`]*"):
            assert server.cli(*line.split()) == "OK"
        assert "nothing to create" in idem("init", f"unix:{server.socket}?user=me&password=PASSWORD")
    finally:
        server.stop()


def test_a_memory_store_needs_nothing():
    assert "nothing to create" in idem("init", "memory:?size=8m")


def test_the_server_of_a_url_need_not_be_there_to_print():
    assert 'CREATE SCHEMA "keys";' in idem("init", "--print", "postgres://nowhere.invalid/app?schema=keys")
