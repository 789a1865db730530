"""idem serve under a supervisor and behind a balancer: probes, draining, the exit, and the number of workers."""
import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import types

import pytest

from harness.client import Http1, request
from harness.gateway import MODULE, NGINX, children
from harness.idem import IDEM, idem
from harness.load import code
from harness.ports import free_port
from harness.postgres import postgres
from harness.redis import Redis
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only


@pytest.fixture
def probed(serve, open_place):
    """Its directory is short enough for the path of a socket."""
    def start(*words, **options):
        status = types.SimpleNamespace(port=free_port())
        served = serve("--status", f"127.0.0.1:{status.port}", *words, directory=open_place, **options).ready()
        served.probe = lambda path: request(status, path, method="GET", body=None).status
        served.health = lambda code: idem("health", env={"TMPDIR": open_place}, code=code)
        return served
    return start


def test_it_is_ready_once_the_store_was_reached_and_stays_ready(probed, tally, key):
    redis = Redis(start=False)
    served = probed("--store", f"redis://127.0.0.1:{redis.port}", "--guard", "/a")
    wait_until(lambda: 'idempotency store "keys"' in served.said(), what="the cause, without any request")
    assert (served.probe("/healthz"), served.probe("/readyz")) == (200, 503)
    assert served.health(1) == "not ready: the store has not been reached yet\n"
    redis.start()
    wait_until(lambda: served.probe("/readyz") == 200)
    assert redis.cells("") == []
    redis.stop()
    assert code(request(served, "/a", key)) == "store-unavailable" and request(served, "/other").status == 200
    served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: served.said().count("gracefully shutting down") >= 2)
    assert {served.probe("/readyz") for _ in range(8)} == {200} and served.health(0) == "ready\n"


def test_it_is_not_ready_until_its_schema_is_upgraded(probed):
    postgres().need("outdated", version=2)
    served = probed("--store", postgres().uri("outdated") + "&timeout=10s")
    wait_until(lambda: "run idem init --upgrade" in served.said(), what="the cure, without any request")
    assert served.probe("/readyz") == 503
    idem("init", "--upgrade", postgres().uri("outdated", "owner"))
    wait_until(lambda: served.probe("/readyz") == 200)


@pytest.mark.parametrize("exception, ready", [((), 200), (("--set", "/b store_error=fail"), 503)], ids=["all routes", "one route"])
def test_it_is_ready_without_its_store_only_if_all_routes_pass(probed, key, exception, ready):
    served = probed("--store", f"redis://127.0.0.1:{free_port()}", "--guard", "/a", "--guard", "/b", "--set", "store_error=pass", *exception)
    assert (request(served, "/a", key).status, served.probe("/readyz")) == (200, ready)


def test_health_needs_a_living_gateway(probed):
    served = probed("--set", "http deny=all")
    wait_until(lambda: served.health(None) == "ready\n")
    for pid in (served.process.pid, served.master, *children(served.master)):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    wait_until(lambda: served.health(None) == "")
    assert idem.code == 1 and "no gateway is listening" in idem.said


def test_it_serves_while_it_drains(probed, tally):
    served = probed("--drain-delay", "1h")
    wait_until(lambda: served.probe("/readyz") == 200)
    with Http1(served.port) as kept:
        kept.send("/a", "before")
        assert kept.read().get("Connection") == "keep-alive"
        served.process.terminate()
        wait_until(lambda: "draining" in served.said())
        assert {served.probe("/readyz") for _ in range(8)} == {503} and served.probe("/healthz") == 200
        assert served.health(1) == "not ready: draining\n" and request(served, "/a", "during").status == 200

        def is_closed():
            kept.send("/a", "before")
            return kept.read().get("Connection") == "close"
        wait_until(is_closed, what="the client to be sent elsewhere")
    with Http1(served.port) as client:  # the second signal ends the delay, but no request
        client.send("/held?gate=g", "last")
        wait_until(lambda: tally.count("/held"))
        served.process.terminate()
        wait_until(lambda: "gracefully shutting down" in served.said())
        tally.open("g")
        assert client.read().status == 200
    assert served.process.wait(30) == 0


