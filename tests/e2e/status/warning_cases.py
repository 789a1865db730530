"""For each warning of the module: a setup that raises it, and that setup after the cure."""
import dataclasses
import functools
import json
import os
import re
import subprocess
import time
import uuid

from harness.client import Response, request
from harness.gateway import BUILD, settle
from harness.tokens import Signer, bearer
from harness.tools import tool

SIGNER = Signer("HS256")
TOMORROW = int(time.time()) + 23 * 3600  # Within the ttl. These tokens are made when tests are collected.
UUID = "0b0e7c1e-5f0a-4c58-9f43-7d2f6a1c9e55"


def call(target="", key="k", who="alice", method="POST", body=b"{}", **headers):
    """target is a path or the backend's script. The key NEW stands for a new one. who is a credential, or a token's claims."""
    fields = bearer(SIGNER.token(**{"exp": TOMORROW, **who})) if isinstance(who, dict) else [("Authorization", who)] * bool(who)
    return {"target": target if target[:1] == "/" else "/a?" + target, "key": key, "method": method, "body": body,
            "headers": fields + [(name.replace("_", "-"), value) for name, value in headers.items()]}


def choose(text: str, is_cured: bool) -> str:
    return re.sub("<<(.*?)>>(.*?)>>", r"\2" if is_cured else r"\1", text)


def make_call(server: object, step: dict | float, is_cured: bool) -> Response | None:
    """A number is a pause in seconds. Empty headers are left out."""
    if isinstance(step, float):
        settle(step)
        return None
    return request(server, choose(step["target"], is_cured), str(uuid.uuid4()) if step["key"] == "NEW" else step["key"], method=step["method"],
                   body=step["body"], headers=[(name, value) for name, text in step["headers"] if (value := choose(text, is_cured))])


@functools.cache
def read_table(name: str) -> list[dict]:
    lines = subprocess.check_output([f"{BUILD}/scripts/docs/tables"]).splitlines()
    return [row for row in map(json.loads, lines) if row["table"] == name]


def preload_network_disk() -> dict[str, str]:
    """Returns the variables with which a directory named "nfs" seems to be on the network."""
    return {"LD_PRELOAD": f"{os.environ.get('LD_PRELOAD', '')} {tool('libnetwork_disk.so')}",
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}


@dataclasses.dataclass
class Case:
    """
    setup is "LOCATION | SERVER | HTTP | MAIN". In it and in a target, <<mistake>>cure>> marks what the cure changes.
    The printed cure must have the words of says. before is a setup that has served the same store.
    """
    code: str
    says: str
    setup: str
    calls: list = dataclasses.field(default_factory=list)
    before: str = None


WORDS = {"SCOPE": "idempotency_scope", "TOKEN": "idempotency_token DIR/jwks.json", "PASS": "proxy_pass API;"}
RENEWED = [call(key=UUID, who={"jti": str(number), "exp": None}) for number in range(3)]
WHOAMI = "idempotency_whoami /me?text=[7] /0;"
LOGIN = "status=302&h=Location:/login"
BY_HOST = " | | map $http_authorization $caller { '' ''; default '$host $http_authorization'; }"
STRANGER = {"method": "GET", "X_Real_IP": "192.0.2.1"}
ADMIN_TOKEN = "a-token-that-nobody-can-guess"
# A store's growth is measured twice, each time for at least a second and an eighth of its size, which is 1 MB here.
GROWTH = [call("len=150000", "NEW"), 1.1] * 3 + [call("len=150000", "NEW")]

REFUSED = [
    Case("scope-constant", "$http_x_api_key", "SCOPE <<X-Api-Key>>$http_x_api_key>>;"),
    Case("scope-constant", "variable", "| | SCOPE <<>>$>>http_authorization;"),
    Case("user-unchecked", "$http_authorization", "SCOPE <<$remote_user>>$http_authorization>>;"),
    Case("user-unchecked", "$http_authorization", "TOKEN; idempotency_fallback_scope <<$remote_user>>$http_authorization>>;"),
    Case("scope-is-place", "$http_x_api_key", "SCOPE '$host<<>> $http_x_api_key>>';"),
    *(Case("value-varies", "$http_x_request_id", f"idempotency_{name} <<${{request_id}}>>$http_x_request_id>>; idempotency_label $request_id;")
      for name in ("key", "scope", "namespace", "fingerprint")),
]

