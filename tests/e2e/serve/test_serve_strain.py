"""idem serve with many requests, connections and routes."""
import contextlib
import re
import resource
import shutil
import socket
import subprocess

import pytest

from harness.client import Http1
from harness.idem import IDEM
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only


@pytest.fixture
def many_files():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    yield hard
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.release
@pytest.mark.parametrize("host, idle, connections", [("127.0.0.1", "5m", 128), ("localhost", "5m", 128), ("localhost", "0", 5 * 128)])
def test_the_backend_gets_as_many_connections_as_requests_run_at_a_time_or_one_for_each(serve, tally, host, idle, connections):
    with serve("--upstream-idle", idle, "--store", "memory:", upstream=f"http://{host}:{tally.port}") as served, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Http1(served.port)) for _ in range(128)]
        for wave in range(5):
            for number, client in enumerate(clients):
                client.send(f"/a?keep=1&gate={wave}", f"{wave}-{number}")
            wait_until(lambda: tally.count() == 128 * (wave + 1))
            tally.open(str(wave))
            assert {client.read().status for client in clients} == {200}
    wait_until(lambda: tally.ended >= connections)
    assert tally.ended == connections and "keeps idle connections" not in served.said()


def ask_all(served, clients):
    """The statuses of one request on each connection."""
    for client in clients:
        client.sendall(b"HEAD / HTTP/1.1\r\nHost: a\r\n\r\n")
    return {client.recv(1000)[9:12] for client in clients}


@pytest.mark.release
@pytest.mark.parametrize("count", [5000, pytest.param(10000, marks=pytest.mark.sweep)])
def test_a_worker_keeps_as_many_clients_as_its_hard_limit_allows(serve, many_files, count):
    served = serve("--set", "server return=204", "--set", "http access_log=off", "--workers", "1", run=("prlimit", "--nofile=512:"))
    wait_until(lambda: "start worker process " in served.said())
    with contextlib.ExitStack() as stack:
        clients = []
        for _ in range(min(count, many_files * 3 // 4) // 250):  # no more than the listen queue holds
            clients += [stack.enter_context(socket.create_connection(("127.0.0.1", served.port), 30)) for _ in range(250)]
            assert ask_all(served, clients[-250:]) == {b"204"}
        assert ask_all(served, clients) == {b"204"}


def test_with_few_files_idle_clients_make_room_for_new_ones(serve, many_files):
    served = serve("--set", "server return=204", "--set", "http access_log=off", "--workers", "1", run=("prlimit", "--nofile=512:512"))
    wait_until(lambda: "start worker process " in served.said())
    with contextlib.ExitStack() as stack:
        for _ in range(600):
            assert ask_all(served, [stack.enter_context(socket.create_connection(("127.0.0.1", served.port), 30))]) == {b"204"}
    assert "Too many open files" not in served.said()


@pytest.fixture(scope="module")
def pretended_limits(tmp_path_factory):
    """A library that reports any limit of open files: a test may not raise its hard limit."""
    library = tmp_path_factory.mktemp("limits") / "limits.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library], check=True, text=True, input="""
        #include <stdio.h>
        #include <stdlib.h>
        int getrlimit64(int resource, unsigned long long *limits)
        {
            return sscanf(getenv("LIMITS"), "%llu:%llu", limits, limits + 1) == 2 ? 0 : -1;
        }""")
    return {"LD_PRELOAD": str(library), "ASAN_OPTIONS": "verify_asan_link_order=0"}


@pytest.mark.parametrize("limits,words,files,connections,kept", [
    ("1024:1024", "--workers=2", None, 1024, 512),
    ("1024:20000", "--workers=2", 20000, 20000, 10000),
    ("1024:524288", "--workers=2", 65536, 32768, 16384),
    ("1048576:1048576", "--workers=1", None, 65536, 32768),
    ("1073741816:1073741816", "--workers=8", None, 8192, 4096),
    (f"1024:{2**64 - 1}", "--workers=64", 8192, 4096, 2048),
    ("1024:524288", "--set=main worker_processes=4", 32768, 16384, 8192),
    ("1024:524288", "--set=events worker_connections=100000", 200000, 100000, 50000),
    ("1024:524288", "--set=main worker_rlimit_nofile=3000", 3000, 3000, 1500),
    ("1024:1024", "--set=upstream keepalive=7", None, 1024, 7),
])
def test_the_number_of_connections_follows_the_limit_of_open_files(pretended_limits, limits, words, files, connections, kept):
    printed = subprocess.check_output([IDEM, "serve", "-u", "http://a", "--store", "memory:", words, "--print-config"], text=True,
                                      env={**pretended_limits, "LIMITS": limits})
    assert [re.findall(rf"\b{name} (\d+);", printed) for name in ("worker_rlimit_nofile", "worker_connections", "keepalive")] == [
        [str(files)] if files else [], [str(connections)], [str(kept)]]


@pytest.mark.sweep
def test_a_route_costs_the_same_however_many_there_are(tmp_path):
    """In instructions, which are the same on a busy machine. The command line, the environment and the file each have all routes."""
    def instructions(count):
        options = {"guard": [f"/{n:04}/" for n in range(count)], "contract": [f"/{n:04}/h stripe-webhooks" for n in range(count)],
                   "set": [f"/{n:04} {text}" for n in range(count) for text in ("ttl=1h", "proxy_buffers=8 8k")]}
        words = [f"--{name}={value}" for name, values in options.items() for value in values]
        (tmp_path / "idem.conf").write_text("\n".join(words))
        env = {f"IDEM_SERVE_{name.upper()}": "\n".join(values) for name, values in options.items()}
        run = subprocess.run([shutil.which("valgrind"), "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={tmp_path}/counts",
                              IDEM, "serve", "-u", "http://a", "--store", "memory:", "--user", "root", "--scope", "$http_a required",
                              "--policy", "/told", "-c", f"{tmp_path}/idem.conf", *words, "--print-config"],
                             env=env, capture_output=True, check=True, timeout=300)
        assert run.stdout.count(b"idempotency_contract") == 2 * count
        return int(re.search(r"summary: (\d+)", (tmp_path / "counts").read_text())[1])

    none, few, many = map(instructions, (0, 50, 1000))
    assert (many - none) / 1000 < 1.2 * (few - none) / 50
