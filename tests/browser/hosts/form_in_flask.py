"""The form of test_form_keys.py. It shows its errors with status 200, as views with Flask-WTF do."""
import itertools
import json
import os
import uuid

from flask import Flask, redirect, render_template_string, request
from idem_middleware import Idem
from idem_middleware.flask import idempotent, install

runs = itertools.count(1)
app = Flask(__name__)
app.jinja_options = {"autoescape": False}  # Turn escaping off, as Flask does for a template whose name ends in .j2.
install(app, Idem("memory:"))


@app.route("/bills", methods=["GET", "POST"])
@idempotent(contract="double-submit", user=lambda: 7, ignore=["/csrf_token"], answers=json.loads(os.environ["ANSWERS"]))
def pay():
    if request.form.get("amount", "").isdigit():
        return redirect(f"/thanks?done={request.form['idempotency_key']}&run={next(runs)}")
    page = render_template_string(os.environ["TEMPLATE"], token=uuid.uuid4(), errors=request.method == "POST")
    return page, {"Cache-Control": os.environ["CACHING"]}


app.run(port=int(os.environ["PORT"]))
