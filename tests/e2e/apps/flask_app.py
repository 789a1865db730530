"""A Flask application whose session, kept in its cookie, changes with each charge."""
import os
import uuid

from flask import Flask, request, session

app = Flask(__name__)
app.secret_key = "for tests"


@app.get("/login")
def login():
    session["user_id"] = request.args["user"]
    return ""


@app.post("/charges")
def charge():
    session["last"] = str(uuid.uuid4())
    return session["last"], 201


# EXAMPLE whoami/flask_view.py

app.add_url_rule("/whoami", view_func=globals()["whoami"])
app.run("127.0.0.1", int(os.environ["PORT"]))
