"""A gateway whose locations share one store, but identify their callers in different ways."""
from .status import LOCATION
from .stores import store_line
from .tokens import ISSUER, Signer, publish

SIGNER = Signer("HS256")
# The scope of the subject of SIGNER's default token.
ALICE = f"{ISSUER}#alice"

# Directives for a location. SESSION lacks its last semicolon, so that a test can add a word.
ACCOUNT = "idempotency_token_claim $account /account; idempotency_scope $account;"
CLAIM = "TOKEN; idempotency_token_claim $account /account;"
SESSION = "auth_request /whoami; auth_request_set $user $found; idempotency_scope $user"

SERVER = """add_header X-Id $idempotency_id always; idempotency_fingerprint same;
            location = /whoami { set $found $http_x_session; return 204; }"""
MAPS = "map $http_x_api_key $mapped { default $http_x_api_key; } map $host $mapped_caller { default $idempotency_caller; }"


def prepare_site(nginx, tally, directory):
    """Returns a function that starts a gateway with one location for each keyword argument.

    The argument's value holds the location's directives. TOKEN stands for idempotency_token without its semicolon.
    """
    token = f"idempotency_token {publish(directory / 'jwks.json', SIGNER.jwk)}"

    def start(run=True, **locations):
        text = "".join(f"location /{name} {{ {'' if 'idempotency other' in lines else 'idempotency keys;'} {lines} "
                       f"proxy_pass http://127.0.0.1:{tally.port}; }}" for name, lines in locations.items())
        return nginx(text.replace("TOKEN", token) + SERVER + LOCATION, http=store_line() + store_line("other") + MAPS, run=run)

    return start
