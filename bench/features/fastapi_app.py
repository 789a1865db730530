"""The API of README.md in FastAPI."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator
from typing import Any

import work
from fastapi import APIRouter, Body, Cookie, Depends, FastAPI, Header, Request, UploadFile
from fastapi.middleware.gzip import GZipMiddleware
from fastapi.requests import HTTPConnection
from fastapi.responses import StreamingResponse
from work import DATABASE, STORE, Receipt, make_receipt

app = FastAPI()
app.add_middleware(GZipMiddleware, minimum_size=0, compresslevel=6)
if STORE:
    from idem_middleware import Idem
    from idem_middleware.fastapi import exactly_once, idempotent, install, open_session

    idem = Idem(STORE)
    idem.start()
    install(app, idem)
    once = idem.once
else:
    idempotent = once = work.leave_unguarded


async def log_in(authorization: str = Header()) -> str:
    return authorization


@app.get("/executions")
async def count() -> int:
    return len(work.executions)


@app.post("/orders", dependencies=[Depends(log_in)])
@app.post("/compressed", dependencies=[Depends(log_in)])
@idempotent(user=log_in)
async def order(kb: int, body: dict[str, Any]) -> Receipt:
    return make_receipt(kb)


@app.post("/streams", dependencies=[Depends(log_in)])
@idempotent(user=log_in)
async def stream(events: int, body: dict[str, Any]) -> StreamingResponse:
    async def send() -> AsyncIterator[bytes]:
        for event in work.make_events(events):
            yield event

    return StreamingResponse(send(), media_type="text/event-stream")


@app.post("/uploads", dependencies=[Depends(log_in)])
@idempotent(user=log_in)
async def upload(file: UploadFile) -> Receipt:
    await file.read()
    return make_receipt()


@app.post("/slow", dependencies=[Depends(log_in)])
@idempotent(user=log_in)
async def slow(body: dict[str, Any]) -> Receipt:
    await asyncio.sleep(work.SLOW_SECONDS)
    return make_receipt()


@app.post("/hooks")
@idempotent(contract="stripe-webhooks")
async def hook(request: Request) -> Receipt:
    json.loads(await request.body())
    return make_receipt()


@app.post("/forms", dependencies=[Depends(log_in)])
@idempotent(contract="double-submit", user=log_in)
async def form(request: Request) -> Receipt:
    await request.form()
    return make_receipt()


async def find_cart(cart: str = Cookie()) -> str:
    return cart


@app.post("/checkouts", dependencies=[Depends(find_cart)])
@idempotent(contract="checkout", key=find_cart)
async def checkout(request: Request) -> Receipt:
    await request.form()
    return make_receipt()


@once("receipt", key=lambda key: key, ttl="30d")
async def job(key: str, order: object, kb: int) -> Receipt:
    return make_receipt(kb)


@app.post("/jobs")
async def run_job(kb: int, body: dict[str, Any] = Body(), idempotency_key: str = Header()) -> Receipt:
    return await job(idempotency_key, body, kb)


if DATABASE:
    sessions, job_with_transaction = work.make_sessions(), work.make_job_with_transaction(once)
    router = APIRouter(route_class=idempotent(user=log_in).routes(exactly_once(idem, sessions))) if STORE else APIRouter()

    def get_db(request: HTTPConnection) -> Iterator[object]:
        with open_session(request, sessions) if STORE else sessions() as db:
            yield db

    @router.post("/transactions", dependencies=[Depends(log_in)])
    def transaction(kb: int, body: dict[str, Any], db: Any = Depends(get_db)) -> Receipt:
        receipt = work.insert(db, kb)
        if not STORE:
            db.commit()
        return receipt

    @app.post("/job-transactions")
    def run_job_with_transaction(kb: int, body: dict[str, Any], idempotency_key: str = Header()) -> Receipt:
        return job_with_transaction(idempotency_key, body, kb)

    app.include_router(router)
