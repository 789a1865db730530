"""Flask's guard above and below the schemas of each library."""

import json
import uuid

import apifairy
import apiflask
import flask
import flask_login
import flask_marshmallow
import flask_pydantic
import flask_restful.fields
import flask_restx
import flask_smorest
import marshmallow
import pydantic
import pytest
import sqlalchemy
from sqlalchemy import orm

from extensions.recipes import describe, run_recipe
from idem_middleware import Idem
from idem_middleware.flask import idempotent, install

ADA, PUBLIC = {"name": "Ada", "secret": "1"}, {"name": "Ada"}


class Public(flask_marshmallow.Schema):
    name = marshmallow.fields.String()


class Model(pydantic.BaseModel):
    name: str
    secret: str = pydantic.Field(exclude=True)


def dump_model(view):
    return lambda: view().model_dump()


# Each decorator, with a view's result and the body that it makes of that.
SCHEMAS = {
    "apifairy": (apifairy.response(Public), ADA, PUBLIC),
    "apiflask": (apiflask.APIBlueprint("b", __name__).output(Public), ADA, PUBLIC),
    "pydantic": (flask_pydantic.validate(), Model(**ADA), PUBLIC),
    "pydantic-many": (flask_pydantic.validate(response_many=True), [Model(**ADA)], [PUBLIC]),
    "pydantic-none": (flask_pydantic.validate(response_many=True), [], []),
    "restful": (flask_restful.marshal_with({"name": flask_restful.fields.String}), ADA, PUBLIC),
    "restx": (flask_restx.marshal_with({"name": flask_restx.fields.String}), ADA, PUBLIC),
    "smorest": (flask_smorest.Blueprint("b", __name__).response(200, Public), ADA, PUBLIC),
    "own": (dump_model, Model(**ADA), PUBLIC),
}


@pytest.fixture
def app():
    app = apiflask.APIFlask(__name__)
    app.config.update(TESTING=True, SECRET_KEY="secret", RESTX_MASK_HEADER="X-Fields")
    alice = type("User", (flask_login.UserMixin,), {"id": 7})()
    flask_login.LoginManager(app).request_loader(lambda request: alice)
    return app


@pytest.fixture
def session(tmp_path):
    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/shop")
    with engine.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE users (id int)")
    yield orm.scoped_session(orm.sessionmaker(engine))
    engine.dispose()


def make_view(session, result):
    def sign_up():
        session.execute(sqlalchemy.text("INSERT INTO users VALUES (1)"))
        return result

    return sign_up


def count_committed(session):
    with session.get_bind().connect() as connection:
        return connection.exec_driver_sql("SELECT count(*) FROM users").scalar()


def post_twice(app, path="/"):
    responses = [app.test_client().post(path, json=PUBLIC, headers={"Idempotency-Key": "1"}) for _ in range(2)]
    return [(describe(each), each.json) for each in responses]


def test_the_manuals_recipes_work(app, monkeypatch, caplog):
    monkeypatch.setenv("IDEM_STORE_URI", "memory:")
    blp = flask_smorest.Blueprint("users", __name__)
    run_recipe("flask-schema", **run_recipe("flask", app=app), blp=blp, NewUser=Public, PublicUser=Public, create_user=lambda user: ADA)
    app.register_blueprint(blp)
    app.post("/contact", endpoint="contact.send")(lambda: (PUBLIC, 201))
    run_recipe("flask-library", app=app, user_id=lambda: 7, idempotent=idempotent)
    for path, fields in (("/charges", ["id"]), ("/users", ["name"]), ("/contact", ["name"])):
        first, retry = [app.test_client().post(path, json=PUBLIC, headers={"Idempotency-Key": path}) for _ in range(2)]
        assert (describe(first), describe(retry), list(first.json), retry.json) == ("201", "201 replayed", fields, first.json)
    assert "[wrong-form]" not in caplog.text


@pytest.mark.parametrize("has_transaction", [False, True])
@pytest.mark.parametrize("place", ["above", "below"])
@pytest.mark.parametrize("library", SCHEMAS)
def test_a_schemas_result_is_sent_and_replayed(app, session, caplog, library, place, has_transaction):
    schema, result, body = SCHEMAS[library]
    install(app, Idem("memory:"))
    guard, view = idempotent(user=lambda: 7, transaction=session if has_transaction else None), make_view(session, result)
    app.post("/")(flask_login.login_required(guard(schema(view)) if place == "above" else schema(guard(view))))
    assert post_twice(app) == [("200", body), ("200 replayed", body)]
    assert count_committed(session) == has_transaction
    assert "[wrong-form]" not in caplog.text and "[check-skipped]" not in caplog.text


@pytest.mark.parametrize("data", [{}, [{}]])
def test_a_decorator_above_pure_validation_finds_the_work_committed(app, session, data):
    install(app, Idem("memory:"))
    view, counts = flask_pydantic.validate()(idempotent(user=lambda: 7, transaction=session)(make_view(session, data))), []

    @app.post("/")
    def enqueue():
        response = view()
        counts.append(count_committed(session))
        return response

    assert (post_twice(app), counts) == ([("200", data), ("200 replayed", data)], [1, 1])


class SetEncoder(json.JSONEncoder):
    def default(self, value):
        return sorted(value)


@pytest.mark.parametrize(
    ("library", "config", "tags"),
    [
        (flask_restx, {}, [1]),
        (flask_restx, {"RESTX_JSON": {"indent": 2}}, [1]),
        (flask_restful, {}, [1]),
        (flask_restful, {"RESTFUL_JSON": {"default": sorted}}, {1}),
        (flask_restful, {"RESTFUL_JSON": {"cls": SetEncoder}}, {1}),
    ],
)
def test_only_a_guarded_resource_may_return_a_uuid(library, config, tags):
    class Orders(library.Resource):
        def put(self):
            return {"id": order, "tags": tags}, 201

        @idempotent(user=lambda: 7)
        def post(self):
            return self.put()

    app, order = flask.Flask(__name__), uuid.uuid4()
    install(app, Idem("memory:"))
    app.config.update(config)
    library.Api(app).add_resource(Orders, "/orders")
    body = {"id": str(order), "tags": [1]}
    assert post_twice(app, "/orders") == [("201", body), ("201 replayed", body)]
    assert app.test_client().put("/orders").status_code == 500
