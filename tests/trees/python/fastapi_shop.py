"""A sample with each form of the guard, among nested routers, mounts, WebSockets and middleware."""
from __future__ import annotations

import contextlib
from typing import Annotated

from fastapi import APIRouter, BackgroundTasks, Depends, FastAPI, Form, Header, HTTPException, Request, Response, UploadFile, WebSocket
from fastapi.middleware.cors import CORSMiddleware
from fastapi.middleware.gzip import GZipMiddleware
from fastapi.responses import FileResponse, JSONResponse, RedirectResponse, StreamingResponse
from fastapi.staticfiles import StaticFiles
from prometheus_client import generate_latest
from pydantic import BaseModel
from shop import CHUNKS, DATABASE, INSERT, STATIC, STORE, SeatTaken, effect, make_booking, make_job, make_sessions, unguarded


class Order(BaseModel):
    n: int


@contextlib.asynccontextmanager
async def lifespan(_app):
    yield {"started": True}


async def user(authorization: str = Header()):
    return 7


def resource():
    yield


app, mounted = FastAPI(lifespan=lifespan), FastAPI()
app.add_middleware(GZipMiddleware)
app.add_middleware(CORSMiddleware, allow_origins=["*"])
app.add_exception_handler(SeatTaken, lambda *_: JSONResponse("taken", 409))
if STORE:
    from idem_middleware import Idem, request_id
    from idem_middleware.fastapi import exactly_once, idempotent, install, open_session

    idem = Idem(STORE, prometheus=True)
    install(app, idem)
else:
    idem, idempotent = None, unguarded
guard, job = idempotent(user=user), make_job(idem)
outer, inner, whole, part = APIRouter(), APIRouter(), APIRouter(), APIRouter()
with_class = APIRouter(route_class=guard.routes()) if idem else APIRouter()


@app.middleware("http")
async def stamp(request, call_next):
    response = await call_next(request)
    response.headers["X-Stamp"] = "1"
    return response


@app.get("/started")
def started(request: Request):
    return request.state.started


@app.websocket("/ws")
@inner.websocket("/ws")
@part.websocket("/ws")
async def greet(socket: WebSocket):
    await socket.accept()
    await socket.send_text("hi")
    await socket.receive()


@app.post("/order", status_code=201)
@inner.post("/order", status_code=201)
@mounted.post("/order", status_code=201)
@guard
def order(body: Order, response: Response, _: Annotated[None, Depends(resource)]) -> Order:
    effect()
    response.headers["Location"] = "/orders/1"
    return body


@app.post("/open")
@app.post("/dependency", dependencies=[guard] if idem else [])
@with_class.post("/order")
@whole.post("/order")
@part.post("/order")
async def echo(body: Order):
    return effect(body.n)


@app.post("/job")
def call_job(request: Request):
    return job(request.headers["Idempotency-Key"])


@app.post("/stream")
@guard
def stream():
    effect()
    return StreamingResponse(iter(CHUNKS))


@app.post("/file")
@guard
def download():
    effect()
    return FileResponse(__file__)


@app.post("/upload")
@guard
async def upload(file: UploadFile):
    return effect(len(await file.read()))


@app.post("/form")
@guard
def form(n: Annotated[int, Form()]):
    effect()
    return RedirectResponse(f"/orders/{n}", 302)


@app.post("/task")
@guard
async def task(tasks: BackgroundTasks, _=Depends(resource)):
    tasks.add_task(effect)


@app.post("/missing")
@guard
async def missing():
    effect()
    raise HTTPException(404)


@app.post("/crash")
@guard
async def crash():
    effect()
    raise RuntimeError("planned")


if DATABASE:
    from sqlalchemy import text
    from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

    book, Session = make_booking(idem), make_sessions()
    AsyncSession = async_sessionmaker(create_async_engine(DATABASE.replace("postgres:", "postgresql+asyncpg:")))
    in_transaction = APIRouter(route_class=guard.routes(exactly_once(idem, Session))) if idem else APIRouter()

    async def sell_async(db):
        await db.execute(text(INSERT))

    if idem:
        book_async = idem.once("async-book", key=request_id, transaction=AsyncSession, ttl="1d")(sell_async)
    else:
        async def book_async():
            async with AsyncSession.begin() as db:
                await sell_async(db)

    def get_db(request: Request):
        with open_session(request, Session) if idem else Session.begin() as db:
            yield db

    @app.post("/seats/{seat}")
    @idempotent(user=user, repeatable=True)
    def buy(seat: int):
        return book(seat)

    @app.post("/async-seat")
    @idempotent(user=user, repeatable=True)
    async def buy_async():
        await book_async()

    @in_transaction.post("/route-seat")
    def buy_in_route(db=Depends(get_db)):
        db.execute(text(INSERT))

    app.include_router(in_transaction)

inner.add_route("/plain", lambda _: Response("plain"))
inner.mount("/static", StaticFiles(directory=STATIC))
outer.include_router(inner, prefix="/b", dependencies=[Depends(resource)])
whole.include_router(part, prefix="/part")
(guard if idem else FastAPI).include_router(app, whole, prefix="/whole")
app.include_router(outer, prefix="/a")
app.include_router(with_class, prefix="/class")
app.mount("/mounted", mounted)
app.mount("/api", app)
app.mount("/static", StaticFiles(directory=STATIC))
app.add_route("/metrics/", lambda _: Response(generate_latest()))
