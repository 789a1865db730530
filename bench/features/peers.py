"""What people use instead of a job's transaction. Each commits the work with its result, and gives that result to a retry."""

import hashlib
import json
from collections.abc import Callable
from typing import Any

from sqlalchemy import text

Function = Callable[..., Any]

TABLE = text("CREATE TABLE jobs (key text PRIMARY KEY, input bytea NOT NULL, result bytea COMPRESSION lz4)")
CLAIM = text("INSERT INTO jobs VALUES (:key, :input) ON CONFLICT DO NOTHING RETURNING key")
RECORD = text("UPDATE jobs SET result = :result WHERE key = :key")
REPLAY = text("SELECT result FROM jobs WHERE key = :key AND input = :input")


def make_on_conflict(sessions: Any, work: Function) -> Function:
    """A duplicate waits for the row's lock, and another input raises. Nothing expires."""
    with sessions.begin() as db:
        db.execute(TABLE)

    def job(key: str, order: object, kb: int) -> object:
        row = {"key": key, "input": hashlib.sha256(json.dumps([order, kb], sort_keys=True).encode()).digest()}
        with sessions.begin() as db:
            if db.execute(CLAIM, row).first() is None:
                return json.loads(db.execute(REPLAY, row).scalar_one())
            result = work(db, kb)
            db.execute(RECORD, {"key": key, "result": json.dumps(result).encode()})
            return result

    return job


def make_dbos(sessions: Any, work: Function) -> Function:
    """A workflow with one transaction, at the isolation level of the others. DBOS also stores the input, so that it can resume."""
    from dbos import DBOS, SetWorkflowID, SQLAlchemyDatasource

    url = sessions.kw["bind"].url.render_as_string()
    DBOS(config={"name": "bench", "system_database_url": url, "log_level": "WARNING"})
    source = SQLAlchemyDatasource.create(url)

    @source.transaction(isolation_level="READ COMMITTED")
    def transact(kb: int) -> object:
        return work(source.sql_session(), kb)

    @DBOS.workflow()
    def workflow(_order: object, kb: int) -> object:
        return transact(kb)

    def job(key: str, order: object, kb: int) -> object:
        with SetWorkflowID(key):
            return workflow(order, kb)

    DBOS.launch()
    return job


MAKERS = {"on-conflict": make_on_conflict, "dbos": make_dbos}
