"""Connect and gRPC-Web between the unmodified clients and server of connect-es."""
import pytest

from harness.sdks import commands

pytestmark = pytest.mark.sweep
OK, INVALID_ARGUMENT, PERMISSION_DENIED, RESOURCE_EXHAUSTED, FAILED_PRECONDITION = 0, 3, 7, 8, 9
CANCELLED, DEADLINE_EXCEEDED, UNAVAILABLE, UNAUTHENTICATED = 1, 4, 14, 16


@pytest.fixture(scope="module")
def sdk(tmp_path_factory):
    with commands(tmp_path_factory, "connect.mjs") as call:
        yield call


@pytest.mark.parametrize("stream", [False, True], ids=["unary", "stream"])
@pytest.mark.parametrize("binary", [False, True], ids=["json", "proto"])
@pytest.mark.parametrize("protocol", ["connect", "grpc-web"])
def test_each_status_and_each_own_answer_means_what_it_does_in_grpc(nginx, sdk, key, protocol, binary, stream):
    gateway = nginx(f"location / {{ idempotency keys; proxy_http_version 1.1; proxy_pass http://127.0.0.1:{sdk('port')}; }}")

    def call(status, key):
        result = sdk("call", url=f"http://127.0.0.1:{gateway.port}", protocol=protocol, binary=binary, stream=stream, key=key, status=status)
        return result if isinstance(result, int) else (result["code"], result["message"].partition("] ")[2].split(":")[0])

    assert [call(OK, key), call(OK, key), call(1, key), call(OK, None)] == [1, 1, (INVALID_ARGUMENT, "key-reused"), (INVALID_ARGUMENT, "key-missing")]
    firsts = {}
    retries = {RESOURCE_EXHAUSTED: 2, UNAUTHENTICATED: 2,
               **dict.fromkeys((CANCELLED, DEADLINE_EXCEEDED, UNAVAILABLE), (FAILED_PRECONDITION, "outcome-unknown"))}
    if protocol == "connect" and not stream:
        retries[PERMISSION_DENIED] = 2  # It comes as a 403.
        firsts = {CANCELLED: retries[CANCELLED]}  # It comes as a 499, which Idem replaces.
    for status in range(1, 17):
        first = firsts.get(status, (status, "from the bank"))
        assert [call(status, f"{key}-{status}") for _ in range(3)] == [first, *[retries.get(status, first)] * 2]
