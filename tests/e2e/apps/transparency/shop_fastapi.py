"""The shop of serve/shops.py in FastAPI. It adds a slash with 307, and sends guests to the login with 303."""
import os
import pathlib

import jwt
from fastapi import Body, Depends, FastAPI, HTTPException, Request
from fastapi.middleware.gzip import GZipMiddleware
from fastapi.responses import HTMLResponse, JSONResponse, RedirectResponse
from starlette.authentication import AuthCredentials, AuthenticationBackend, SimpleUser, requires
from starlette.middleware.authentication import AuthenticationMiddleware

WRITES = ["POST", "PUT", "PATCH", "DELETE"]
ALL = ["GET", *WRITES]


class Tokens(AuthenticationBackend):
    async def authenticate(self, conn):
        token = conn.headers.get("Authorization", "").removeprefix("Bearer ")
        try:
            return AuthCredentials(["user"]), SimpleUser(jwt.decode(token, os.environ["SECRET"], ["HS256"])["sub"])
        except jwt.InvalidTokenError:
            return None


app = FastAPI()
app.add_middleware(AuthenticationMiddleware, backend=Tokens())
app.add_middleware(GZipMiddleware)


async def valid_amount(amount: int = Body(None, embed=True, gt=0)):
    return amount


@app.api_route("/orders/", methods=WRITES)
@requires("user", status_code=401)
async def order(request: Request, amount=Depends(valid_amount)):
    if request.headers.get("If-Match", '"new"') != '"new"':
        raise HTTPException(412)
    if pathlib.Path("limited").exists():
        raise HTTPException(429, headers={"Retry-After": "1"})
    effect = f"{request.user.username} {request.method} {amount}"
    with open("ledger", "a", encoding="utf-8") as ledger:
        print(effect, file=ledger)
    if "then" in request.query_params:
        return RedirectResponse("/receipt", int(request.query_params["then"]))
    return JSONResponse({"effect": effect, "text": "x" * int(request.query_params.get("size", 0))}, 201)


@app.api_route("/account/", methods=WRITES)
@requires("user", redirect="login")
async def account(request: Request, amount=Depends(valid_amount)):
    return await order(request, amount)


@app.api_route("/moved/{status}/{rest:path}", methods=ALL)
async def moved(request: Request, status: int, rest: str):
    return RedirectResponse(request.url.replace(path=f"/{rest}"), status)


@app.api_route("/pay/{status}", methods=WRITES)
async def pay(request: Request, status: int, amount=Depends(valid_amount)):
    if pathlib.Path("stale").exists():
        return RedirectResponse(f"/refresh?status={status}", status)
    return await order(request, amount)


@app.api_route("/refresh", methods=ALL)
async def refresh(status: int):
    pathlib.Path("stale").unlink(missing_ok=True)
    return RedirectResponse(f"/pay/{status}", status)


@app.api_route("/login", methods=ALL, name="login")
@app.api_route("/receipt", methods=ALL)
async def page(request: Request):
    return HTMLResponse(request.url.path)
