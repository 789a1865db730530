"""The recipes and the mistakes of Flask's extensions."""

import pytest
from flask import Blueprint, Flask
from flask_restx import Api, Resource, fields, marshal_with
from opentelemetry.instrumentation.flask import FlaskInstrumentor

from extensions.recipes import describe, run_recipe
from idem_middleware import Idem
from idem_middleware.flask import idempotent, install
from tutorials.flask_site import User, db

contact = Blueprint("contact", __name__)
contact.post("/", endpoint="send")(lambda: "sent")


def make_app():
    app = Flask(__name__)
    install(app, Idem("memory:"))
    return app


def post_twice(app):
    return [describe(app.test_client().post("/", headers={"Idempotency-Key": "1"})) for _ in range(2)]


def test_a_librarys_route_is_guarded_in_each_application_of_a_factory():
    for app in (make_app(), make_app()):
        app.register_blueprint(contact)
        run_recipe("flask-library", app=app, user_id=lambda: 7, idempotent=lambda **options: idempotent(**options, window="1h"))
        client = app.test_client()
        assert [describe(client.post("/", data={"text": "Hello"})) for _ in range(2)] == ["200", "200 replayed"]


def test_a_librarys_route_may_stay_open_in_another_application():
    before, guarded, after = make_app(), make_app(), make_app()
    before.register_blueprint(contact)
    guarded.register_blueprint(contact)
    run_recipe("flask-library", app=guarded, user_id=lambda: 7, idempotent=idempotent)
    after.register_blueprint(contact)
    assert post_twice(before) + post_twice(after) == ["200"] * 4


def test_a_result_that_its_schema_refuses_is_rolled_back_and_runs_again():
    app, names = make_app(), iter(["no number", "7"])
    app.config["SQLALCHEMY_DATABASE_URI"] = "sqlite://"
    db.init_app(app)
    Api(app)

    @app.post("/")
    @marshal_with({"name": fields.Integer})
    @idempotent(user=lambda: "alice", transaction=db.session)
    def create():
        user = User(name=next(names))
        db.session.add(user)
        db.session.flush()
        return user

    with app.app_context():
        db.create_all()
        assert post_twice(app) == ["500", "200"]
        assert [user.name for user in User.query] == ["7"]


def test_a_resource_without_a_schema_may_commit_after_its_guard():
    class Users(Resource):
        @idempotent(user=lambda: "alice", transaction=db.session)
        def create(self):
            return {}, 201

        def post(self):
            response = self.create()
            db.session.commit()
            return response

    app = make_app()
    app.config["SQLALCHEMY_DATABASE_URI"] = "sqlite://"
    db.init_app(app)
    Api(app).add_resource(Users, "/")
    assert post_twice(app) == ["201", "201 replayed"]


@pytest.mark.parametrize("is_last", [True, False])
def test_install_warns_unless_it_follows_opentelemetry(caplog, is_last):
    app = Flask(__name__) if is_last else make_app()
    FlaskInstrumentor().instrument_app(app)
    if is_last:
        install(app, Idem("memory:"))
    app.post("/")(idempotent(user=lambda: "alice")(lambda: ""))
    assert post_twice(app) == ["200", "200 replayed"]
    assert ("[install-order]" in caplog.text) != is_last
