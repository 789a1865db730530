"""idempotency_in_doubt ask=URI: the backend is asked what became of a key, and its answer decides."""
import json
import threading

import pytest

from harness.client import Http1, Http2, request
from harness.gateway import BUILD, owner_of_upstream
from harness.ports import free_port
from harness.status import metric, server
from harness.stores import line_to, own_server, store_line
from harness.tools import Server, tool
from harness.hooks import ENGINES, start_application
from harness.wait import wait_until

BOTH = pytest.mark.parametrize("version", [1, 2])
BUFFERING = pytest.mark.parametrize("buffering", ["on", "off"])
NOT_DONE = "status=404&h=Idempotency-Outcome:not-executed"


@pytest.fixture
def asking(guarded):
    """A gateway whose location / asks the tally /asked with a script; an execution is told apart by its path alone."""

    def start(script="", extra="", server="", **parts):
        return guarded(f'idempotency_in_doubt "ask=/asked?{script}"; idempotency_fingerprint $uri; {extra}',
                       server=server, **parts)

    return start


def code(response):
    return json.loads(response.body)["code"]


def doubt(gateway, key, version=1, **more):
    """A request that was executed and brought no answer."""
    assert request(gateway, "/a?rst=1", key, version, **more).status == 502


@BOTH
@BUFFERING
@pytest.mark.parametrize("script", ["len=5000", "len=5000&chunked=1", "len=5000&eof=1", "nobody=204", "len=0",
                                    "status=201&len=100&h=Location:/a/1&h=Set-Cookie:a=1&h=Set-Cookie:b=2"])
def test_what_the_backend_tells_is_kept_and_replayed(asking, tally, key, version, buffering, script):
    gateway = asking(script, f"proxy_buffering {buffering}; idempotency_clean_close on;")
    doubt(gateway, key, version)
    first = request(gateway, "/a", key, version)
    assert first.replayed and first.status in (200, 201, 204), first.body
    second = request(gateway, "/a", key, version)
    assert second.replayed and second.same_as(first)
    assert tally.count("/a") == 1 and tally.count("/asked") == 1
    assert [" replayed " in line for line in gateway.results(3)].count(True) == 2


@BOTH
@BUFFERING
def test_what_never_happened_is_executed(asking, tally, key, version, buffering):
    gateway = asking(NOT_DONE, f"proxy_buffering {buffering};")
    doubt(gateway, key, version, body=b"the whole body")
    response = request(gateway, "/a?len=3000", key, version, body=b"the whole body")
    assert response.status == 200 and not response.replayed and len(response.body) == 3000
    assert request(gateway, "/a", key, version, body=b"the whole body").same_as(response)
    assert [r.header("Idempotency-Attempt") for r in tally.seen("/a")] == [["1"], ["2"]]
    assert tally.seen("/a")[1].body == b"the whole body" and tally.count("/asked") == 1


@pytest.mark.parametrize("buffering,script", [(buffering, script) for buffering in ("on", "off") for script in (
    "drop=1", "rst=1", "len=1000&cut=5", "len=90000&cut=70000", "len=1000&chunkcut=1", NOT_DONE + "&len=1000&cut=5",
)] + [("on", script) for script in (
    "status=500", "status=409", "status=206", "status=302&h=Location:/x", "status=503", "status=401", "status=410", "status=502",
    "h=Idempotency-Status:99", "h=Idempotency-Status:paid", "h=Idempotency-Status:600",
    "h=Idempotency-Status:201&h=Idempotency-Status:202", "h=Idempotency-Status:502",
)])
def test_anything_else_leaves_it_unknown(asking, tally, key, buffering, script):
    gateway = asking(script, f"proxy_buffering {buffering};")
    doubt(gateway, key)
    for n in (1, 2):
        response = request(gateway, "/a", key)
        assert response.status == 409 and code(response) == "outcome-unknown" and not response.replayed
        assert response.get("Location") is None
        assert tally.count("/a") == 1 and tally.count("/asked") == n
    assert "the outcome is still unknown" in gateway.log()


