"""Many large responses that end together, or are replayed together, leave little memory behind."""
import json

import pytest

from harness.node import WASM, run_node
from harness.redis import Redis
from jobs import consume

pytestmark = pytest.mark.release


@pytest.mark.sweep
@pytest.mark.parametrize("engine", [{}, WASM], ids=["addon", "wasm"])
def test_a_thousand_large_responses_pass_a_slow_link(engine):
    redis = Redis()
    try:
        output = run_node("--expose-gc", "burst.js", COUNT="1000", MB_PER_S="50", QUERY="timeout=5s", REDIS_PORT=str(redis.port), **engine)
    finally:
        redis.stop()
    print(output)
    figures = json.loads(output)
    assert figures["recorded"] == 1000 and figures["keptMb"] <= 100


@pytest.mark.parametrize("store", ["redis"])
@pytest.mark.parametrize("engine", [{}, WASM], ids=["addon", "wasm"])
def test_an_exit_records_the_results_that_wait(uri, engine):
    consume(uri, """
      const ends = await Promise.all(many(6, (key) => new Promise((begin) => job(key, () => new Promise(begin)))));
      for (const end of ends) end(Buffer.alloc(1e6));
      await new Promise(setImmediate);
      return null;""", **engine)
    assert consume(uri, "return Promise.all(many(6, async (key) => (await job(key, Date, { wait: 0 })).length));") == [10**6] * 6


@pytest.mark.parametrize("store, result, engine", [
    pytest.param("redis", "bytes", WASM, id="redis-bytes"),
    pytest.param("redis", "text", WASM, id="redis-text"),
    pytest.param("redis", "bytes", {}, id="redis-addon"),
    pytest.param("postgres", "bytes", WASM, id="postgres-bytes"),
])
@pytest.mark.parametrize("jobs", ["1", "3"])
def test_simultaneous_replays_of_a_large_result_leave_little_memory(uri, result, engine, jobs):
    # Otherwise glibc's heap sometimes keeps the callers' own freed results. WebAssembly's memory is not in that heap.
    malloc = {"MALLOC_MMAP_THRESHOLD_": "131072"} if engine == WASM else {}
    figures = json.loads(run_node("--expose-gc", "replays.js", COUNT="300", JOBS=jobs, RESULT=result, STORE=uri, **engine, **malloc))
    print(figures)
    assert figures["replayed"] == 300 and figures["keptMb"] <= 200
