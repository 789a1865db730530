"""A schema or a filter above Flask's guard hides its fields from the first response and from replays."""

import apifairy
import apiflask
import flask
import flask_marshmallow
import flask_pydantic
import flask_restx
import flask_smorest
import marshmallow
import pydantic
import pytest
import sqlalchemy
from sqlalchemy import orm

from idem_middleware.flask import idempotent, install
from tools import list_codes

ADA = {"name": "Ada", "secret": "1"}
HIDDEN_TWICE = [({"name": "Ada"}, False), ({"name": "Ada"}, True)]


class Public(flask_marshmallow.Schema):
    name = marshmallow.fields.String()


class Model(pydantic.BaseModel):
    name: str
    secret: str = pydantic.Field(exclude=True)


class ModelProvider(flask.json.provider.DefaultJSONProvider):
    """Lets Flask itself send a list of models, with all their fields."""

    default = staticmethod(vars)


# Each decorator, with a view's result.
SCHEMAS = {
    "apifairy": (apifairy.response(Public), ADA),
    "apiflask": (apiflask.APIBlueprint("b", __name__).output(Public), ADA),
    "pydantic": (flask_pydantic.validate(), Model(**ADA)),
    "restx": (flask_restx.marshal_with({"name": flask_restx.fields.String}), ADA),
    "smorest": (flask_smorest.Blueprint("b", __name__).response(200, Public), ADA),
}


@pytest.fixture
def app(idem):
    app = apiflask.APIFlask(__name__)
    app.config.update(TESTING=True, RESTX_MASK_HEADER="X-Fields")
    install(app, idem)
    return app


@pytest.fixture(params=["plain", "transaction"])
def guard(request):
    return idempotent(user=lambda: 7, transaction=orm.scoped_session(orm.sessionmaker()) if request.param == "transaction" else None)


def post_twice(app):
    responses = [app.test_client().post("/users", json={}, headers={"Idempotency-Key": "1"}) for _ in range(2)]
    return [(each.json, "Idempotent-Replayed" in each.headers) for each in responses]


@pytest.mark.parametrize("library", SCHEMAS)
def test_a_schema_hides_a_field(app, guard, library):
    schema, user = SCHEMAS[library]
    app.post("/users")(schema(guard(lambda: user)))
    assert (post_twice(app), list_codes()) == (HIDDEN_TWICE, [])


def test_a_list_of_models_is_left_to_its_schema(app, guard):
    app.json = ModelProvider(app)
    app.post("/users")(flask_pydantic.validate(response_many=True)(guard(lambda: [Model(**ADA)])))
    assert post_twice(app) == [([user], is_replay) for user, is_replay in HIDDEN_TWICE]


def test_a_representation_hides_a_field_without_a_transaction(app):
    api = flask_restx.Api(app)

    @api.representation("application/json")
    def represent(user, status, headers):
        return flask.make_response({"name": user["name"]}, status, headers)

    @api.route("/users")
    class Users(flask_restx.Resource):
        @idempotent(user=lambda: 7)
        def post(self):
            return ADA

    assert post_twice(app) == HIDDEN_TWICE


def test_a_filter_of_responses_hides_a_field_if_it_makes_one_first(app):
    view = idempotent(user=lambda: 7)(lambda: ADA)

    @app.post("/users")
    def hide_secret():
        response = flask.make_response(view())
        response.data = flask.json.dumps({"name": response.json["name"]})
        return response

    assert post_twice(app) == HIDDEN_TWICE


# ---- a decorator that uses the session of a transaction ----


@pytest.fixture
def session(tmp_path):
    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/shop")
    with engine.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE users (id int)")
    session = orm.scoped_session(orm.sessionmaker(engine))
    yield session
    session.remove()
    engine.dispose()


def insert(session):
    session.execute(sqlalchemy.text("INSERT INTO users VALUES (1)"))


def count_committed(session):
    with session.get_bind().connect() as connection:
        return connection.exec_driver_sql("SELECT count(*) FROM users").scalar()


def commit_after(session, view):
    def commit():
        result = view()
        session.commit()
        return result

    return commit


@pytest.mark.parametrize("library", sorted(SCHEMAS.keys() - {"pydantic"}))
def test_an_own_decorator_above_a_schema_cannot_commit_the_transaction(app, session, library):
    view = idempotent(user=lambda: 7, transaction=session)(lambda: insert(session) or ADA)
    app.post("/users")(commit_after(session, SCHEMAS[library][0](view)))
    with pytest.raises(Exception, match="instead of commit"):
        post_twice(app)
    assert count_committed(session) == 0


@pytest.mark.parametrize("library", SCHEMAS)
def test_an_own_decorator_above_a_schema_may_pass_the_response_on(app, session, library):
    schema, user = SCHEMAS[library]
    view = schema(idempotent(user=lambda: 7, transaction=session)(lambda: insert(session) or user))
    app.post("/users")(lambda: view())
    assert (post_twice(app), count_committed(session)) == (HIDDEN_TWICE, 1)


@pytest.mark.parametrize("library", SCHEMAS)
def test_an_own_decorator_may_commit_once_the_guard_stands_above_the_schema(app, session, library):
    schema, user = SCHEMAS[library]
    view = idempotent(user=lambda: 7, transaction=session, silence=["check-skipped"])(schema(lambda: insert(session) or user))
    app.post("/users")(commit_after(session, view))
    assert (post_twice(app), count_committed(session)) == (HIDDEN_TWICE, 1)


@pytest.mark.parametrize("step", ["commit", "rollback", "close", "remove"])
def test_a_decorator_that_formats_a_model_cannot_end_its_transaction(app, session, step):
    view = idempotent(user=lambda: 7, transaction=session)(lambda: insert(session) or Model(**ADA))

    @app.post("/users")
    def format_and_audit():
        user = view()
        getattr(session, step)()
        insert(session)
        return user.model_dump()

    with pytest.raises(Exception, match=r"instead of commit|has ended the view's transaction"):
        post_twice(app)
    assert count_committed(session) == 0
