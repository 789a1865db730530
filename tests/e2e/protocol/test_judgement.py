"""Who says what became of a request: the backend, the operator, the status."""
import pytest

from harness.client import Http1, request
from harness.outcomes import WORDS, outcome, problem
from harness.ports import free_port
from harness.stores import store_line
from harness.wait import wait_until

SAYS = "h=Idempotency-Outcome:"
LATER = "503&h=Retry-After:1"
TO_ITSELF = "&h=Location:%23top"
NOT_EXECUTED = [f"307{TO_ITSELF}", f"308{TO_ITSELF}", 401, 403, 405, 407, 411, 413, 415, 417, 419, 421, 425, 426, 428, 429, 431, 511, LATER]


@pytest.mark.parametrize("directives,executed,refused,not_executed,unknown", [
    ("", [200, 302, 402, 404, 406, 409, 500], [400, 422], NOT_EXECUTED, [408, 502, 503, 504, "502&h=Retry-After:1"]),
    ("idempotency_retryable 409;", [307, 401], [400], [409], [408, 502, 503, LATER, 504]),
    ("idempotency_unknown 500;", [408, 502, 503], [422], [401, 403, 425, 429], [500]),
    ("idempotency_unknown 503;", [408, 502], [], [429], [503, LATER]),
    ("idempotency_retryable 400 5xx;", [429], [422], [400, 500, 599], [502, 503, 504]),
    ("idempotency_retryable 501; idempotency_unknown 5xx;", [499], [], [501], [500, 503]),
    ("idempotency_correctable none;", [400, 422], [], [403, LATER], [503]),
    ("idempotency_correctable 403 4xx;", [500], [402, 403, 422], [429], [408]),
])
def test_statuses_mean_what_the_lists_say(guarded, directives, executed, refused, not_executed, unknown):
    gateway = guarded(directives)
    wanted = {status: word for word, some in zip(WORDS, (executed, refused, not_executed, unknown)) for status in some}
    assert {status: outcome(gateway, f"/a?status={status}") for status in wanted} == wanted


@pytest.mark.parametrize("version,directives", [(1, "idempotency_outcome unknown;"), (2, "proxy_buffering off;"),
                                                (1, "proxy_hide_header Idempotency-Outcome;")])
def test_the_backend_has_the_last_word_with_any_status(guarded, version, directives):
    gateway = guarded(directives)
    for status in (200, 422, 429, 502):
        assert [outcome(gateway, f"/a?status={status}&{SAYS}{word}", version) for word in WORDS] == WORDS


@pytest.mark.parametrize("body", ["len=1000&cut=5", "len=1000&chunkcut=1", "len=9000", "len=1000&eof=1"])
def test_the_word_holds_when_the_body_cannot_be_kept(guarded, body):
    gateway = guarded("idempotency_max_response 4k;")
    assert [outcome(gateway, f"/a?{body}&{SAYS}{word}") for word in WORDS] == \
           ["executed without body", "refused without body", "not-executed", "unknown"]


@pytest.mark.parametrize("page", ["return 200 page;", "proxy_pass http://127.0.0.1:{port}/p?" + SAYS + "unknown;"])
def test_a_page_in_place_of_the_answer_loses_nothing_of_it(guarded, tally, page):
    gateway = guarded("proxy_intercept_errors on; error_page 429 503 /page; error_page 500 = /page;",
                      f"location = /page {{ {page.format(port=tally.port)} }}")
    for way in ("status=429", "status=500", "h=X-Accel-Redirect:/page"):
        assert [outcome(gateway, f"/a?{way}&{SAYS}{word}") for word in WORDS] == WORDS, way
    assert [outcome(gateway, f"/a?status={status}") for status in (LATER, 503)] == ["not-executed", "unknown"]


def test_the_word_holds_when_the_server_of_the_page_is_down(guarded):
    gateway = guarded(server=f"location = /page {{ proxy_pass http://127.0.0.1:{free_port()}; }}")
    assert outcome(gateway, f"/a?h=X-Accel-Redirect:/page&{SAYS}executed") == "executed without body"
    assert outcome(gateway, "/a?h=X-Accel-Redirect:/page") == "unknown"


def test_a_map_speaks_for_a_backend_but_only_of_its_answers(guarded, tally):
    gateway = guarded("idempotency_outcome $word; proxy_intercept_errors on; error_page 500 = /page;",
                      f"location = /page {{ proxy_pass http://127.0.0.1:{tally.port}; }}", http=store_line() + """
        map $status:$upstream_http_x_error $word { 200:form refused; 500:locked not-executed; 502: not-executed; }""")
    wanted = {"h=X-Error:form": "refused", "status=500&h=X-Error:locked": "not-executed", "status=500": "executed",
              "status=502": "not-executed", "rst=1": "unknown", f"status=502&{SAYS}executed": "executed"}
    assert {script: outcome(gateway, "/a?" + script) for script in wanted} == wanted


