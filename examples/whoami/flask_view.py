"""Tells Idem who is signed in. See docs/gateway/callers.md.

Add to your application: app.add_url_rule("/whoami", view_func=whoami)
"""
import flask


def whoami() -> flask.Response:
    if "user_id" not in flask.session:
        return flask.Response(status=401)
    return flask.Response(headers={"X-Account": str(flask.session["user_id"])})
