"""The recipes of examples/callers and examples/whoami, as they stand there, with the real frameworks."""
import base64
import functools
import json
import uuid

import pytest

from harness.apps import cookies
from harness.clicks import VISITOR
from harness.client import request
from harness.manual import find_recipe
from harness.packaged import load_module
from harness.recipes import EXAMPLES, start_recipe
from harness.status import status, store
from harness.tokens import Signer, bearer, publish
from harness.wait import wait_until


@pytest.fixture
def recipe(nginx):
    return functools.partial(start_recipe, nginx)


@pytest.mark.release
@pytest.mark.parametrize("name", ["rails_app.rb", "flask_app.py", "django_app.py", "express_app.js", "php_app.php", "laravel_app.php"])
def test_a_session_that_changes_between_two_tries_is_one_caller(recipe, application, key, name):
    app = application(name)
    gateway = recipe("sessions.conf", app, server=f"""location /by-cookie {{ idempotency keys; idempotency_scope $http_cookie;
        idempotency_new_credential execute;
        proxy_set_header Host $host; proxy_pass http://127.0.0.1:{app.port}/charges; }}
        location /asking {{ idempotency keys; idempotency_whoami /whoami header=X-Account; idempotency_namespace asking;
        proxy_set_header Host $host; proxy_pass http://127.0.0.1:{app.port}/charges; }}""")

    def login(user):
        return cookies(request(app, f"/login?user={user}", method="GET", body=None))

    def two_tries(target):
        session = login("alice")
        first = request(gateway, target, key, headers=session)
        assert first.status == 201 and first.all("Set-Cookie") and cookies(first) != session
        return first, request(gateway, target, key, headers=cookies(first))

    first, again = two_tries("/charges")
    assert again.replayed and again.body == first.body and not again.all("Set-Cookie")
    assert request(gateway, "/charges", key, headers=login("alice")).body == first.body
    other = request(gateway, "/charges", key, headers=login("bob"))
    assert other.status == 201 and other.body != first.body
    assert request(gateway, "/charges", key, headers=[("X-Account", "alice")]).status == 401

    first, again = two_tries("/asking")
    assert again.replayed and again.body == first.body and not again.all("Set-Cookie")

    first, again = two_tries("/by-cookie")  # what the recipe prevents
    assert again.status == 201 and again.body != first.body
    assert [(each["location"], each["code"]) for each in status(gateway)["scope_warnings"]] == [("/by-cookie", "cookie-renewed")]


@pytest.mark.release
@pytest.mark.parametrize("has_caller", [False, True], ids=["without the line", "as printed"])
def test_a_poll_between_two_clicks_orders_twice_unless_devise_names_the_user(serve, application, tmp_path, has_caller):
    app, lines = application("devise_app.rb"), find_recipe("text", "signed-in-clicks").replace("/orders", "/charges")
    (tmp_path / "idem.conf").write_text(lines if has_caller else lines.replace("caller", "#caller"))
    gateway = serve("--config", str(tmp_path / "idem.conf"), upstream=f"http://127.0.0.1:{app.port}", scope=None).ready()
    alice, bob = (cookies(request(gateway, f"/login?user={user}", method="GET", body=None)) for user in ("alice", "bob"))
    polled = cookies(request(gateway, "/news", method="GET", body=None, headers=alice))
    first, second, other = (request(gateway, "/charges", headers=[("Cookie", f"{session[0][1]}; {VISITOR}")]) for session in (alice, polled, bob))
    assert polled != alice and [answer.status for answer in (first, second, other)] == [201] * 3
    assert (second.body == first.body, other.body.split()[0]) == (has_caller, b"bob")


@pytest.mark.release
@pytest.mark.parametrize("name", ["php_app.php", "laravel_app.php"])
def test_a_session_is_one_caller_over_fastcgi_too(recipe, application, key, tmp_path, name):
    app, script = application(name, fastcgi=True), str(tmp_path / name)
    gateway = recipe("sessions_fastcgi.conf", app, {"/srv/app/public/index.php": script}, f"""location /login {{
        include /etc/nginx/fastcgi_params; fastcgi_param SCRIPT_FILENAME {script}; fastcgi_pass 127.0.0.1:{app.port}; }}""")
    alice, bob = (cookies(request(gateway, f"/login?user={user}", method="GET", body=None)) for user in ("alice", "bob"))
    first = request(gateway, "/charges", key, headers=alice)
    assert first.status == 201 and cookies(first) != alice
    again, other = (request(gateway, "/charges", key, headers=session) for session in (cookies(first), bob))
    assert again.replayed and again.body == first.body and other.status == 201 and not other.replayed
    assert request(gateway, "/charges", key).status == 401


@pytest.mark.release
def test_opaque_tokens_of_one_caller_have_one_scope(recipe, application, tally, key, tmp_path):
    oauth = application("oauth_server.py")
    (tmp_path / "introspect.js").write_text(EXAMPLES["introspect.js"])
    gateway = recipe("introspection.conf", tally, {":9001": f":{oauth.port}", "/var/lib/nginx": str(tmp_path), "200 30s": "200 1h",
                                                   "introspect.js": f"{tmp_path}/introspect.js"},
                     modules=load_module("ngx_http_js"))

    def token(client, lifetime=600):
        headers = [("Authorization", "Basic " + base64.b64encode(f"{client}:secret".encode()).decode()),
                   ("Content-Type", "application/x-www-form-urlencoded")]
        form = f"grant_type=client_credentials&lifetime={lifetime}".encode()
        return json.loads(request(oauth, "/oauth/token", body=form, headers=headers).body)["access_token"]

    def pay(token):
        return request(gateway, "/charges", key, headers=bearer(token))

    new, unseen, old = token("alice"), token("alice"), token("alice", 5)
    first = pay(old)
    assert first.status < 300 and tally.seen("/charges")[0].body == b"{}"
    wait_until(lambda: pay(old).status == 401, what="the end of the token")
    assert pay(new).replayed and pay(new).body == first.body
    assert json.loads(request(oauth, "/asked", method="GET", body=None).body) == [old, new]
    for bad in (old, "unknown", new + "&x=1"):
        assert pay(bad).all("WWW-Authenticate") == ['Bearer error="invalid_token"']
    assert request(gateway, "/charges", key).status == 401
    assert not pay(token("bob")).replayed
    cached = [file.read_bytes() for file in (tmp_path / "tokens").iterdir()]
    assert cached and not any(new.encode() in text for text in cached)
    oauth.process.kill()
    oauth.process.wait()
    assert pay(new).replayed and pay(unseen).status == 500 and tally.count() == 2


@pytest.mark.parametrize("name", ["limit.conf", "limit_account.conf"])
def test_one_caller_cannot_use_up_the_store(recipe, tally, tmp_path, name):
    signer = Signer("HS256")
    changes = {"10r/s": "1r/m"}
    if name == "limit.conf":
        changes["/etc/idem/jwks.json"] = str(publish(tmp_path / "jwks.json", signer.jwk))
    gateway = recipe(name, tally, changes, f"""location = /whoami {{ proxy_pass_request_body off;
        proxy_set_header Content-Length ""; proxy_pass http://127.0.0.1:{tally.port}/whoami?h=X-Account:$cookie_user; }}""")

    def pay(user):
        headers = [*bearer(signer.token(sub=user)), ("Cookie", f"user={user}")]
        return request(gateway, "/charges?status=201", str(uuid.uuid4()), headers=headers).status

    assert [pay("greedy") for _ in range(30)] == [201] * 21 + [429] * 9
    assert sum(store(gateway)["operations"]["claim"]["outcomes"].values()) == 21
    assert pay("alice") == 201
