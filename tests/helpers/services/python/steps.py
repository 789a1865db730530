"""Runs the steps of ?then=, which test_rollbacks.py describes."""
import contextlib

import psycopg2.extras

INSERT = "INSERT INTO charges (amount) VALUES (10)"


def elsewhere():
    with contextlib.closing(psycopg2.connect("")) as other, other:
        other.cursor().execute(INSERT)


def driver_calls(db):
    def in_autocommit():
        import psycopg
        db.autocommit = True
        psycopg.ClientCursor(db).execute(INSERT)
        db.autocommit = False

    return {"rollback": db.rollback, "commit": db.commit, "elsewhere": elsewhere, "in_autocommit": in_autocommit,
            "unseen": lambda: db.cursor(cursor_factory=psycopg2.extras.RealDictCursor).execute(INSERT)}


def session_calls(db, charge):
    def add_invalid():
        db.add(charge(amount=2 ** 70))
        with contextlib.suppress(Exception):
            db.flush()

    return {"rollback": db.rollback, "close": db.close, "elsewhere": elsewhere, "add": lambda: db.add(charge(amount=10)),
            "add_invalid": add_invalid, "unseen": lambda: db.connection().connection.cursor().execute(INSERT),
            "commit": lambda: db.connection().connection.commit(), "raw_rollback": lambda: db.connection().connection.rollback(),
            "serializable": lambda: db.connection(execution_options={"isolation_level": "SERIALIZABLE"})}


def take_steps(steps, sql, **calls):
    for step in steps.split("|") if steps else ():
        if step.endswith("()"):
            calls[step[:-2]]()
        elif step.startswith("try "):
            with contextlib.suppress(Exception):
                sql(step[4:])
        else:
            sql(step)