def test_a_map_leaves_the_captures_of_a_location_alone(guarded, tally, key):
    gateway = guarded("idempotency_outcome $word;", f"location ~ ^/files/(.+)$ {{ proxy_pass http://127.0.0.1:{tally.port}/$1; }}",
                      http=store_line() + "map $status $word { ~^(2) executed; }")
    request(gateway, "/a?h=X-Accel-Redirect:/files/receipt", key)
    assert tally.count("/receipt") == 1


def test_an_unknown_word_counts_as_none_and_is_logged_once(guarded):
    gateway = guarded(workers=1)
    assert outcome(gateway, f"/a?status=429&{SAYS}do%1Bne") == "not-executed"
    assert outcome(gateway, f"/a?{SAYS}not_executed") == "executed"
    assert outcome(gateway, f"/a?{SAYS}Not-Executed") == "not-executed"
    assert outcome(gateway, f"/a?{SAYS}executed&{SAYS}not-executed") == "unknown"
    line, = [line for line in gateway.log().splitlines() if "is ignored" in line]
    assert "[error]" in line and '"do?ne"' in line


def test_requests_that_are_not_guarded_do_not_show_the_word_either(guarded):
    gateway = guarded("idempotency_required off;")
    for method in ("GET", "POST"):
        assert request(gateway, f"/a?{SAYS}executed", method=method).all("Idempotency-Outcome") == []


@pytest.mark.parametrize("way", ["proxy_next_upstream error http_429 http_503 non_idempotent; proxy_pass http://two;",
                                 "proxy_next_upstream non_idempotent; proxy_intercept_errors on; error_page 429 503 = @second;"
                                 "proxy_pass http://two;"])
def test_an_earlier_try_of_nginx_is_judged_by_its_own_answer(nginx, tally, way):
    second = free_port()
    gateway = nginx(f"""
        location / {{ idempotency keys; {way} }}
        location @second {{ proxy_pass http://127.0.0.1:{second}; }}""", http=store_line() + f"""
        upstream two {{ server 127.0.0.1:{tally.port} max_fails=0; server 127.0.0.1:{second} backup; }}
        server {{ listen 127.0.0.1:{second}; location /422 {{ return 422; }} location /401 {{ return 401; }} }}""")
    for first in (429, LATER, f"503&{SAYS}not-executed"):
        assert [outcome(gateway, f"/{last}?status={first}") for last in (422, 401)] == ["refused", "not-executed"]
    for first in (503, f"429&{SAYS}unknown"):
        assert [outcome(gateway, f"/{last}?status={first}") for last in (422, 401)] == ["executed", "unknown"]


def test_the_answer_to_a_question_has_its_word_too(guarded, tally):
    gateway = guarded("idempotency_in_doubt ask=/ask;",
                      f"location = /ask {{ proxy_pass http://127.0.0.1:{tally.port}/ask?$http_x_script; }}")
    for script, wanted in ((f"h=Idempotency-Status:429&{SAYS}executed", 429), (f"status=404&{SAYS}unknown", 409)):
        request(gateway, "/a?rst=1", str(wanted))
        retry = request(gateway, "/a?rst=1", str(wanted), headers=[("X-Script", script)])
        assert retry.status == wanted and not retry.all("Idempotency-Outcome")
    assert tally.count("/a") == 2


@pytest.mark.parametrize("inner", ["keys", "other", "other observe", "other; idempotency_methods PATCH"])
def test_the_word_passes_an_inner_idem(nginx, tally, inner):
    gateway = nginx(f"""
        location / {{ idempotency keys; proxy_pass http://127.0.0.1:$server_port/inner$request_uri; }}
        location /inner {{ idempotency {inner}; proxy_pass http://127.0.0.1:{tally.port}; }}""",
                    http=store_line() + "idempotency_store other memory:?size=1m;")
    assert [outcome(gateway, f"/a?{SAYS}{word}") for word in WORDS] == WORDS


def test_own_answers_carry_the_word_for_an_outer_idem_alone(guarded, tally):
    gateway = guarded("idempotency_wait 0; idempotency_max_response 1k;")
    for target, key in (("/a?rst=1", "lost"), ("/a?len=2000", "large"), ("/a", "done"), ("/a?status=422", "wrong")):
        request(gateway, target, key)
    with Http1(gateway.port) as first:
        first.send("/slow?gate=g", "slow")
        wait_until(lambda: tally.count("/slow"))
        for target, key, code, word in (
                ("/a", None, "key-missing", "not-executed"), ("/b", "done", "key-reused", "not-executed"),
                ("/slow?gate=g", "slow", "in-progress", "not-executed"), ("/a?rst=1", "lost", "outcome-unknown", "unknown"),
                ("/a?len=2000", "large", "response-not-kept", "executed"), ("/a", "done", None, "executed"),
                ("/a?status=422", "wrong", None, "refused")):
            answer = request(gateway, target, key, headers=[("Idempotency-Attempt", "1")])
            assert (problem(answer), answer.all("Idempotency-Outcome")) == (code, [word])
            assert request(gateway, target, key).all("Idempotency-Outcome") == []
