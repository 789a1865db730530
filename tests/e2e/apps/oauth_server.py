"""A small OAuth server on Authlib: opaque tokens for client credentials, and their introspection."""
import os
import time

from authlib.integrations.flask_oauth2 import AuthorizationServer
from authlib.oauth2.rfc6749 import ClientMixin, TokenMixin, grants
from authlib.oauth2.rfc7662 import IntrospectionEndpoint
from flask import Flask

os.environ["AUTHLIB_INSECURE_TRANSPORT"] = "1"
tokens, asked = {}, []


class Client(ClientMixin):
    """Any name, with the secret "secret"."""

    def __init__(self, name):
        self.name = name

    def check_client_secret(self, secret):
        return secret == "secret"

    def check_endpoint_auth_method(self, method, endpoint):
        return True

    def check_grant_type(self, grant_type):
        return True


class Token(TokenMixin):
    def __init__(self, request):
        self.claims = {"sub": request.client.name, "exp": int(time.time()) + int(request.form["lifetime"])}

    def is_expired(self):
        return self.claims["exp"] <= time.time()

    def is_revoked(self):
        return False


class Introspection(IntrospectionEndpoint):
    def query_token(self, token, token_type_hint):
        asked.append(token)
        return tokens.get(token)

    def check_permission(self, token, client, request):
        return client.name == "gateway"

    def introspect_token(self, token):
        return dict(token.claims)


app = Flask(__name__)
server = AuthorizationServer(app, Client, lambda token, request: tokens.update({token["access_token"]: Token(request)}))
server.register_grant(grants.ClientCredentialsGrant)
server.register_endpoint(Introspection)
app.add_url_rule("/oauth/token", "token", server.create_token_response, methods=["POST"])
app.add_url_rule("/oauth/introspect", "introspect", lambda: server.create_endpoint_response("introspection"), methods=["POST"])
app.add_url_rule("/asked", "asked", lambda: asked)
app.run("127.0.0.1", int(os.environ["PORT"]))
