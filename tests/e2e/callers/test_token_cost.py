"""What idempotency_token costs, in instructions: callgrind counts the same on a busy machine."""
import re

import pytest

from harness.client import Http1
from harness.tokens import Signer, bearer, publish

# Callgrind writes its counts, and begins anew, at each "return" with a text.
CALLGRIND = ["valgrind", "-q", "--tool=callgrind", "--dump-before=ngx_http_send_response"]


def instructions(gateway, tokens):
    """Of first requests and of replays, with tokens that the worker has seen before."""
    command = gateway.command()
    gateway.command = lambda: [*CALLGRIND, f"--callgrind-out-file={gateway.dir}/counts.%p", *command]
    gateway.start()
    try:
        (worker,) = gateway.workers()
        with Http1(gateway.port, 120) as client:
            for key, replayed in (("warm-up", False), ("key", False), ("key", True)):
                for token in tokens:
                    client.send("/a", key, headers=bearer(token))
                    response = client.read()
                    assert response.status < 300 and response.replayed == replayed
                client.send("/count")
                client.read()
    finally:
        gateway.stop()
    return [int(re.search(r"summary: (\d+)", gateway.read(f"counts.{worker}.{part}"))[1]) for part in (2, 3)]


@pytest.mark.sweep
def test_a_remembered_token_costs_at_most_a_tenth_more(guarded, tmp_path):
    signer = Signer("RS256")
    tokens = [signer.token(sub=f"user-{number}") for number in range(200)]
    without, with_tokens = (
        instructions(guarded(line, "access_log off; location /count { return 200 x; }", workers=1, run=False), tokens)
        for line in ("", f"idempotency_token {publish(tmp_path / 'jwks.json', signer.jwk)};"))
    ratios = [more / less for more, less in zip(with_tokens, without)]
    print("first requests, replays:", ratios)
    assert max(ratios) <= 1.1
