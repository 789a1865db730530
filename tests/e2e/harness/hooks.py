"""Node applications with contracts, which pass their requests on to a tally. One process has them all: tests/node/app/contracts.js."""
import atexit
import functools
import json
import shutil
import tempfile
import types

import pytest

from .client import request
from .manual import find_recipes
from .node import WASM, NodeService
from .ports import free_port
from .senders import CONTRACTS

RECIPES = find_recipes("js")

# What createIdem() has for an API. Each would break a webhook.
OF_THE_API = {"scope": "(req) => req.user.id", "formerScope": "(req) => req.user.name", "label": "(req) => req.user.id",
              "key": "X-Key", "fingerprint": "(req) => req.user.id", "required": True, "methods": ["PUT"], "ttl": "1s",
              "fingerprintBody": "off", "outcome": "() => 'executed'", "ask": "async () => undefined", "trust": "verified",
              "answers": {"in-progress": {"status": 200}}}
OTHER_SENDER = {"contract": "standard-webhooks", "eventId": "body=/order/id", "ignore": ["/attempt"]}

# In start_shop(), a session such as "alice-01234567" verifies the user "alice". Node always does so, and a gateway with this directive.
VERIFIES = "idempotency_scope $session_user verified;"
SESSIONS_IN_NGINX = r'set $session_user ""; if ($cookie_sessionid ~ "^(\w+)-") { set $session_user $1; }'
SESSIONS_IN_NODE = r"(req) => ((user) => user && { verified: user })(/sessionid=(\w+)-/.exec(req.headers.cookie)?.[1])"

# The options for the directives of the gateway's stories.
OPTIONS = {
    "": {},
    "idempotency_required on;": {"required": True},
    VERIFIES: {},
    VERIFIES + "idempotency_edits off;": {"edits": False},
    "idempotency_window 1m;": {"window": "1m"},
    "idempotency_wait 0;": {"wait": 0},
    "idempotency_wait 100ms;": {"wait": "100ms"},
    "idempotency_max_response 1;": {"maxResponse": 1},
    "idempotency_max_response 1k;": {"maxResponse": "1k"},
    "idempotency_hide_header Set-Cookie;": {"hideHeaders": ["Set-Cookie"]},
    "idempotency_scope shop;": {"scope": "() => 'shop'"},
    "idempotency_scope $host;": {"scope": "(req) => req.hostname.toLowerCase().replace(/[.]$/, '')"},
    "idempotency_scope $http_x_user verified;": {"scope": "(req) => ({ verified: req.get('X-User') })"},
    "idempotency_window 2s; idempotency_in_doubt ask=/ask;": {"window": "2s", "ask": "async () => 'not-executed'"},
}

ENGINES = [pytest.param("addon", marks=[pytest.mark.ci, pytest.mark.redis_only]),
           pytest.param("wasm", marks=[pytest.mark.sweep, pytest.mark.redis_only])]
also_in_node = pytest.mark.parametrize("engine", [pytest.param(None, id="gateway"), *ENGINES])


@functools.cache
def start_process(engine):
    directory = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, directory)
    process = NodeService(directory, "express5", "", "contracts.js", WASM if engine == "wasm" else {}).start()
    atexit.register(process.stop)
    return process


def start_application(engine, tally, options, uri="memory:", **more):
    """Replaces the previous application. The result looks like a gateway. more: see start() in contracts.js."""
    process, port = start_process(engine), free_port()
    answer = request(process, "/", body=json.dumps({"port": port, "tally": tally.port, "uri": uri, "options": options, **more}).encode())
    if answer.status != 200:
        raise ValueError(answer.body.decode())
    return types.SimpleNamespace(port=port, warnings=process.warnings, read=lambda _: "",
                                 log=lambda: "".join(f"[warn] {each['message']}\n" for each in process.noted("warnings")))


def start_receiver(engine, tally, sender, directives="", uri="memory:"):
    options = {"contract": CONTRACTS[sender]} if CONTRACTS[sender] else OTHER_SENDER
    return start_application(engine, tally, {**options, **OPTIONS[directives]}, uri, shared=OF_THE_API)


def start_shop(guarded, tally, engine, more="", server="", **parts):
    """Guards all paths against double submits. A gateway knows ALICE of clicks.py as a browser, and Node's engines as a user."""
    if engine:
        return start_application(engine, tally, {"contract": "double-submit", "scope": SESSIONS_IN_NODE, **OPTIONS[more]})
    window = "" if "idempotency_window" in more else "idempotency_window 5s;"  # A browser's half second would end in a stall.
    return guarded("idempotency_contract double-submit; proxy_http_version 1.1;" + window + more,
                   SESSIONS_IN_NGINX + "location /idem/ { idempotency_status; }" + server, **parts)