@pytest.mark.parametrize("delay,number", [("200ms", signal.SIGTERM), ("1h", signal.SIGINT)])
def test_the_delay_ends_by_itself_and_ctrl_c_skips_it(serve, delay, number):
    assert serve("--drain-delay", delay).ready().end(number) == 0


@pytest.mark.parametrize("tls", [False, True])
def test_a_connection_without_a_request_does_not_delay_the_exit(serve, certificate, tls):
    """nginx would wait for 60 s, twice as long as end()."""
    served = serve(*(("--tls-cert", certificate[0], "--tls-key", certificate[1]) if tls else ())).ready()
    with contextlib.ExitStack() as connections:
        for sent in (b"", b"\x16\x03\x01") if tls else (b"", b"POST /a", b"POST /a HTTP/1.1\r\nHost: a\r\n"):
            connections.enter_context(socket.create_connection(("127.0.0.1", served.port))).sendall(sent)
        request(served, "/a")  # it is accepted after them
        assert served.end() == 0


@pytest.mark.release
def test_an_unguarded_stream_does_not_delay_the_exit_but_a_guarded_request_does(serve, tally, key):
    served = serve("--unguarded-shutdown-timeout", "1ms", "--guard", "/held", "--set", "required=off").ready()
    assert [request(served, "/held", each).status for each in ("done", "done", None)] == [200] * 3
    with contextlib.ExitStack() as stack:
        streams = [stack.enter_context(Http1(served.port)) for _ in range(2)]
        for stream, target in zip(streams, ("/events?sse=1", "/held?sse=1")):
            stream.send(target)
            assert stream.read_head()[0] == 200
        idle, client = (stack.enter_context(Http1(served.port)) for _ in range(2))
        client.send("/held/up?gate=g", key)
        wait_until(lambda: tally.count("/held/up"))
        served.process.terminate()
        assert idle.stream.read() == b"", "the timeout is over"
        tally.open("g")
        assert client.read().status == 200
        assert served.process.wait(30) == 0
    assert "closes an unguarded request" in served.said()


def test_a_slow_upload_is_not_cut_off_with_them(serve, tally, key):
    served = serve().ready()
    with Http1(served.port) as idle, Http1(served.port) as client:
        client.send("/a", key, body=b"{", length=2, headers=[("Expect", "100-continue")])
        assert client.read_head()[0] == 100
        served.process.terminate()
        assert idle.stream.read() == b""
        client.send_raw(b"}")
        assert client.read().status == 200
    assert served.process.wait(30) == 0


def test_a_reload_during_the_exit_is_ignored(serve, tally, key):
    """Its "nginx -t" would listen on the port that the next gateway wants."""
    served = serve().ready()
    with Http1(served.port) as client:
        client.send("/held?gate=g", key)
        wait_until(tally.count)
        served.process.terminate()
        wait_until(lambda: "gracefully shutting down" in served.said())
        served.process.send_signal(signal.SIGHUP)
        wait_until(lambda: "does not reload" in served.said())
        tally.open("g")
        assert client.read().status == 200


def program(path, text):
    path.write_text(f"#!{sys.executable}\nimport os, sys\n{text}\n")
    path.chmod(0o755)
    return str(path)


def is_settled(pid, number):
    """Whether the process has died of the signal, or keeps it for later."""
    with contextlib.suppress(OSError), open(f"/proc/{pid}/status", encoding="ascii") as status:
        return int(re.search(r"ShdPnd:\s*(\w+)", status.read())[1], 16) >> (number - 1) & 1
    return True


@pytest.fixture
def slow(tmp_path):
    """An nginx that starts when the pipe "gate" is closed."""
    os.mkfifo(tmp_path / "gate")
    return program(tmp_path / "slow", f"if sys.argv[-1] == 'daemon off;': open('{tmp_path}/gate').read()\nos.execv('{NGINX}', sys.argv)")


