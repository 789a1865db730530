import contextlib

from flask import Flask, Response, request, session
from script import CONFIG, DATABASE, INSERT, METHODS, OPTIONS, Script, choose_guard_options, describe_found
from werkzeug.exceptions import default_exceptions

from idem_middleware import Idem
from idem_middleware.flask import idempotent, install

GUARD = choose_guard_options(lambda: request.headers.get("Authorization"), lambda: describe_found(request.headers))


def answer(db=None):
    script = Script(request.query_string.decode(), request.headers)
    if "row" in script:
        from sqlalchemy import text

        db.execute(text(INSERT), script.row)
        if "caught" in script:
            with contextlib.suppress(Exception):
                db.execute(text("SELECT 1 / 0"))
    if "session" in script:
        session["text"] = script.get("session")
    script.wait()
    upload = "echo" in script and (request.files["file"].read() if request.files else request.get_data())
    body = script.make_body(upload, lambda status: default_exceptions[status]())
    return Response(script.stream() if script.is_stream else body, script.status, script.headers, content_type=script.type)


def make_app(_server):
    app = Flask(__name__)
    app.secret_key = "secret"
    install(app, Idem(CONFIG["uri"], **OPTIONS))
    for path in ("/a", "/b", "/upload"):
        app.add_url_rule(path, path, idempotent(**GUARD)(lambda: answer()), methods=METHODS)
    app.add_url_rule("/twice", "twice", lambda: [app.view_functions["/a"]() for _ in range(2)][-1], methods=METHODS)
    app.add_url_rule("/open", view_func=answer, methods=METHODS)

    if CONFIG.get("has_middleware"):

        @app.before_request
        def check_form():
            request.form.get("csrf_token")

        @app.after_request
        def add_headers(response):
            response.headers["Access-Control-Allow-Origin"] = request.headers.get("Origin", "")
            response.headers.setdefault("Cache-Control", "max-age=60")
            if "X-Overrule" in request.headers:
                response.status_code = 429
            return response

    if DATABASE:
        from flask_sqlalchemy import SQLAlchemy

        app.config["SQLALCHEMY_DATABASE_URI"] = DATABASE
        db = SQLAlchemy(app)

        @app.before_request
        def use_session_as_a_login_does():
            if request.args.get("status") == "302":
                db.session.connection()

        @app.post("/transaction")
        @idempotent(transaction=db.session, **GUARD)
        def transact():
            return answer(db.session)

    return app
