"""The manual's recipes for migration tools. Each migration fails once after Idem's statement, and is repeated."""

import os
import re
import subprocess

import pytest

from harness.go_service import GO
from harness.idem import idem
from harness.manual import find_recipe
from harness.postgres import Postgres
from harness.python_package import find_python

pytestmark = pytest.mark.release

GOOSE = "github.com/pressly/goose/v3/cmd/goose@v3.30.2"
ONLY_POSTGRES = "-tags=no_azuresql,no_clickhouse,no_libsql,no_mssql,no_mysql,no_sqlite3,no_vertica,no_ydb"
NEXT_STEP = "CREATE TABLE orders (LIKE drafts)"


@pytest.fixture
def server():
    server = Postgres()
    yield server
    server.stop()


def save_sql(folder):
    (folder / "idem.sql").write_text(idem("init", "--print", "--single-statement", "postgres://", "--role", "gateway"))


def read_functions(server, schema):
    return server.sql(f"SELECT proname, prosrc FROM pg_proc WHERE pronamespace = to_regnamespace('{schema}') ORDER BY 1, 2")


def check_migration(server, home, *command):
    failed = subprocess.run(command, cwd=home, capture_output=True, text=True, check=False)
    assert '"drafts" does not exist' in failed.stderr and read_functions(server, "idem") == ""
    server.sql("CREATE TABLE drafts ()")
    subprocess.run(command, cwd=home, check=True)
    assert server.sql("SELECT schemaname FROM pg_tables WHERE tablename = 'orders'") == "public"
    assert "exists" in idem("init", server.uri("idem"))  # It tries a key as the role "gateway".
    server.need("by_psql")
    assert read_functions(server, "idem") == read_functions(server, "by_psql")


@pytest.mark.parametrize(("driver", "template"), [("psycopg", "generic"), ("asyncpg", "async")])
def test_alembic(server, tmp_path, driver, template):
    alembic = find_python("alembic"), "-m", "alembic"
    subprocess.run([*alembic, "init", "--template", template, "migrations"], cwd=tmp_path, check=True)
    settings, versions = tmp_path / "alembic.ini", tmp_path / "migrations/versions"
    settings.write_text(re.sub("driver://.*", f"postgresql+{driver}://owner@127.0.0.1:{server.port}/postgres", settings.read_text()))
    save_sql(versions)
    head = 'from alembic import op\nrevision, down_revision = "1", None\n'
    (versions / "1_idem.py").write_text(f"{head}{find_recipe('python', 'alembic')}    op.execute({NEXT_STEP!r})\n")
    check_migration(server, tmp_path, *alembic, "upgrade", "head")


def test_goose(server, tmp_path):
    subprocess.run([GO, "install", "-trimpath", ONLY_POSTGRES, GOOSE], env={**os.environ, "GOBIN": str(tmp_path)}, check=True)
    (tmp_path / "migrations").mkdir()
    save_sql(tmp_path)
    subprocess.run(["sh", "-ec", find_recipe("sh", "goose")], cwd=tmp_path, check=True)
    (migration,) = tmp_path.glob("migrations/*")
    migration.write_text(f"{migration.read_text()}{NEXT_STEP};\n")
    check_migration(server, tmp_path, "./goose", "-dir", "migrations", "postgres", f"postgres://owner@127.0.0.1:{server.port}/postgres", "up")