@pytest.mark.parametrize("signals", ["--default-signal", "--ignore-signal=INT,QUIT", "--ignore-signal=CHLD"])
def test_a_stop_reaches_an_nginx_that_is_starting(serve, tmp_path, slow, signals):
    served = serve("--nginx", slow, run=["env", signals])
    wait_until(lambda: "listening on" in served.said())
    with open(tmp_path / "gate", "w", encoding="ascii"):
        starting, = children(served.process.pid)
        served.process.terminate()
        wait_until(lambda: is_settled(starting, signal.SIGQUIT))
    assert served.process.wait(30) == 0


def test_a_second_stop_ends_an_nginx_whose_start_hangs(serve, tmp_path, slow):
    served = serve("--nginx", slow)
    with open(tmp_path / "gate", "w", encoding="ascii"):
        starting, = children(served.process.pid)
        served.process.terminate()
        wait_until(lambda: is_settled(starting, signal.SIGQUIT))
        served.process.terminate()
        assert served.process.wait(30) == 0


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGUSR1])
def test_a_signal_does_not_kill_an_nginx_that_is_starting(serve, tmp_path, slow, key, number):
    served = serve("--nginx", slow)
    with open(tmp_path / "gate", "w", encoding="ascii"):
        starting, = children(served.process.pid)
        served.process.send_signal(number)
        wait_until(lambda: is_settled(starting, number))
    wait_until(lambda: f"signal {number:d} " in served.said() or served.process.poll() is not None)
    assert request(served, "/a", key).status == 200


def test_a_reload_while_the_settings_are_read_does_not_kill_it(serve, tmp_path, key):
    os.mkfifo(tmp_path / "idem.conf")
    served = serve("--config", str(tmp_path / "idem.conf"))
    with open(tmp_path / "idem.conf", "w", encoding="ascii"):
        (tmp_path / "idem.conf").unlink()
        (tmp_path / "idem.conf").touch()
        served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "reconfiguring" in served.said() or served.process.poll() is not None)
    assert request(served, "/a", key).status == 200


@pytest.mark.root
@pytest.mark.release
def test_process_1_can_be_stopped_while_it_reads_its_settings(serve, tmp_path):
    os.mkfifo(tmp_path / "idem.conf")
    served = serve("--config", str(tmp_path / "idem.conf"), run=["unshare", "--pid", "--kill-child"])
    with open(tmp_path / "idem.conf", "w", encoding="ascii"):
        os.kill(*children(served.process.pid), signal.SIGTERM)
        try:
            assert served.process.wait(15) == 128 + signal.SIGTERM
        finally:
            served.process.kill()


def workers(*run, words=()):
    text = subprocess.check_output([*run, IDEM, "serve", "-u", "http://a", "--store", "memory:", "--print-config", *words], text=True)
    count = re.search(r"^worker_processes (\w+);", text, re.M)[1]
    return os.cpu_count() if count == "auto" else int(count)