@BOTH
@pytest.mark.parametrize("told", [200, 402, 404, 422, 500])
def test_the_response_may_have_had_any_status(asking, key, version, told):
    gateway = asking(f"len=50&h=Idempotency-Status:{told}")
    doubt(gateway, key, version)
    first, second = request(gateway, "/a", key, version), request(gateway, "/a", key, version)
    assert first.status == told and first.replayed and len(first.body) == 50
    assert second.same_as(first) and first.get("Idempotency-Status") is None


def test_the_question_has_what_the_request_had_and_no_body(asking, tally, key):
    gateway = asking("len=5")
    more = [("Authorization", "Bearer t"), ("X-Account", "7"), ("Content-Type", "text/plain"), ("If-None-Match", "*"),
            ("Idempotency-Ask", "forged"), ("Range", "bytes=0-1"), ("Idempotency-Attempt", "9")]
    doubt(gateway, f'"{key}"', headers=more, body=b"x" * 100000)
    assert request(gateway, "/a", f'"{key}"', headers=more, body=b"x" * 100000).replayed
    (question,) = tally.seen("/asked")
    assert question.method == "GET" and question.body == b""
    assert question.header("Idempotency-Key") == [f'"{key}"'] == tally.seen("/a")[0].header("Idempotency-Key")
    assert question.header("Authorization") == ["Bearer t"] and question.header("X-Account") == ["7"]
    assert question.header("Idempotency-Attempt") == ["1"] and question.header("Idempotency-Ask") == ["POST /a"]
    for name in ("Content-Length", "Transfer-Encoding", "Content-Type", "If-None-Match", "Range"):
        assert question.header(name) == []