AT_START = [
    Case("scope-never-empty", '"map"', "SCOPE <<'$host $http_authorization'>>$caller>> required;" + BY_HOST),
    Case("scope-has-cookie", "idempotency_whoami", f"<<SCOPE $cookie_sid;>>{WHOAMI}>>"),
    Case("scope-all-cookies", "idempotency_whoami", f"<<SCOPE $http_cookie;>>{WHOAMI}>>"),
    Case("trust-unknown", '"unverified"', "SCOPE $caller <<>>unverified>>; | location /b { idempotency keys; TOKEN; PASS }" + BY_HOST[2:]),
    Case("scope-is-token", "idempotency_scope $idempotency_caller;", "TOKEN; SCOPE <<$http_authorization>>$idempotency_caller>>;"),
    Case("issuer-ignored", "idempotency_token_claim $issuer /iss;",
         "TOKEN; idempotency_token_claim $sub /sub; <<SCOPE $sub;>>idempotency_token_claim $issuer /iss; SCOPE '$issuer $sub';>>"),
    Case("set-skipped", "constant itself", "set $app shop; limit_except GET { allow all; } SCOPE '$http_a:<<$app>>shop>>:$http_b';"),
    Case("name-cut", "${arg_data}.id", "idempotency_key <<$arg_data.id>>${arg_data}.id>>;"),
    Case("header-name-cut", "$http_x_version", "idempotency_fingerprint <<$http_X-Version>>$http_x_version>>;"),
    Case("contract-replaced", "ignore=/pending_webhooks",
         "idempotency_contract stripe-webhooks; idempotency_fingerprint_body json <<>>ignore=/pending_webhooks>>;"),
    Case("upstream-resends", 'remove "non_idempotent"', "proxy_next_upstream error <<non_idempotent>>>>;"),
    Case("second-backend", "idempotency off", "error_page 429 = @page; | location @page { <<>>idempotency off;>> return 429; }"),
    Case("second-backend", "proxy_method GET", "error_page 429 = @page; | location @page { idempotency off; <<>>proxy_method GET;>> PASS }"),
    Case("request-resent", '"GET"', "proxy_intercept_errors on; error_page 402 = @page; | location @page { <<>>proxy_method GET;>> PASS }"),
    Case("idle-too-long", "keepalive_timeout", "proxy_pass http://app; | | upstream app { server 127.0.0.1:PORT; keepalive 2; <<>>keepalive_timeout 1s;>> }"),
    Case("old-http", "proxy_http_version 1.1", "proxy_http_version <<1.0>>1.1>>;"),
    Case("redirect-released", "idempotency_login_page", "<<idempotency_outcome not-executed status=302>>idempotency_login_page /login>>;"),
    Case("redirect-released", "remove the status", "idempotency_retryable 429 <<3xx>>>>;"),
    Case("module-order", "after that module", "| | | <<LATER>>EARLIER>>"),
    Case("policy-empty", "guarded path", "| location /free { PASS } location = /policy { idempotency_policy <</free>>/>>; }"),
    Case("admin-token-short", "idem key", "| location /admin/ { idempotency_admin keys token_file=DIR/<<short>>token>>; }"),
    Case("option-repeated", "remove", "| | idempotency_store more lmdb:DIR/more?size=8m<<&size=8m>>>>;"),
    Case("option-ignored", "add what it needs", "idempotency_window 3s; <<>>idempotency_double_submit on;>>"),
    Case("signing-key-skipped", "remove it", "idempotency_token DIR/<<weak>>jwks>>.json;"),
]