def test_the_workers_follow_the_affinity():
    assert workers("taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))) == 1


@pytest.mark.parametrize("given, is_ignored", [("3", False), ("auto", True)])
def test_a_number_of_workers_replaces_the_files_maximum_without_a_warning(tmp_path, given, is_ignored):
    (tmp_path / "idem.conf").write_text("workers auto max=1\n")
    words = ["-u", "http://a", "--store", "memory:", "--print-config", "--config", tmp_path / "idem.conf", f"--workers={given}"]
    done = subprocess.run([IDEM, "serve", *words], capture_output=True, text=True, check=True)
    assert ("workers from" in done.stdout + done.stderr) == is_ignored and (is_ignored or "worker_processes 3;" in done.stdout)


@pytest.mark.parametrize("lines", ["workers auto max=1\nworkers 3\n", "workers 3\nworkers auto max=1\n"], ids=["below", "above"])
def test_a_script_may_add_its_own_workers_to_the_file_of_setup(tmp_path, lines):
    (tmp_path / "idem.conf").write_text(lines)
    assert workers(words=["--config", tmp_path / "idem.conf"]) == 3


def test_a_maximum_only_lowers_the_number_of_workers(tmp_path):
    (tmp_path / "idem.conf").write_text("workers auto  max=1\n")
    assert workers(words=["--config", tmp_path / "idem.conf"]) == 1
    assert workers(words=["--workers=auto max=1024"]) == workers()
    assert workers(words=["--workers=auto max=1", "--set=main worker_processes=3"]) == 3


@pytest.mark.parametrize("value", ["auto max=0", "auto max=", "auto max=4x", "auto max=1025", "auto 4", "automax=4", "2 max=4", "max=4"])
def test_a_wrong_maximum_of_workers_is_refused(value):
    done = subprocess.run([IDEM, "serve", "-u", "http://a", "--print-config", f"--workers={value}"], capture_output=True, text=True, check=False)
    assert done.returncode == 2 and '"auto max="' in done.stderr


@pytest.mark.root
@pytest.mark.parametrize("group,files,most", [
    ("0::/", {"cpu.max": "50000 100000"}, 1),
    ("0::/", {"cpu.max": "150000 100000"}, 2),
    ("0::/", {"cpu.max": "max 100000"}, 9999),
    ("0::/pod/box", {"pod/cpu.max": "100000 100000", "pod/box/cpu.max": "max 100000"}, 1),
    ("5:cpuset:/\n4:cpu,cpuacct:/docker/box", {"cpu/cpu.cfs_quota_us": "100000", "cpu/cpu.cfs_period_us": "100000"}, 1),
    ("4:cpu:/", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, 9999),
])
@pytest.mark.release
def test_the_workers_follow_the_quota(tmp_path, group, files, most):
    (tmp_path / "group").write_text(group + "\n")
    for name, text in files.items():
        (tmp_path / "fs" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "fs" / name).write_text(text + "\n")
    script = 'mount --bind "$0/fs" /sys/fs/cgroup; mount --bind "$0/group" /proc/$$/cgroup; exec "$@"'
    assert workers("unshare", "--mount", "sh", "-ec", script, str(tmp_path)) == min(most, len(os.sched_getaffinity(0)))


@pytest.mark.root
@pytest.mark.release
def test_it_runs_with_a_read_only_tmp(serve, key):
    script = 'mount --bind /tmp /tmp; mount -o remount,bind,ro /tmp; mount -t tmpfs shm /dev/shm; exec "$@"'
    served = serve("--store", "memory:", "--set", "http access_log=off", env={"TMPDIR": ""}, run=["unshare", "--mount", "sh", "-ec", script, "sh"]).ready()
    assert request(served, "/a", key, body=b"x" * 100000).status == 200 and "kept in /dev/shm instead" in served.said()


@pytest.mark.root
@pytest.mark.release
def test_the_version_of_nginx_is_known_with_a_read_only_tmp(tmp_path):
    nginx = program(tmp_path / "new", "sys.stderr.write('nginx version: nginx/1.26.3 --with-http_v2_module')")
    script = 'mount --bind /tmp /tmp; mount -o remount,bind,ro /tmp; exec "$@"'
    assert b"http2 on;" in subprocess.check_output(["unshare", "--mount", "sh", "-ec", script, "sh", IDEM, "serve", "-u", "grpc://a",
                                                    "--store", "memory:", "--nginx", nginx, "--print-config"])


def test_a_temporary_directory_that_cannot_be_used_is_named():
    idem("serve", "-u", "http://127.0.0.1:9", "--module", MODULE, "--store", "memory:", env={"TMPDIR": "/nowhere"}, code=1)
    assert "cannot create a directory in /nowhere: No such file or directory; set TMPDIR" in idem.said


@pytest.mark.release
def test_a_gateway_survives_many_reloads(serve, key):
    """With this variable, glibc overwrites freed memory, so that its use crashes."""
    served = serve(env={"MALLOC_PERTURB_": "170"}).ready()
    for _ in range(4):
        old = set(children(served.master))
        served.process.send_signal(signal.SIGHUP)
        wait_until(lambda: old.isdisjoint(children(served.master)) or served.process.poll() is not None)
        assert request(served, "/a", key).status == 200
    assert served.end() == 0 and "[alert]" not in served.said()
