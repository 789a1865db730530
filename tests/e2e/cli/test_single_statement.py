"""The SQL that "idem init --print --single-statement" gives to migration tools."""
import contextlib
import uuid

import psycopg2
import pytest

from harness.idem import idem
from harness.postgres import postgres

pytestmark = pytest.mark.postgres_only
ROLES = "--role", "gateway", "--service", "service"


@pytest.fixture
def schema():
    name = "single_" + uuid.uuid4().hex
    yield name
    postgres().sql(f"DROP SCHEMA IF EXISTS {name}, {name}_live CASCADE")


@pytest.fixture
def migration(schema):
    """A cursor in a transaction, which ends before the schema is dropped."""
    with contextlib.closing(psycopg2.connect(host=postgres().dir, port=postgres().port, user="owner", dbname="postgres")) as connection:
        yield connection.cursor()


def init(schema, *words):
    return idem("init", postgres().uri(schema, "owner"), *words)


def statement(schema, *words):
    return init(schema, "--print", "--single-statement", *words)


def describe(schema):
    return postgres().sql(f"""SELECT pg_get_functiondef(p.oid), ARRAY(SELECT unnest(proacl || nspacl)::text ORDER BY 1)
        FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname = '{schema}' ORDER BY 1""").replace(schema, "NAME")


@pytest.mark.parametrize(("version", "words"), [(None, ""), (3, ""), (3, "--upgrade"), (2, "--upgrade")])
def test_it_gives_the_functions_and_grants_of_init_and_can_be_repeated(schema, version, words):
    if version:
        for name in (schema, f"{schema}_live"):
            postgres().make_schema(name, version)
            postgres().sql(f"REVOKE ALL ON ALL FUNCTIONS IN SCHEMA {name} FROM gateway; REVOKE ALL ON SCHEMA {name} FROM gateway")
    init(f"{schema}_live", *ROLES, *words.split())
    expected = describe(f"{schema}_live")
    assert "gateway=X" in expected and "service=X" in expected
    for _ in range(2):
        postgres().sql(statement(schema, *ROLES, *words.split()))
        assert describe(schema) == expected


def test_the_migration_keeps_its_transaction_and_settings(schema, migration):
    migration.execute("SET LOCAL search_path = shop, public")
    migration.execute(statement(schema, *ROLES))
    migration.execute(f"SELECT current_setting('role'), current_setting('search_path'), {schema}.schema_version()")
    assert migration.fetchone() == ("none", "shop, public", 3)
    migration.connection.rollback()
    assert describe(schema) == ""


def test_a_role_may_have_any_name(schema, migration):
    role = "a'$idem$;$$%"
    migration.execute(f'CREATE ROLE "{role}"')
    migration.execute(statement(schema, "--role", role))
    migration.execute("SELECT has_schema_privilege(%s, %s, 'USAGE')", (role, schema))
    assert migration.fetchone() == (True,)


def test_an_error_has_its_code_and_message_but_no_sql(schema, migration):
    with pytest.raises(psycopg2.errors.UndefinedObject, match='role "absent" does not exist') as raised:
        migration.execute(statement(schema, "--role", "absent"))
    assert "GRANT" not in str(raised.value)


def test_a_schema_that_does_not_fit_is_refused(schema, migration):
    with pytest.raises(psycopg2.Error, match="is not Idem's: choose another name"):
        migration.execute(f"CREATE SCHEMA {schema}; {statement(schema)}")
    migration.connection.rollback()
    postgres().make_schema(schema, 1)
    with pytest.raises(psycopg2.Error, match="is outdated: run init --upgrade"):
        migration.execute(statement(schema))


def test_the_option_is_only_for_printed_sql(schema):
    assert init(schema, "--print").endswith("\nCOMMIT;\n")
    idem("init", "--single-statement", postgres().uri(schema, "owner"), code=2)
    assert "needs --print" in idem.said
    idem("init", "--print", "--single-statement", "memory:", code=2)
    assert "only to PostgreSQL" in idem.said
