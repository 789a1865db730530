"""Flask, with psycopg2, psycopg or SQLAlchemy."""
import importlib
import os

from flask import Flask, Response, g, request
from idem_transaction import finish
from idem_transaction.flask import exactly_once

app = Flask(__name__)
VARIANT = os.environ["VARIANT"]

if VARIANT == "sqlalchemy":
    from flask_sqlalchemy import SQLAlchemy
    from models import Charge

    app.config["SQLALCHEMY_DATABASE_URI"] = "postgresql://"
    db = SQLAlchemy(app)
    get_db = db.session

    @app.post("/charges")
    @exactly_once(db.session)
    def create_charge():
        charge = Charge(amount=request.json["amount"])
        db.session.add(charge)
        db.session.flush()
        return {"id": charge.id}, 201

    def insert():
        db.session.begin_nested().commit()  # A savepoint is no commit of the work.
        db.session.add(Charge(amount=10))

    def set_autocommit():
        db.session.connection(execution_options={"isolation_level": "AUTOCOMMIT"})
else:
    def get_db():
        if "db" not in g:
            g.db = importlib.import_module(VARIANT).connect("")
        return g.db

    @app.teardown_appcontext
    def close_db(_):
        if "db" in g:
            g.db.close()

    @app.post("/charges")
    @exactly_once(get_db)
    def create_plain_charge():
        return {"id": insert()}, 201

    def insert():
        with get_db().cursor() as cursor:
            cursor.execute("INSERT INTO charges (amount) VALUES (10) RETURNING id")
            return cursor.fetchone()[0]

    def set_autocommit():
        get_db().autocommit = True


@app.post("/echo")
def echo():
    do = request.args["do"]

    @exactly_once(get_db, schema=request.args["schema"])
    def view():
        if do == "block":
            with get_db().transaction():
                insert()
            raise RuntimeError("as asked")
        insert()
        body = request.get_data(as_text=do == "text")
        response = Response(iter([body]) if do == "stream" else body, int(request.args["status"]))
        response.set_cookie("a", "1")
        response.set_cookie("b", "2")
        if do == "raise":
            raise RuntimeError("as asked")
        if do == "dict" and VARIANT == "psycopg":
            get_db().row_factory = importlib.import_module("psycopg.rows").dict_row
        if do == "dict" and VARIANT == "psycopg2":
            get_db().cursor_factory = importlib.import_module("psycopg2.extras").RealDictCursor
        if do == "commit":
            get_db().commit()
        return response

    return view()


@app.post("/finish")
def manual():
    if "autocommit" in request.args:
        set_autocommit()
    else:
        insert()
    finish(get_db(), request.headers.get("Idempotency-Claim"), 201, {}, "recorded")
    get_db().commit()
    return "answered"


app.run("127.0.0.1", int(os.environ["PORT"]))