def test_the_body_of_the_request_does_not_follow_the_question(asking, tally, key):
    """It would be the next request of that connection."""
    gateway = asking(NOT_DONE + "&keep=1", server=f"""location = /asked {{
        proxy_http_version 1.1; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    body = b"GET /smuggled HTTP/1.1\r\n\r\n"
    doubt(gateway, key, body=body)
    assert request(gateway, "/a", key, body=body).status == 200
    assert request(gateway, "/a", key, body=body).replayed
    assert tally.count("/smuggled") == 0 and tally.seen("/a")[1].body == body


@pytest.mark.server_only
@pytest.mark.parametrize("answer", [NOT_DONE, "len=9"])
def test_when_the_store_is_lost_while_the_backend_is_asked_nothing_is_executed(asking, tally, key, answer):
    """Not even where requests may pass unguarded: this one is known to be in doubt, or done."""
    store = own_server()
    try:
        gateway = asking(answer + "&gate=g", "idempotency_store_error pass;", http=line_to(store))
        doubt(gateway, key)
        with Http1(gateway.port) as client:
            client.send("/a", key)
            wait_until(lambda: tally.count("/asked") == 1)
            store.kill()
            tally.open("g")
            response = client.read()
        assert response.status == 503 and code(response) == "store-unavailable" and tally.count("/a") == 1
    finally:
        store.stop()


def test_a_key_from_the_body_is_told_in_the_field(asking, tally, key):
    gateway = asking("len=5", "idempotency_key body=/id;")
    body = json.dumps({"id": key}).encode()
    doubt(gateway, "another", body=body)
    assert request(gateway, "/a", "another", body=body).replayed
    assert tally.seen("/asked")[0].header("Idempotency-Key") == [key]


def test_variables_of_the_question_are_not_left_to_the_execution(asking, tally, key):
    """$content_length and its like are kept by nginx for all of a request's subrequests."""
    server = f"""location = /asked {{ internal; proxy_set_header X-Length $content_length; proxy_set_header X-Type
        $http_content_type; proxy_set_header X-Key $http_idempotency_key; proxy_set_header X-Uri $request_uri;
        proxy_pass http://127.0.0.1:{tally.port}; }}"""
    gateway = asking(NOT_DONE, "proxy_set_header X-Uri $request_uri; proxy_set_header X-Length $content_length; proxy_set_header X-Type "
                     "$http_content_type; proxy_set_header X-Method $request_method;", server=server)
    more = {"headers": [("Content-Type", "a/b")], "body": b"12345"}
    doubt(gateway, key, **more)
    assert request(gateway, "/a", key, **more).status == 200
    assert [(r.header("X-Length"), r.header("X-Type"), r.header("X-Method"), r.body) for r in tally.seen("/a")] == \
        [(["5"], ["a/b"], ["POST"], b"12345")] * 2
    assert [r.header("X-Uri") for r in tally.seen("/a")] == [["/a?rst=1"], ["/a"]]
    (question,) = tally.seen("/asked")
    assert question.header("X-Length") == [] and question.header("X-Type") == []
    assert question.header("X-Key") == [key] and question.header("X-Uri") == [f"/asked?{NOT_DONE}"]


def test_nobody_is_asked_while_the_lease_lives(asking, tally, key):
    gateway = asking("len=5", "idempotency_wait 0;")
    with Http1(gateway.port) as client:
        client.send("/a?gate=g", key)
        wait_until(lambda: tally.count("/a"))
        assert code(request(gateway, "/a", key)) == "in-progress"
        tally.open("g")
        assert client.read().status == 200
    assert tally.count("/asked") == 0


def test_a_dead_executors_key_is_asked_about_when_its_lease_is_over(asking, tally, key):
    gateway = asking("len=77", "idempotency_lease 500ms; idempotency_wait 10s;", workers=1)
    gateway.allowed_alerts.append(r"exited on signal 9")
    with Http1(gateway.port) as client:
        client.send("/a?gate=g", key)
        wait_until(lambda: tally.count("/a"))
        gateway.kill_worker(owner_of_upstream(gateway, tally.port))
    wait_until(lambda: len(gateway.workers()) == 1)
    response = request(gateway, "/a", key)
    tally.open("g")
    assert response.replayed and len(response.body) == 77 and tally.count("/a") == 1


@BOTH
@pytest.mark.parametrize("answer", [NOT_DONE, "len=9"])
def test_of_two_retries_at_once_one_decides(asking, tally, key, version, answer):
    gateway = asking(answer + "&gate=asked", "idempotency_wait 10s;")
    doubt(gateway, key)
    answers = []
    threads = [threading.Thread(target=lambda: answers.append(request(gateway, "/a", key, version))) for _ in range(4)]
    for thread in threads:
        thread.start()
    wait_until(lambda: tally.count("/asked") == 4)
    tally.open("asked")
    for thread in threads:
        thread.join(20)
    assert len({(a.status, a.body) for a in answers}) == 1 and answers[0].status == 200
    assert tally.count("/a") == (2 if "404" in answer else 1)
    assert sum(not a.replayed for a in answers) == (1 if "404" in answer else 0)


def test_a_backend_that_is_down_is_still_unknown_and_asked_again(nginx, tally, key):
    port = free_port()
    down = f"location / {{ idempotency keys; idempotency_fingerprint $uri; idempotency_in_doubt ask=/asked; " \
           f"proxy_pass http://127.0.0.1:{tally.port}; }} location = /asked {{ proxy_pass http://127.0.0.1:PORT; }}"
    gateway = nginx(down.replace("PORT", str(port)))
    doubt(gateway, key)
    assert code(request(gateway, "/a", key)) == "outcome-unknown"
    gateway.parts["server"] = down.replace("PORT", str(tally.port))
    assert gateway.reload() == "reloaded"
    assert request(gateway, "/a", key).replayed and tally.count("/a") == 1


def test_a_question_without_an_answer_is_still_unknown(asking, tally, key):
    gateway = asking("gate=never", "proxy_read_timeout 300ms;")
    doubt(gateway, key)
    assert code(request(gateway, "/a", key)) == "outcome-unknown" and tally.count("/a") == 1


@pytest.mark.parametrize("place", [
    "", "return 404;", "return 200 fine;", "return 408;", "return 444;", "root /nowhere;", "error_page 404 = /b; return 404;",
    "error_page 404 =200 /empty; proxy_intercept_errors on; proxy_pass http://127.0.0.1:TALLY/x?status=404&;",
    "deny all; return 404;", "rewrite ^ /asked last;", "proxy_pass http://127.0.0.1:TALLY/x?h=X-Accel-Redirect:/gone&;",
])
def test_only_the_backend_itself_tells(guarded, tally, key, place):
    """What nginx makes itself says nothing of the key: a location that is not there must not lead to an execution."""
    place = place.replace("TALLY", str(tally.port))
    gateway = guarded("idempotency_in_doubt ask=/asked; idempotency_fingerprint $uri;",
                      server=f"location = /asked {{ {place or 'root /nowhere;'} }} location = /empty {{ return 200; }}"
                             f"location = /gone {{ proxy_pass http://127.0.0.1:{tally.port}/gone?{NOT_DONE}; }}")
    doubt(gateway, key)
    assert code(request(gateway, "/a", key)) == "outcome-unknown"
    assert tally.count("/a") == 1


def test_nothing_is_asked_for_who_was_refused(nginx, tally, key):
    """The answer would be somebody else's, who has the same key."""
    guard = "idempotency keys; idempotency_scope shared; idempotency_fingerprint $uri; idempotency_in_doubt ask=/asked;"
    gateway = nginx(f"""
        location / {{ {guard} deny all; error_page 403 = @sorry; proxy_pass http://127.0.0.1:{tally.port}; }}
        location @sorry {{ {guard} proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /asked {{ internal; proxy_pass http://127.0.0.1:{tally.port}/asked?; }}""")
    doubt(gateway, key)
    assert code(request(gateway, "/a", key)) == "outcome-unknown"
    assert tally.count("/a") == 1 and tally.count("/asked") == 0


def test_an_answer_from_a_cache_is_none(asking, tally, key):
    server = f"""location = /asked {{ proxy_cache c; proxy_cache_key one; proxy_cache_valid any 1h;
        proxy_pass http://127.0.0.1:{tally.port}; }}"""
    gateway = asking(NOT_DONE, server=server, http=store_line() + "proxy_cache_path cache keys_zone=c:1m;")
    doubt(gateway, key)
    assert request(gateway, "/a", key).status == 200
    doubt(gateway, key + "2")
    assert code(request(gateway, "/a", key + "2")) == "outcome-unknown"


def test_a_question_that_is_guarded_or_itself_asks_no_other(guarded, tally, key):
    """ask= leads to the very location that asks: the question is no request of a client, and not guarded."""
    gateway = guarded("idempotency_in_doubt ask=/a; idempotency_fingerprint $uri; idempotency_methods POST GET;"
                      "proxy_next_upstream off;")
    doubt(gateway, key)
    response = request(gateway, "/a", key)
    assert response.replayed and b"GET /a" in response.body
    assert [r.method for r in tally.seen("/a")] == ["POST", "GET"]


def test_an_internal_redirect_of_the_answer_is_captured_too(asking, tally, key):
    server = f"""location = /asked {{ proxy_pass http://127.0.0.1:{tally.port}; }}
        location /elsewhere {{ internal; proxy_pass http://127.0.0.1:{tally.port}; }}"""
    gateway = asking("h=X-Accel-Redirect:/elsewhere", server=server)
    doubt(gateway, key)
    response = request(gateway, "/a", key)
    assert response.replayed and response.body == b"execution 3 of GET /elsewhere\n"
    assert request(gateway, "/a", key).same_as(response)


@BUFFERING
@pytest.mark.parametrize("script", ["len=5000", "len=5000&chunked=1&pieces=700"])
def test_a_response_that_is_too_large_is_kept_without_its_body(asking, tally, key, buffering, script):
    gateway = asking(script + "&status=201&h=Location:/a/1", f"idempotency_max_response 1k; proxy_buffering {buffering};")
    doubt(gateway, key)
    for _ in range(2):
        problem = json.loads(request(gateway, "/a", key).body)
        assert problem["code"] == "response-not-kept" and problem["original_status"] == 201
        assert problem["original_location"] == "/a/1"
    assert tally.count("/asked") == 1


def test_what_is_hidden_is_hidden_here_too(asking, key):
    gateway = asking("len=5&h=X-Secret:1&h=Idempotent-Replayed:no&h=X-Seen:2", "idempotency_hide_header X-Secret;")
    doubt(gateway, key)
    response = request(gateway, "/a", key)
    assert response.get("X-Secret") is None and response.get("X-Seen") == "2"
    assert response.all("Idempotent-Replayed") == ["true"]


@pytest.mark.parametrize("how", ["h1 close", "h1 reset", "h2 reset_stream", "h2 close"])
def test_a_client_that_leaves_while_the_backend_is_asked(asking, tally, key, how):
    gateway = asking("len=5&gate=asked")
    doubt(gateway, key)
    client = Http1(gateway.port) if how.startswith("h1") else Http2(gateway.port2)
    stream = client.send("/a", key)
    wait_until(lambda: tally.count("/asked") == 1)
    if how == "h1 reset":
        client.reset()
    elif how == "h2 reset_stream":
        client.reset_stream(stream)
    else:
        client.close()
    wait_until(lambda: len(gateway.results()) == 2)
    tally.open("asked")
    assert request(gateway, "/a", key).replayed
    assert tally.count("/a") == 1


def test_a_worker_that_is_killed_while_it_asks(asking, tally, key):
    gateway = asking("len=5&gate=asked", workers=1)
    gateway.allowed_alerts.append(r"exited on signal 9")
    doubt(gateway, key)
    with Http1(gateway.port) as client:
        client.send("/a", key)
        wait_until(lambda: tally.count("/asked") == 1)
        gateway.kill_worker(gateway.workers()[0])
    wait_until(lambda: len(gateway.workers()) == 1)
    tally.open("asked")
    assert request(gateway, "/a", key).replayed and tally.count("/a") == 1


def test_a_reload_while_the_backend_is_asked(asking, tally, key):
    gateway = asking("len=5&gate=asked")
    doubt(gateway, key)
    with Http1(gateway.port) as client:
        client.send("/a", key)
        wait_until(lambda: tally.count("/asked") == 1)
        old = gateway.pid
        threading.Timer(0.5, lambda: tally.open("asked")).start()
        assert gateway.reload() == "reloaded" and old is not None
        assert client.read().replayed
    assert tally.count("/a") == 1


@BOTH
def test_a_connection_goes_on_after_it(asking, tally, key, version):
    """One connection: doubts, answers and executions follow each other."""
    gateway = asking(NOT_DONE)
    client = Http1(gateway.port) if version == 1 else None
    for n in range(5):
        doubt(gateway, f"{key}{n}")
        if client is None:
            response = request(gateway, f"/a?len={n}000", f"{key}{n}", 2)
        else:
            client.send(f"/a?len={n}000", f"{key}{n}")
            response = client.read()
        assert response.status == 200 and len(response.body) == n * 1000
    assert tally.count("/a") == 10


def test_observing_asks_nobody(nginx, tally, key):
    gateway = nginx(f"""location / {{ idempotency keys observe; idempotency_in_doubt ask=/asked;
        idempotency_fingerprint $uri; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    request(gateway, "/a?rst=1", key)
    request(gateway, "/a", key)
    assert tally.count("/a") == 2 and tally.count("/asked") == 0


def test_asks_are_counted_by_answer(asking, tally, key):
    """The script of the question is the client's, so that each answer comes once."""
    asked = f"location = /asked {{ proxy_pass http://127.0.0.1:{tally.port}/asked?status=$http_x_told&; }}"
    gateway = asking(server="location /idem { idempotency_status; } " + asked)
    for number, told in enumerate(["201", NOT_DONE.removeprefix("status="), "500"]):
        doubt(gateway, f"{key}-{number}")
        request(gateway, "/a", f"{key}-{number}", headers=[("X-Told", told)])
        request(gateway, "/a", f"{key}-{number}", headers=[("X-Told", "500")])
    wait_until(lambda: server(gateway)["asks"] == {"executed": 1, "not_executed": 1, "unknown": 2})
    assert metric(gateway, "idempotency_asks_total", store="keys", zone="_", answer="executed") == 1
    assert metric(gateway, "idempotency_asks_total", store="keys", zone="_", answer="unknown") == 2


def test_fastcgi_is_asked_with_get(nginx, tally, key):
    """$request_method is that of the client's request, but for the time of the question."""
    port = free_port()
    program = Server([tool("fcgi_tally"), f":{port}"], port)
    params = """fastcgi_param REQUEST_METHOD $request_method; fastcgi_param QUERY_STRING $query_string;
        fastcgi_param CONTENT_LENGTH $content_length; fastcgi_param CONTENT_TYPE $content_type;
        fastcgi_param HTTP_X_METHOD $request_method;"""
    gateway = nginx(f"""
        location / {{ idempotency keys; idempotency_in_doubt ask=/asked; idempotency_fingerprint $uri;
            proxy_pass http://127.0.0.1:{tally.port}; }}
        location = /asked {{ {params} fastcgi_pass 127.0.0.1:{port}; }}""")
    doubt(gateway, key, body=b"x" * 1000)
    response = request(gateway, "/a", key, body=b"x" * 1000)
    assert response.replayed and response.status == 201 and response.body == b'execution 1 attempt 1\na GET with ""\n'
    program.stop()


def test_the_payment_api_of_the_demo_is_asked(nginx, key):
    port = free_port()
    api = Server([f"{BUILD}/examples/demo/payments", str(port)], port)
    gateway = nginx(f"""location / {{ idempotency keys; idempotency_in_doubt ask=/charges; idempotency_fingerprint $uri;
        proxy_pass http://127.0.0.1:{port}; }}""")
    lose = {"body": b'{"amount":10}', "headers": [("X-Demo-Fault", "lose")]}
    assert request(gateway, "/charges", key, **lose).status == 502
    charge = request(gateway, "/charges", key, **lose)
    assert charge.status == 201 and charge.replayed and json.loads(charge.body)["balance"] == 9990
    assert charge.get("Location") == "/charges/" + json.loads(charge.body)["id"]
    account = json.loads(request(gateway, "/account", method="GET", body=None).body)
    assert account == {"balance": 9990, "charges": 1}
    unknown = request(api, "/charges", "never-sent", method="GET", body=None)
    assert (unknown.status, unknown.get("Idempotency-Outcome")) == (404, "not-executed")
    api.stop()


def mapped(outcome):
    return store_line() + f"map $status $outcome {{ 404 {outcome}; 202 {outcome}; }}"


@pytest.mark.parametrize("directive", ["idempotency_outcome $outcome;", "idempotency_unknown 202 404;"])
def test_the_location_that_asks_can_declare_an_answer_unknown(guarded, tally, key, directive):
    gateway = guarded("idempotency_in_doubt ask=/asked; idempotency_fingerprint $uri; idempotency_outcome $harmless;",
                      f"location = /asked {{ {directive} proxy_pass http://127.0.0.1:{tally.port}/asked?$http_x_script; }}",
                      http=mapped("unknown") + "map $status $harmless { 404 not-executed; }")
    doubt(gateway, key)
    for status in (404, 202):
        assert code(request(gateway, "/a", key, headers=[("X-Script", f"status={status}")])) == "outcome-unknown"
    assert request(gateway, "/a", key, headers=[("X-Script", "status=404&h=Idempotency-Outcome:not-executed")]).status == 200
    assert tally.count("/a") == 2


STRICT = "idempotency_ask_proof strict;"


def test_with_strict_proof_a_list_is_not_taken_for_the_result(asking, tally, key):
    gateway = asking("text=[]", STRICT)
    doubt(gateway, key)
    retry = request(gateway, "/a", key)
    assert (retry.status, code(retry), tally.count("/a")) == (409, "outcome-unknown", 1)
    assert 'let it send "Idempotency-Outcome: executed"' in gateway.log()


@pytest.mark.parametrize("script, status", [("drop=1", 502), ("rst=1", 502), ("len=1000&cut=5&h=Idempotency-Outcome:executed", 502),
                                            ("status=503&h=Retry-After:1", 502), ("gate=never", 504)])
def test_with_strict_proof_a_backend_that_is_down_invites_a_retry(asking, tally, key, script, status):
    gateway = asking(script, STRICT + ("proxy_read_timeout 2s;" if status == 504 else ""))
    doubt(gateway, key)
    retry = request(gateway, "/a", key, headers=[("Idempotency-Attempt", "1")])
    assert (retry.status, code(retry), retry.get("Retry-After"), tally.count("/a")) == (status, "outcome-unknown", "1", 1)
    assert retry.get("Idempotency-Outcome") == "unknown", "an outer gateway keeps its key"


@pytest.mark.parametrize("contract, header", [("stripe", "Stripe-Should-Retry"), ("openai", "X-Should-Retry")])
@pytest.mark.parametrize("proof, retries", [("strict", "true"), ("explicit", "false")])
def test_with_strict_proof_the_clients_of_contracts_may_retry(asking, key, contract, header, proof, retries):
    gateway = asking("drop=1", f"idempotency_contract {contract}; idempotency_ask_proof {proof};")
    doubt(gateway, key)
    retry = request(gateway, "/a", key)
    assert (retry.status, retry.all(header)) == (500, [retries])


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("script", [NOT_DONE, "h=Idempotency-Status:422&h=Idempotency-Outcome:refused"], ids=["retry", "lost refusal"])
def test_with_strict_proof_a_refusal_after_a_doubt_may_be_corrected_once(asking, key, script):
    gateway = asking(script, STRICT)
    doubt(gateway, key)
    assert code(request(gateway, "/a", key, body=b"right")) == "key-reused", "nobody was asked yet"
    assert request(gateway, "/a?status=422", key).status == 422 and request(gateway, "/a", key).status == 422
    answers = [request(gateway, "/a", key, body=b"right") for _ in range(2)]
    assert [(each.status, each.replayed) for each in answers] == [(200, False), (200, True)]
    assert code(request(gateway, "/a", key, body=b"other")) == "key-reused"


@pytest.mark.parametrize("script, extra, retry", [
    (NOT_DONE, "idempotency_ask_proof explicit;", ""), (NOT_DONE, STRICT + "idempotency_correctable none;", ""),
    (NOT_DONE, STRICT, "&h=Retry-After:1"), (NOT_DONE, STRICT, "&h=Idempotency-Outcome:executed"),
    ("h=Idempotency-Status:422&h=Idempotency-Outcome:executed", STRICT, "")])
def test_an_error_that_may_follow_work_cannot_be_corrected(asking, key, script, extra, retry):
    gateway = asking(script, extra)
    doubt(gateway, key)
    request(gateway, f"/a?status=422{retry}", key)
    assert code(request(gateway, "/a", key, body=b"right")) == "key-reused"


def test_a_try_after_the_lookup_prevents_a_correction(asking, tally, key):
    gateway = asking(NOT_DONE, STRICT + "proxy_next_upstream non_idempotent; error_page 502 = @again;",
                     f"location @again {{ proxy_pass http://127.0.0.1:{tally.port}/b?status=$arg_then; }}")
    assert request(gateway, "/a?status=504", key).status == 504
    assert request(gateway, "/a?rst=1&then=422", key).status == 422
    assert code(request(gateway, "/a", key, body=b"right")) == "key-reused"


def test_strict_proof_changes_nothing_where_nobody_is_asked(guarded, tally, key):
    gateway = guarded(STRICT)
    assert [request(gateway, "/a?status=500", key).replayed for _ in range(2)] == [False, True]


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("proof, corrected", [("strict", 200), ("explicit", 422)])
def test_a_package_takes_the_same_correction(engine, tally, key, proof, corrected):
    shop = start_application(engine, tally, {"scope": "() => 'ann'", "ask": "async () => 'not-executed'", "askProof": proof})
    for status in (502, 422):
        assert request(shop, "/a", key, headers=[("X-Script", f"status={status}")]).status == status
    assert request(shop, "/a", key, body=b"right").status == corrected
