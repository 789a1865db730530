"""FastAPI with SQLAlchemy. In the variant "asyncpg", /charges has an AsyncSession."""
import contextlib
import json
import os
import pathlib

import uvicorn
from fastapi import APIRouter, Depends, FastAPI, Header, Request, Response
from fastapi.responses import FileResponse, StreamingResponse
from idem_transaction import finish
from idem_transaction.fastapi import exactly_once, transaction
from sqlalchemy import create_engine, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session, sessionmaker

from models import Charge
from steps import session_calls, take_steps

app = FastAPI()
engine = create_engine("postgresql://")

if os.environ["VARIANT"] == "asyncpg":
    sessions = sessionmaker(create_async_engine("postgresql+asyncpg://"), class_=AsyncSession)
    router = APIRouter(route_class=exactly_once(sessions))

    @router.post("/charges", status_code=201)
    async def create_charge_async(amount: int, db: AsyncSession = Depends(transaction)):
        charge = Charge(amount=amount)
        db.add(charge)
        await db.flush()
        return {"id": charge.id}
else:
    sessions = sessionmaker(engine)
    router = APIRouter(route_class=exactly_once(sessionmaker(engine)))

    @router.post("/charges", status_code=201)
    def create_charge(amount: int, db: Session = Depends(transaction)):
        charge = Charge(amount=amount)
        db.add(charge)
        db.flush()
        return {"id": charge.id}

app.include_router(router)


async def echo(request: Request, do: str, status: int, db=Depends(transaction)):
    body = await request.body()
    arguments = (do, status, body, request.query_params.get("sql"), request.query_params.get("then"))
    response = await db.run_sync(respond, *arguments) if isinstance(db, AsyncSession) else respond(db, *arguments)
    response.headers.update(json.loads(request.query_params.get("headers", "{}")))
    return response


def respond(db, do, status, body, script, steps):
    def sql(statement):
        db.flush()
        db.execute(text(statement))

    if do == "isolation":
        sql("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
    if do == "script":
        for statement in script.split("|"):
            sql(statement)
    if do == "again":
        sql("INSERT INTO charges (amount) VALUES (1)")
        db.rollback()
    if do == "savepoint":
        savepoint = db.begin_nested()
        sql("INSERT INTO charges (amount) VALUES (1)")
        savepoint.rollback()
    if do == "autocommit":
        db.connection(execution_options={"isolation_level": "AUTOCOMMIT"})
    if do != "steps":
        db.add(Charge(amount=10))
    take_steps(steps, sql, **session_calls(db, Charge))
    if do == "file":
        pathlib.Path("answer").write_bytes(body)
        return FileResponse("answer")
    response = StreamingResponse(iter([body])) if do == "stream" else Response(body.decode() if do == "text" else body, status)
    response.headers["Content-Type"] = "text/plain"
    response.set_cookie("a", "1")
    response.set_cookie("b", "2")
    if do == "raise":
        raise RuntimeError("as asked")
    if do == "commit":
        db.commit()
    if do == "rollback":
        db.flush()
        db.rollback()
    if do == "below":
        db.flush()
        db.connection().connection.commit()
    if do == "connection":
        db.flush()
        db.connection().get_transaction().commit()
    if do == "sql":
        sql("COMMIT")
    if do == "caught":
        for statement in ("COMMIT", "INSERT INTO charges (amount) VALUES (1)"):
            with contextlib.suppress(Exception):
                sql(statement)
    return response


@app.post("/echo")
async def echo_in_schema(request: Request, schema: str):
    return await exactly_once(sessions, schema=schema)("/echo", echo).get_route_handler()(request)


@app.post("/finish")
def manual(autocommit: bool = False, idempotency_claim: str = Header()):
    with engine.connect() if autocommit else engine.begin() as connection:
        if not autocommit:
            connection.execute(text("INSERT INTO charges (amount) VALUES (10)"))
        finish(connection, idempotency_claim, 201, {}, "recorded")


def session_that_commits_late():
    with Session(engine) as db:
        yield db
        db.commit()


@app.post("/yield", status_code=201)
def without_helper(cured: bool, idempotency_claim: str = Header(), db: Session = Depends(session_that_commits_late)):
    db.execute(text("INSERT INTO charges (amount) VALUES (10)"))
    db.execute(text("SELECT idem.finish(:claim, 201, NULL, :body)"), {"claim": idempotency_claim, "body": b"recorded"})
    if cured:
        db.commit()


uvicorn.run(app, host="127.0.0.1", port=int(os.environ["PORT"]))
