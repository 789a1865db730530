"""A service for gunicorn, whose route answers with the id of the process that has run it."""

import os

import fastapi

from idem_middleware import Idem
from idem_middleware.fastapi import idempotent, install

app = fastapi.FastAPI()
install(app, Idem(os.environ["STORE"]))


@app.post("/charges")
@idempotent(user=lambda: "alice")
async def charge():
    return os.getpid()
