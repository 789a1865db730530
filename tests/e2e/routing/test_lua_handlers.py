"""Lua handlers as backends, spares and error pages."""
import pytest

from harness.client import Http1, request
from harness.outcomes import outcome, problem
from harness.packaged import LUA_MODULES
from harness.ports import free_port
from harness.stores import store_line

pytestmark = pytest.mark.release


@pytest.mark.parametrize("fault", ["drop=1", "len=99&cut=5"])
def test_a_spare_cannot_send_the_request_again_in_a_subrequest(guarded, tally, key, fault):
    gateway = guarded("error_page 502 = @spare;", """location @spare { content_by_lua_block {
        ngx.exit(ngx.location.capture("/b", {method = ngx.HTTP_POST}).status) } }""", modules=LUA_MODULES)
    assert [request(gateway, f"/a?{fault}", key).status for _ in range(2)] == [502, 409] and tally.count() == 1


@pytest.mark.parametrize("status,word", [(201, "executed"), (500, "not-executed")])
def test_a_spare_executes_and_an_error_page_does_not(nginx, status, word):
    gateway = nginx(f"""location / {{ idempotency keys; error_page 502 = @spare; proxy_pass http://127.0.0.1:{free_port()}; }}
                        location @spare {{ content_by_lua_block {{ ngx.status = {status} ngx.print("text") }} }}""", modules=LUA_MODULES)
    assert outcome(gateway, "/a") == word


@pytest.mark.parametrize("spare", ["@spare", "/spare"])
@pytest.mark.parametrize("script,word", [("status=201", "executed"), ("status=500", "executed"), ("drop=1", "unknown")])
def test_a_spare_that_passes_the_request_on_is_judged(nginx, tally, spare, script, word):
    gateway = nginx(f"""location / {{ idempotency keys; error_page 502 = {spare}; proxy_pass http://127.0.0.1:{free_port()}; }}
        location /b {{ proxy_pass http://127.0.0.1:{tally.port}; }} location {spare} {{ content_by_lua_block {{
            ngx.status = ngx.location.capture("/b?{script}", {{method = ngx.HTTP_POST}}).status ngx.print("text") }} }}""", modules=LUA_MODULES)
    assert outcome(gateway, "/a") == word and tally.count() == 1


def test_a_handler_behind_a_router_may_print_before_it_works(guarded, key):
    gateway = guarded(server="""location @app { content_by_lua_block {
        ngx.print("status ") ngx.print(ngx.location.capture("/b", {method = ngx.HTTP_POST}).status) } }""", modules=LUA_MODULES)
    assert request(gateway, "/a?h=X-Accel-Redirect:@app", key).body == b"status 200"


def test_a_body_below_its_length_is_in_doubt(nginx, key):
    gateway = nginx('location / { idempotency keys; content_by_lua_block { ngx.header.content_length = 99 ngx.print("ab") } }', modules=LUA_MODULES)
    assert [problem(request(gateway, "/a", key)) for _ in range(2)] == ["outcome-unknown"] * 2


def test_a_stream_that_waits_for_its_client_goes_on_when_that_leaves(nginx, key):
    gateway = nginx("""location / { idempotency keys; idempotency_stream on; idempotency_max_response 16m; content_by_lua_block {
        for i = 1, 100 do ngx.print(string.rep("x", 100000)) ngx.flush(true) end } }""", modules=LUA_MODULES, http=store_line(size="64m"))
    with Http1(gateway.port) as client:
        client.send("/a", key)
        client.read_head()
        gateway.wait_until_idle()
    retry = request(gateway, "/a", key)
    assert retry.replayed and len(retry.body) == 10_000_000
