"""A small Redis that can evict keeps room for large responses that are on their way to or from it."""
import contextlib
import itertools
import uuid
from collections.abc import Callable, Iterator

import pytest

from harness.client import Http1, request
from harness.gateway import Gateway
from harness.outcomes import describe
from harness.redis import Redis
from harness.tally import Tally
from harness.wait import wait_until

pytestmark = pytest.mark.redis_only

LARGE = "/reports?len=900000"
REFUSED = "503 store-unavailable"
# With this, each key has a pin.
CALLER = [("Authorization", "Bearer alice")]


@pytest.fixture
def redis() -> Iterator[Redis]:
    server = Redis("--maxmemory-policy", "volatile-lru")
    yield server
    server.stop()


@pytest.fixture
def start(guarded: Callable[..., Gateway], redis: Redis) -> Callable[..., Gateway]:
    def start_with(megabytes: int, workers: int = 1) -> Gateway:
        redis.cli("CONFIG", "SET", "maxmemory", f"{megabytes}mb")
        return guarded(http=f'idempotency_store keys "redis://127.0.0.1:{redis.port}" timeout=30s;', workers=workers, spread=True)

    return start_with


def send_at_once(gateway: Gateway, target: str, keys: list[str], release: Callable[[], object]) -> list[str]:
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Http1(gateway.port)) for _ in keys]
        for client, key in zip(clients, keys):
            client.send(target, key, headers=CALLER)
        release()
        return [describe(client.read()) for client in clients]


def make_keys() -> Iterator[str]:
    while True:
        yield str(uuid.uuid4())


@pytest.mark.parametrize("workers", [pytest.param(2, marks=pytest.mark.ci), pytest.param(16, marks=pytest.mark.release)])
def test_many_retries_at_once_evict_no_key(start: Callable[..., Gateway], redis: Redis, tally: Tally, workers: int) -> None:
    gateway = start(250, workers)
    keys = list(itertools.takewhile(lambda key: request(gateway, LARGE, key, headers=CALLER).status == 200, itertools.islice(make_keys(), 400)))

    def release() -> None:
        gateway.wait_until_idle()
        redis.thaw()

    redis.freeze()
    answers = send_at_once(gateway, LARGE, keys[-64:], release)
    assert redis.info("evicted_keys") == "0"
    assert answers == ["200 replayed"] * 64 and tally.count() == len(keys) > 150


@pytest.mark.parametrize("workers", [pytest.param(2, marks=pytest.mark.ci), pytest.param(16, marks=pytest.mark.release)])
def test_many_first_requests_at_once_evict_no_key(start: Callable[..., Gateway], redis: Redis, tally: Tally, workers: int) -> None:
    gateway, answers = start(100, workers), []
    for gate in "abcde":
        def release(gate: str = gate) -> None:
            """Waits until each request is either executed or refused."""
            wait_until(lambda: gateway.read("access.log").count(" 503 ") + tally.count() == len(answers) + 32, 30)
            tally.open(gate)

        answers += send_at_once(gateway, f"{LARGE}&gate={gate}", list(itertools.islice(make_keys(), 32)), release)
    assert redis.info("evicted_keys") == "0"
    assert set(answers) == {"200", REFUSED} and answers.count("200") == tally.count() >= 32
    assert "to keep room for large responses" in gateway.log()


def pay(gateway: Gateway, *targets: str) -> list[str]:
    return [describe(request(gateway, target, key)) for target, key in zip(targets, make_keys())]


def test_some_large_responses_among_many_small_keys_refuse_no_key(start: Callable[..., Gateway], redis: Redis) -> None:
    redis.cli("EVAL", "for n = 1, 20000 do redis.call('SET', n, string.rep('x', 1500)) end", "0")
    gateway = start(int(redis.info("used_memory")) // 700_000)
    assert pay(gateway, *[LARGE] * 5, "/a", "/b") == ["200"] * 7


def test_one_large_response_refuses_no_key_beside_another_programs_large_keys(start: Callable[..., Gateway], redis: Redis, key: str) -> None:
    redis.cli("SETRANGE", "a queue", str(20 << 20), "x")
    gateway = start(int(redis.info("used_memory")) // 750_000)
    assert [describe(request(gateway, LARGE, key)) for _ in range(6)] == ["200"] + ["200 replayed"] * 5
    assert pay(gateway, *["/a"] * 6) == ["200"] * 6


def test_the_room_is_free_again_when_the_large_responses_have_expired(guarded: Callable[..., Gateway], redis: Redis) -> None:
    redis.cli("SETRANGE", "a queue", str(20 << 20), "x")
    redis.cli("CONFIG", "SET", "maxmemory", str(int(redis.info("used_memory")) * 100 // 60))
    gateway = guarded("idempotency_ttl 5s;", http=f'idempotency_store keys "redis://127.0.0.1:{redis.port}" timeout=30s;', workers=1)
    assert pay(gateway, LARGE, LARGE, "/a") == ["200", "200", REFUSED]
    wait_until(lambda: pay(gateway, "/a") == ["200"], 30)