IN_REQUESTS = [
    Case("token-expires", "idempotency_token", "<<>>TOKEN;>>", [call(who={})]),
    Case("often-empty", "required", "idempotency_anonymous share; <<>>SCOPE $http_a required;>>", [call(who=None, Cookie="a=b", A="7")]),
    Case("cookie-renewed", "idempotency_whoami", "<<>>idempotency_whoami /me /0;>>"
         "| location = /me { if ($http_cookie = '') { return 401; } proxy_pass API/?text=[7]; }",
         [call("h=Set-Cookie:u=user-0002", who="user-0001", Cookie="u=user-0001")]),
    Case("request-signed", "auth_request", "<<>>auth_request /who; auth_request_set $who $upstream_http_who; SCOPE $who;>>"
         "| location = /who { proxy_pass API/?h=Who:a; proxy_pass_request_body off; proxy_set_header Content-Length ''; }",
         [call(who='Hawk id="a", nonce="b"')]),
    Case("scopes-collide", '"unverified"', "SCOPE $http_authorization <<>>unverified>>; | location /b { idempotency keys; SCOPE $http_authorization verified; PASS }",
         [call("/b"), call()]),
    Case("host-ignored", '$host to the scope', "<<>>SCOPE $caller;>>" + BY_HOST, [call(Host="a.example"), call(Host="b.example")]),
    Case("claim-ignored", "idempotency_token_claim $tenant /org_id optional;",
         "TOKEN; <<>>idempotency_token_claim $tenant /org_id optional; SCOPE '$tenant $idempotency_caller';>>", [call(who={"org_id": name}) for name in "ab"]),
    Case("token-dropped", "idempotency_token off;", "TOKEN; try_files /none @api; | location @api { idempotency keys; <<>>idempotency_token off;>> PASS }",
         [call(who={"exp": None})]),
    Case("token-read-early", "move each", "TOKEN; <<>>set $who $idempotency_caller;>> SCOPE $who verified; | <<set $who $idempotency_caller;>>>>", [call(who={})]),
    Case("set-skipped", '"map"', "<<set $who $http_authorization;>>>> SCOPE $who; limit_except GET { allow all; } | | <<>>map '' $who { default $http_authorization; }>>",
         [call()]),
    Case("key-not-found", "$http_x_event_id", "idempotency_required off; <<>>idempotency_key $http_x_event_id;>>", [call(key=None, X_Event_Id="1")] * 120),
    Case("key-not-found", "$http_x_event_id", "<<>>idempotency_key $http_x_event_id;>>", [call(key=None, X_Event_Id="1")] * 120),
    Case("key-not-found", "body=/idempotencyKey", "<<>>idempotency_key body=/idempotencyKey;>>",
         [call(key=None, body=b'{"idempotencyKey":"k"}', Content_Type="application/json")] * 120),
    Case("caller-not-found", "verify the user", "idempotency_contract double-submit; SCOPE $http_x_user<<>> verified>>;", [call(key=None, who=None, X_User="7")] * 300),
    Case("value-varies", "remove it before Idem", "idempotency_contract double-submit; SCOPE $http_x_user verified;",
         [call(key=None, who=None, X_User="7", X_Edge_Id=f"<<{number}>>>>") for number in range(4)]),
    Case("body-varies", "ignore=POINTER", "idempotency_namespace $uri body; idempotency_fingerprint_body json <<>>ignore=/0>>;",
         [call(key=str(number), body=body) for number in range(12) for body in (b"[1]", b"[2]")]),
    Case("caller-changed", "idempotency_token", "<<>>TOKEN;>>", RENEWED[:2]),
    Case("key-shared", "idempotency_new_credential execute", "<<>>idempotency_new_credential execute;>>", RENEWED),
    Case("key-unrecognized", "idempotency_random_keys all", "idempotency_silence caller-changed SILENCED; <<>>idempotency_random_keys all;>>",
         [call(key=UUID.replace("-", ""), who=name) for name in "ab"]),
    Case("header-ignored", "idempotency_scope", "<<>>SCOPE '$http_x_tenant_id $http_authorization';>>", [call(X_Tenant_Id=name) for name in "ab"]),
    Case("session-replayed", "idempotency_hide_header Set-Cookie", "idempotency_session_cookies replay; <<>>idempotency_hide_header Set-Cookie;>>",
         [call("h=Set-Cookie:sid=1")]),
    Case("settings-changed", "idempotency_former_scope", "SCOPE $http_a; <<>>idempotency_former_scope $http_authorization;>>", [call(key="NEW", A="7")], before=""),
    Case("scope-is-address", "name the caller", "SCOPE <<$remote_addr>>$http_authorization>>;", [call()]),
    Case("scope-incomplete", '"map"', "SCOPE <<$http_authorization:$http_a>>$who>>; | | map $http_a $who { '' ''; default $http_authorization:$http_a; }", [call()]),
    Case("issuers-mixed", "issuer=", "TOKEN <<>>issuer=https://a.example/>>;", [call(who={"iss": f"https://{name}.example/"}) for name in "ab"]),
    Case("label-sensitive", "idempotency_label", "idempotency_label <<$uri>>$request_method>>;", [call("/ann@example.com")]),
    Case("proxy-released", "idempotency_outcome", "<<>>idempotency_outcome $word;>> | | map $upstream_status $word { 503 unknown; }",
         [call("status=503&h=Retry-After:5&h=Via:varnish")]),
    Case("conflict-recorded", "idempotency_unknown", "idempotency_in_doubt retry; idempotency_fingerprint $uri; <<>>idempotency_unknown 409 502 503 504;>>",
         [call("status=504"), call("status=409")]),
    Case("validation-recorded", "only with the submission", "idempotency_required off;", [call(key=None, Idempotency_Key="<<k>>>>", X_Up_Validate="email")]),
    Case("errors-replayed", "Idempotency-Outcome: not-executed", "", [call("status=500<<>>&h=Idempotency-Outcome:not-executed>>")] * 12),
    Case("ask-constant", "looks the key up", "idempotency_in_doubt ask=/ask; | location = /ask { proxy_pass API/?<<text=welcome>>>>; }",
         [call("status=504", key) for key in "aabbcc"]),
    Case("doubt-retried", '"reject"', "idempotency_contract acp; <<>>idempotency_in_doubt reject;>>", [call("rst=1")] * 2),
    Case("login-repeats", "fastcgi_params", "auth_request /who; | location = /who { fastcgi_pass unix:DIR/none; "
         "<<fastcgi_param REQUEST_METHOD $request_method; fastcgi_param REQUEST_URI $request_uri;>>>> }", [call()]),
    Case("mirror-unguarded", "remove the mirror", "<<mirror /copy;>>>> | location = /copy { PASS }", [call()]),
    Case("cors-missing", "always", "add_header Access-Control-Allow-Origin * <<>>always>>;", [call(key=key, Origin="http://shop.example") for key in ("k", None)]),
    Case("upload-buffered", "proxy_request_buffering off", "| <<>>location /a { idempotency off; proxy_request_buffering off; PASS }>>",
         [b"PATCH /a HTTP/1.1\r\nHost: a\r\nIdempotency-Key: k\r\nTus-Resumable: 1.0.0\r\nContent-Length: 4\r\n\r\nab"]),
    Case("status-public", '"allow"', "| set_real_ip_from 127.0.0.1; location /page { idempotency_status; <<>>allow 192.0.2.1; deny all;>> }", [call("/page/json", **STRANGER)]),
    Case("admin-without-tls", "loopback", "| <<set_real_ip_from 127.0.0.1;>>>> location /admin/ { idempotency_admin keys token_file=DIR/token; }",
         [call("/admin/keys/" + "0" * 64, who="Bearer " + ADMIN_TOKEN, **STRANGER)]),
    Case("redirect-recorded", "idempotency_login_page", "<<>>idempotency_login_page /login;>>", [call(LOGIN)] * 2),
    Case("redirect-loop", "idempotency_login_page", "<<>>idempotency_login_page /refresh;>>", [call("status=307&h=Location:/refresh")] * 10),
    Case("key-unreadable", "correct the client", "idempotency_required off;", [call(key=None, Idempotency_Key="<<undefined>>k>>")]),
    Case("key-unreadable", "idempotency_required on", "idempotency_key body=/id; idempotency_required <<off>>on>>;", [call(body=b"no JSON")]),
    Case("whoami-forbids", "idempotency_fallback_scope", "idempotency_whoami /me?status=403 /0; <<>>idempotency_fallback_scope $http_authorization;>>", [call()]),
    Case("whoami-guest", "one that guests lack", "idempotency_whoami /me?text=[0] <</0>>/1>>;", [call()]),
    Case("sender-token", "idempotency_scope", "idempotency_contract cloudevents; <<>>SCOPE $http_ce_source;>>",
         [call(who="Bearer opaque", ce_id="1", ce_source="/shop", ce_specversion="1.0")]),
    Case("sender-token", "names the sender", "idempotency_contract cloudevents; SCOPE <<$http_authorization>>$http_ce_source>> required;",
         [call(who="Bearer opaque", ce_id="1", ce_source="/shop", ce_specversion="1.0")]),
    Case("scope-too-late", "which claims the key", "proxy_pass API/?h=X-Accel-Redirect:@app&; <<>>SCOPE $http_a;>> | location @app { idempotency keys; SCOPE $http_a; PASS }",
         [call(A=name) for name in "ab"]),
    Case("not-enforced", 'remove "observe"', "| location /b { idempotency keys <<observe>>>>; proxy_pass API/?h=X-Accel-Redirect:@app&; } location @app { idempotency keys; PASS }",
         [call("/b")]),
    Case("request-resent", 'remove that "error_page"', "proxy_intercept_errors on; <<error_page 402 = @on;>>>> | location @on { rewrite ^ /b last; } location /b { PASS }",
         [call("status=402")]),
    Case("answered-unguarded", 'guard a "proxy_pass" to it', "| location /b { idempotency keys; error_page 404 /a; <<>>proxy_pass http://unix:DIR/s;>> }"
         "| <<>>server { listen unix:DIR/s; }>> | FOREIGN", [call("/b")]),
    Case("store-too-small", 'lower "idempotency_ttl"', "<<>>idempotency_ttl 1s;>> | | idempotency_store keys memory:?size=1m;", GROWTH),
    Case("store-filling", "size=", "| | idempotency_store keys memory:?size=<<4m>>64m>>; idempotency_silence store-too-small SILENCED;", [call("len=50000", "NEW")] * 75),
]
