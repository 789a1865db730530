"""The guard of a whole router of FastAPI."""

import functools
import inspect

import pytest
from fastapi import APIRouter, Depends, FastAPI, Header, HTTPException, Response
from fastapi.testclient import TestClient
from pydantic import BaseModel

import idem_middleware.starlette
from idem_middleware.fastapi import idempotent, install
from tools import list_codes, refuses

ONCE, TWICE = [(200, False), (200, True)], [(200, False), (200, False)]
guard = idempotent(user=lambda: 7)


class User(BaseModel):
    name: str


@pytest.fixture
def app(idem):
    app = FastAPI()
    install(app, idem)
    return app


def send(app, path, method="POST", **headers):
    return TestClient(app).request(method, path, json={"name": "Ada"}, headers={"Idempotency-Key": method + path, **headers})


def send_twice(*args):
    return [(each.status_code, "Idempotent-Replayed" in each.headers) for each in (send(*args), send(*args))]


def test_the_writes_of_included_routers_are_guarded_in_that_inclusion_only(app):
    api, users, roles = APIRouter(), APIRouter(prefix="/users"), APIRouter()
    for method in ("GET", "POST", "DELETE"):
        roles.add_api_route("/roles", lambda: None, methods=[method])
    users.include_router(roles)
    api.include_router(users)
    app.include_router(api, prefix="/v1")
    guard.include_router(app, api, prefix="/v2")
    app.include_router(api, prefix="/v3")
    assert [send_twice(app, f"/v{version}/users/roles") for version in (1, 2, 3)] == [TWICE, ONCE, TWICE]
    assert [send_twice(app, "/v2/users/roles", method) for method in ("GET", "DELETE")] == [TWICE, ONCE]
    assert ["Idempotency-Key" in str(path) for path in app.openapi()["paths"].values()] == [False, True, False]
    assert list_codes() == []


def test_a_route_keeps_its_schema_and_its_checks(app):
    def forbid_banned(banned: str = Header("")):
        if banned:
            raise HTTPException(403)

    api, users = APIRouter(), APIRouter()
    users.post("/users", response_model=User, status_code=201)(lambda: {"name": "Ada", "secret": "1"})
    api.include_router(users, dependencies=[Depends(forbid_banned)])
    guard.include_router(app, api)
    assert send_twice(app, "/users") == [(201, False), (201, True)]
    assert (send(app, "/users").json(), send(app, "/users", banned="1").status_code) == ({"name": "Ada"}, 403)


def test_a_later_route_is_guarded_if_fastapi_serves_it(app):
    api, users = APIRouter(), APIRouter()
    api.include_router(users)
    app.include_router(api, prefix="/v1")
    guard.include_router(app, api, prefix="/v2")
    app.openapi()
    users.post("/users")(lambda: None)
    unguarded = send_twice(app, "/v1/users")
    assert send_twice(app, "/v2/users") == (ONCE if unguarded == TWICE else unguarded)


def test_a_later_dependency_applies_as_without_a_guard(app):
    def forbid():
        raise HTTPException(403)

    api = APIRouter()
    api.post("/a")(lambda: None)
    app.include_router(api, prefix="/v1")
    guard.include_router(app, api)
    api.routes[0].dependencies = [Depends(forbid)]
    assert send(app, "/a").status_code == send(app, "/v1/a").status_code


def test_a_library_may_replace_the_parts_of_a_route(app):
    api = APIRouter()
    api.post("/a")(lambda: None)
    guard.include_router(app, api)
    route = getattr(app.routes[-1], "original_router", app).routes[-1]
    route.app, route.dependant, route.endpoint = route.app, route.dependant, route.endpoint
    assert send_twice(app, "/a") == ONCE


def test_a_stream_may_get_its_guard_from_an_inclusion(app):
    def stream():
        yield {}

    api, streams = APIRouter(), APIRouter()
    streams.post("/a")(stream)
    api.include_router(streams, dependencies=[guard])
    guard.include_router(app, api)
    assert send_twice(app, "/a") == ONCE


def test_a_decorator_of_a_controllers_method_is_reported(app):
    api = APIRouter()
    method = functools.partial(functools.wraps(lambda self: None)(lambda self: None), object())
    api.post("/a", name="a")(method)  # The oldest Starlette finds no name in a partial.
    guard.include_router(app, api)
    assert (send_twice(app, "/a"), list_codes()) == (ONCE, ["check-skipped"])


def test_a_route_keeps_its_own_guard(app):
    api = APIRouter()
    api.post("/a")(idempotent(user=lambda: 7, required=False)(lambda: None))
    guard.include_router(app, api)
    assert TestClient(app).post("/a").status_code == 200


def test_a_controllers_signature_may_have_postponed_annotations(app):
    def create(user: "User"):
        return user.name

    api = APIRouter()
    create.__signature__ = inspect.signature(create)
    api.post("/a")(create)
    guard.include_router(app, api)
    assert send_twice(app, "/a") == ONCE


@pytest.mark.parametrize("has_guard", [False, True])
@pytest.mark.expects_warning("wrong-form")
def test_a_plain_route_needs_its_own_guard(app, has_guard):
    api, view = APIRouter(), lambda request: Response()
    api.add_route("/a", idem_middleware.starlette.idempotent(user=lambda request: 7)(view) if has_guard else view, ["POST"])
    guard.include_router(app, api)
    assert (send_twice(app, "/a"), list_codes()) == ((ONCE, []) if has_guard else (TWICE, ["wrong-form"]))


def test_swapped_arguments_are_refused(app):
    with refuses("takes the application, and then"):
        guard.include_router(APIRouter(), app)
