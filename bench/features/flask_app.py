"""The API of README.md in Flask, which has no compression of its own."""

import json
import time

import work
from flask import Flask, Response, request
from work import DATABASE, STORE, Receipt, make_receipt

app = Flask(__name__)
if STORE:
    from idem_middleware import Idem
    from idem_middleware.flask import idempotent, install

    idem = Idem(STORE)
    idem.start()
    install(app, idem)
    once = idem.once
else:
    idempotent = once = work.leave_unguarded
job = work.make_job(once)


def log_in() -> str:
    return request.headers["Authorization"]


def read_size() -> int:
    """Parses the body too, as each of these handlers would."""
    request.get_json()
    return int(request.args.get("kb", 0))


@app.get("/executions")
def count() -> str:
    return str(len(work.executions))


@app.post("/orders")
@idempotent(user=log_in)
def order() -> Receipt:
    return make_receipt(read_size())


@app.post("/streams")
@idempotent(user=log_in)
def stream() -> Response:
    request.get_json()
    return Response(work.make_events(int(request.args["events"])), mimetype="text/event-stream")


@app.post("/uploads")
@idempotent(user=log_in)
def upload() -> Receipt:
    request.files["file"].read()
    return make_receipt()


@app.post("/slow")
@idempotent(user=log_in, wait="20s")
def slow() -> Receipt:
    time.sleep(work.SLOW_SECONDS)
    return make_receipt(read_size())


@app.post("/hooks")
@idempotent(contract="stripe-webhooks")
def hook() -> Receipt:
    json.loads(request.get_data())
    return make_receipt()


@app.post("/forms")
@idempotent(contract="double-submit", user=log_in)
def form() -> Receipt:
    request.form["cart"]
    return make_receipt()


@app.post("/checkouts")
@idempotent(contract="checkout", key=lambda: request.cookies["cart"])
def checkout() -> Receipt:
    request.form["cart"]
    return make_receipt()


@app.post("/jobs")
def run_job() -> Receipt:
    return job(request.headers["Idempotency-Key"], request.get_json(), read_size())


if DATABASE:
    from sqlalchemy.orm import scoped_session

    session, job_with_transaction = scoped_session(work.make_sessions()), work.make_job_with_transaction(once)
    app.teardown_request(lambda _error: session.remove())

    @app.post("/transactions")
    @idempotent(user=log_in, transaction=session)
    def transaction() -> Receipt:
        receipt = work.insert(session, read_size())
        if not STORE:
            session.commit()
        return receipt

    @app.post("/job-transactions")
    def run_job_with_transaction() -> Receipt:
        return job_with_transaction(request.headers["Idempotency-Key"], request.get_json(), read_size())
