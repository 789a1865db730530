"""The SQL of "Keys in doubt" works in MySQL's dialect."""
import subprocess

import pytest

from harness.manual import find_recipe

pytestmark = pytest.mark.sweep

TABLE = "CREATE DATABASE shop;\nUSE shop;\nCREATE TABLE charges (id serial, user_id varchar(64), amount integer);\n"


@pytest.mark.parametrize("user, key, is_duplicate", [("ann", "k", True), ("bob", "k", False), ("ann", "K", False)])
def test_the_constraint_refuses_only_the_same_users_same_key(tmp_path, user, key, is_duplicate):
    recipe = find_recipe("sql", "charges.sql").replace("varchar(255)", "varchar(255) BINARY")  # as the page says
    inserts = "".join(f"INSERT INTO charges (user_id, idempotency_key, amount, pending) VALUES ('{name}', '{text}', 5, true);\n"
                      for name, text in [("ann", "k"), (user, key)])
    done = subprocess.run(["mariadbd", "--no-defaults", "--bootstrap", f"--datadir={tmp_path}"],
                          input=TABLE + recipe + inserts, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode != 0, "Duplicate entry" in done.stderr) == (is_duplicate, is_duplicate), done.stderr
