"""idem serve: the ready gateway, from its words to its end."""
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import threading
import time

import pytest

from harness.client import Http1, request
from harness.gateway import MODULE, ROOT, alive, children, temp_paths
from harness.idem import IDEM, idem
from harness.ports import free_ports
from harness.served import Served
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only


def left_in(directory):
    return [name for name in os.listdir(directory) if name.startswith("idem-serve.")]


def test_a_request_is_executed_once_and_logged(serve, tally, key, tmp_path):
    served = serve().ready()
    first, again = request(served, "/charges", key), request(served, "/charges", key)
    assert (first.status, first.body) == (again.status, again.body) and again.replayed and tally.count("/charges") == 1
    # two workers write in whatever order
    executed, replayed = sorted(served.logged(2), key=lambda line: line.split()[8])
    assert re.fullmatch(r'\S+ 127.0.0.1 "POST /charges HTTP/1.1" 200 \d+ [\d.]+s executed id=\w{64} "\S+ POST /charges"', executed)
    assert " replayed " in replayed
    assert served.end() == 0 and not alive(served.master) and left_in(tmp_path) == []
    assert f"idem: listening on 127.0.0.1:{served.port}, forwarding to http://127.0.0.1:{tally.port}, keys in lmdb:" in served.said()
    assert idem("get", "--store", f"lmdb:{tmp_path}/keys", key).splitlines()[2] == "state    done"


def test_requests_and_what_nginx_says_share_a_file(serve, key):
    served = serve(together=True).ready()
    request(served, "/charges", key)
    assert served.end() == 0
    with open(served.out, encoding="utf-8") as text:
        lines = text.read().splitlines()
    assert [line.split()[8] for line in lines if "POST /charges" in line] == ["executed"]
    assert "press Ctrl-C to stop" in "".join(lines) and lines[-1].endswith(" exit")


def test_logs_are_lines_of_json(serve, key):
    served = serve("--log-format", "json").ready()
    request(served, '/a?say="hello"', key)
    line = json.loads(served.logged(1)[0])
    assert (line["method"], line["uri"], line["status"], line["idempotency"]) == (
        "POST", '/a?say="hello"', 200, "executed")


def test_what_is_not_guarded_is_passed_on(serve, tally, key):
    served = serve("--guard", "/charges").ready()
    for path in ("/charges/1", "/other"):
        request(served, path, key)
        request(served, path, key)
    assert (tally.count("/charges/1"), tally.count("/other")) == (1, 2)


def test_directives_are_set_with_and_without_their_prefix(serve, tally, key):
    served = serve("--set", "required=off", "--set", "idempotency_methods=POST", "--set", "ttl=2s", "--set",
                   'label="$request_method $uri"').ready()
    assert request(served, "/a").status == 200
    request(served, "/a", key)
    wait_until(lambda: not request(served, "/a", key).replayed, what="the ttl to end")
    assert tally.count("/a") == 3


def directives():
    with open(os.path.join(ROOT, "src", "http", "settings.def"), encoding="ascii") as source:
        plain = [f"idempotency_{name}" for name in re.findall(r"^SETTING\((\w+)", source.read(), re.M)]
    with open(os.path.join(ROOT, "nginx", "setup", "directives.c"), encoding="ascii") as source:
        return plain + re.findall(r'^    \{ ngx_string\("(idempotency\w*)"\)', source.read(), re.M)


@pytest.mark.parametrize("name", directives())
def test_there_is_a_way_to_say_each_directive(tmp_path, name):
    bare = name.removeprefix("idempotency_")
    words, line = {
        "idempotency": (("--observe", "on"), "idempotency keys observe;"),
        "idempotency_store": (("--store", f"lmdb:{tmp_path}/other"), f'idempotency_store keys "lmdb:{tmp_path}/other";'),
        "idempotency_status": (("--status", "127.0.0.1:81"), "idempotency_status;"),
        "idempotency_admin": (("--admin", "127.0.0.1:81", "--admin-token-file", "/token"), 'idempotency_admin keys "token_file=/token";'),
        "idempotency_log_secret": (("--log-secret-file", "/secret"), 'idempotency_log_secret "/secret";'),
        "idempotency_policy": (("--policy", "/told", "--guard", "/a"), 'idempotency_policy "/a";'),
    }.get(name, (("--set", f"{bare}=one two"), f"{name} one two;"))
    text = idem("serve", "-u", "http://a", "--store", f"lmdb:{tmp_path}/keys", *words, "--print-config")
    own = [f"{name} add;"] * (bare == "request_ids")  # The gateway's own default stands in an outer block.
    assert re.findall(rf"^ +({name} .*|{name};)$", text, re.M) == [*own, line]


def test_clients_can_read_the_policy(serve, tally, key):
    served = serve("--policy", "/told", "--guard", "/charges", "--set", "ttl=7d").ready()
    told = json.loads(request(served, "/told", method="GET", body=None, headers=[("Accept", "application/json")]).body)
    assert told["guarded"] and told["expires_after_seconds"] == 7 * 86400
    assert request(served, "/charges").get("Link") == '</told>; rel="describedby"'
    assert tally.count() == 0


def test_what_would_be_answered_can_be_tried_out(serve, tally, key, tmp_path):
    served = serve("--observe", "on").ready()
    assert not request(served, "/a", key).replayed
    wait_until(lambda: "state    done" in idem("get", "--store", f"lmdb:{tmp_path}/keys", key), what="its record")
    assert not request(served, "/a", key).replayed
    assert tally.count("/a") == 2 and " replayed " in "".join(served.logged(2))


@pytest.mark.parametrize("words", [(), ("--scope", "$http_authorization required"),
                                   ("--set", "scope=$http_authorization required")])
def test_who_does_not_say_who_calls_is_refused(serve, tally, key, words):
    served = serve(*words, scope=None).ready()
    assert json.loads(request(served, "/a", key).body)["code"] == "scope-missing" and tally.count() == 0
    assert request(served, "/a", key, headers=[("Authorization", "me")]).status == 200
    assert served.end() == 0 and ("requests without Authorization are refused" in served.said()) == (not words)


def test_the_upstream_is_asked_what_became_of_a_key(serve, tally, key):
    words = ("--set", "in_doubt=ask=/asked?len=33", "--set", "fingerprint=$uri")
    gateway = serve(*words, upstream=f"http://127.0.0.1:{tally.port}/v1").ready()
    assert request(gateway, "/a?rst=1", key).status == 502
    response = request(gateway, "/a", key)
    assert response.replayed and len(response.body) == 33
    assert tally.count("/v1/a") == 1 and tally.count("/v1/asked") == 1


def test_a_path_of_the_upstream_comes_before_all(serve, tally, key):
    served = serve(upstream=f"http://127.0.0.1:{tally.port}/v1/").ready()
    request(served, "/charges?x=%2F", key)
    assert tally.count("/v1/charges") == 1


def test_several_upstreams_share_the_requests(serve, tally):
    other = f"http://localhost:{tally.port}"
    served = serve("--upstream", other).ready()
    assert {request(served, f"/{number}", f"key-{number}").status for number in range(4)} == {200}
    assert tally.count() == 4


def test_an_end_waits_for_the_requests_that_are_under_way(serve, tally, key):
    served = serve().ready()
    answers = []
    client = threading.Thread(target=lambda: answers.append(request(served, "/a?gate=hold", key)))
    client.start()
    wait_until(lambda: tally.count("/a") == 1)
    served.process.send_signal(signal.SIGTERM)
    wait_until(lambda: "gracefully shutting down" in served.said())
    assert served.process.poll() is None
    tally.open("hold")
    client.join()
    assert served.end() == 0 and answers[0].status == 200


def test_the_second_signal_ends_at_once(serve, tally, key):
    served = serve().ready()
    with Http1(served.port) as client:
        client.send("/a?gate=hold", key)
        wait_until(lambda: tally.count("/a") == 1)
        served.process.send_signal(signal.SIGINT)
        wait_until(lambda: "gracefully shutting down" in served.said())
        assert served.end(signal.SIGINT) == 0
        with pytest.raises(ConnectionError):
            client.read()
    tally.open("hold")


def test_an_end_waits_no_longer_than_it_is_told(serve, tally, key):
    served = serve("--shutdown-timeout", "1s").ready()
    with Http1(served.port) as client:
        client.send("/a?gate=hold", key)
        wait_until(lambda: tally.count("/a") == 1)
        assert served.end() == 0
        with pytest.raises(ConnectionError):
            client.read()
    tally.open("hold")


def test_nginx_does_not_outlive_it(serve):
    served = serve().ready()
    served.process.kill()
    served.process.wait()
    wait_until(lambda: not alive(served.master), what="nginx to end")


@pytest.mark.root
@pytest.mark.release
def test_nginx_does_not_outlive_it_after_trying_the_store_as_the_workers_user(serve, open_place):
    served = serve("--store", f"lmdb:{open_place}/keys?size=8m", directory=open_place, user="nobody").ready()
    served.process.kill()
    served.process.wait()
    try:
        wait_until(lambda: not alive(served.master), what="nginx to end")
    finally:
        if alive(served.master):
            os.kill(served.master, signal.SIGTERM)


def test_it_does_not_outlive_nginx(serve):
    served = serve().ready()
    os.kill(served.master, signal.SIGTERM)
    assert served.process.wait(30) == 0
    served = serve().ready()
    workers = children(served.master)
    os.kill(served.master, signal.SIGKILL)
    assert served.process.wait(30) == 1 and "nginx exited unexpectedly" in served.said()
    wait_until(lambda: not any(alive(worker) for worker in workers), what="its workers to end")


def test_a_reload_reads_the_file_again(serve, tally, tmp_path):
    conf = tmp_path / "idem.conf"
    conf.write_text(f"# the gateway\n\nupstream http://127.0.0.1:{tally.port}\nguard /charges\n")
    served = serve("--config", str(conf), upstream=None).ready()
    assert request(served, "/refunds", "k").status == 200 and request(served, "/refunds", "k").status == 200
    assert tally.count("/refunds") == 2
    conf.write_text(conf.read_text() + "guard /refunds\n  set   ttl=7d  \n")
    served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: served.said().count("gracefully shutting down") >= 2)
    assert not request(served, "/refunds", "k").replayed and request(served, "/refunds", "k").replayed
    assert tally.count("/refunds") == 3


@pytest.mark.parametrize("line,said", [
    ("guards /x", 'unknown option "guards"'),
    ("guard", '"guard" has no value'),
    ("set ttl=soon", '"idempotency_ttl" directive'),
    ("workers many", '"many" is not a number'),
])
def test_a_file_that_is_not_right_changes_nothing(serve, tally, tmp_path, line, said):
    conf = tmp_path / "idem.conf"
    conf.write_text(f"upstream http://127.0.0.1:{tally.port}\n")
    served = serve("--config", str(conf), upstream=None).ready()
    conf.write_text(conf.read_text() + line + "\n")
    served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "the old configuration stays in use" in served.said())
    assert said in served.said()
    assert request(served, "/a", "k").status == 200 and served.end() == 0


def test_the_command_line_has_the_last_word(serve, tally, tmp_path):
    conf = tmp_path / "idem.conf"
    conf.write_text("upstream http://127.0.0.1:1\nlisten 127.0.0.1:1\nlog-format json\n")
    served = serve("--config", str(conf)).ready()
    assert request(served, "/a", "k").status == 200 and tally.count("/a") == 1
    assert json.loads(served.logged(1)[0])["status"] == 200


def test_a_port_that_is_taken_ends_it_with_what_nginx_says(serve, tmp_path):
    first = serve().ready()
    second = serve("--listen", f"127.0.0.1:{first.port}")
    assert second.process.wait(30) in (1, 2)
    assert f"127.0.0.1:{first.port}" in second.said() and "Address already in use" in second.said()


# Whose its files are


def user_of(*words):
    return re.findall(r"^user (.*);$", idem("serve", "-u", "http://a", *words, "--print-config"), re.M)


@pytest.mark.root
@pytest.mark.release
def test_the_workers_are_who_has_the_keys(tmp_path):
    keys = tmp_path / "keys"
    assert user_of("--store", f"lmdb:{keys}?size=8m") == user_of("--store", "memory:") == ['"www-data"']
    keys.mkdir()
    for owner, user in (("root", '"www-data"'), ("www-data", '"www-data"'), ("nobody", '"nobody" "nogroup"')):
        shutil.chown(keys, owner)
        assert user_of("--store", f"lmdb:{keys}?size=8m") == [user]
    assert user_of("--store", f"lmdb:{keys}", "--user", "root") == ['"root"']


@pytest.mark.root
@pytest.mark.release
def test_an_nginx_that_has_a_user_of_its_own_keeps_it(tmp_path):
    nginx = tmp_path / "nginx"
    nginx.write_text("#!/bin/sh\necho 'configure arguments: --user=nginx --group=nginx' >&2\n")
    nginx.chmod(0o755)
    assert user_of("--store", "memory:", "--nginx", str(nginx)) == []


@pytest.mark.root
@pytest.mark.parametrize("users", [("www-data", None), (None, "www-data")])
@pytest.mark.release
def test_it_shares_a_store_with_the_nginx_of_the_system(serve, tally, key, open_place, users):
    """Whoever comes first."""
    for number, user in enumerate(users):
        served = serve(directory=open_place, user=user).ready()
        assert request(served, "/a", key).replayed == (number == 1)
    assert tally.count("/a") == 1


@pytest.mark.root
@pytest.mark.release
def test_a_store_of_somebody_else_is_left_to_them(serve, open_place):
    os.mkdir(f"{open_place}/keys")
    shutil.chown(f"{open_place}/keys", "nobody")
    served = serve(directory=open_place, user="www-data")
    assert served.process.wait(30) == 2 and "belongs to nobody" in served.said() and '"user nobody"' in served.said()
    assert "chown" not in served.said()


@pytest.mark.root
@pytest.mark.release
def test_standard_output_may_belong_to_somebody_else(tally, key, open_place):
    """As after su(1): nginx may write to it, and may not open it."""
    port, = free_ports(1)
    for name in ("module.so", "idem"):
        shutil.copy(MODULE if name == "module.so" else IDEM, f"{open_place}/{name}")
    words = [f"{open_place}/idem", "serve", "--module", f"{open_place}/module.so", "--upstream", f"http://127.0.0.1:{tally.port}",
             "--listen", f"127.0.0.1:{port}", "--scope", "shared"]
    home = {"HOME": f"{open_place}/home", "PATH": os.environ["PATH"]}
    os.mkdir(home["HOME"])
    shutil.chown(home["HOME"], "www-data")
    as_somebody = {"user": "www-data", "group": "www-data", "extra_groups": [], "env": home, "cwd": "/",
                   "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    check = subprocess.run([*words, "--check"], check=False, timeout=30, **as_somebody)
    assert check.returncode == 0 and os.listdir(home["HOME"]) == [], check.stderr
    with subprocess.Popen(words, **as_somebody) as process:
        wait_until(lambda: process.poll() is not None or curl(f"http://127.0.0.1:{port}/a", key).returncode == 0, what="nginx")
        process.terminate()
        out, err = process.communicate(timeout=30)
    assert process.returncode == 0 and " executed " in out and out.count("\n") == 1, err
    assert os.path.isfile(f"{home['HOME']}/.local/state/idem/data.mdb")


def test_a_store_in_memory_serves_too(serve, tally, key):
    served = serve("--store", "memory:?size=8m").ready()
    assert not request(served, "/a", key).replayed and request(served, "/a", key).replayed and tally.count("/a") == 1


def test_the_status_has_an_address_of_its_own(serve, key):
    port, = free_ports(1)
    served = serve("--status", f"127.0.0.1:{port}").ready()
    request(served, "/a", key)
    run = subprocess.run(["curl", "-s", f"http://127.0.0.1:{port}/json"], capture_output=True, text=True, check=True)
    assert json.loads(run.stdout)["stores"][0]["up"]
    assert len(served.logged(1)) == 1


# TLS


def test_files_are_looked_for_where_one_is(tmp_path, certificate):
    """nginx looks for them beside its configuration, which is somewhere else, and is removed at the end."""
    assert [os.path.basename(name) for name in certificate] == ["cert.pem", "key.pem"]
    os.symlink(MODULE, tmp_path / "module.so")
    (tmp_path / "idem.conf").write_text("tls-cert cert.pem\ntls-key key.pem\n", encoding="ascii")
    words = ("-u", "https://localhost", "--upstream-ca", "cert.pem", "--module", "module.so", "--store", "lmdb:keys?size=8m",
             "--config", "idem.conf", *(("--user", "root") if os.geteuid() == 0 else ()))
    text = idem("serve", *words, "--print-config", cwd=tmp_path)
    for line in (f'load_module "{tmp_path}/module.so";', f'idempotency_store keys "lmdb:{tmp_path}/keys?size=8m";',
                 f'ssl_certificate "{tmp_path}/cert.pem";', f'ssl_certificate_key "{tmp_path}/key.pem";',
                 f'proxy_ssl_trusted_certificate "{tmp_path}/cert.pem";'):
        assert line in text
    run = subprocess.run([IDEM, "serve", *words, "--check"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stderr


def curl(url, key, *words):
    return subprocess.run(["curl", "-s", "-o", "-", "-w", "%{http_code}", "-X", "POST", "-H", f"Idempotency-Key: {key}",
                           *words, url], capture_output=True, text=True, timeout=30, check=False)


def test_it_listens_with_tls(serve, tally, key, certificate):
    served = serve("--tls-cert", certificate[0], "--tls-key", certificate[1]).ready()
    run = curl(f"https://127.0.0.1:{served.port}/a", key, "--cacert", certificate[0])
    assert run.stdout.endswith("200") and tally.count("/a") == 1


@pytest.mark.parametrize("words,offered", [((), "2"), (("--http2", "on"), "2"), (("--http2", "off"), "1.1")])
def test_clients_with_tls_get_http2_unless_it_is_off(serve, tally, key, certificate, words, offered):
    served = serve("--tls-cert", certificate[0], "--tls-key", certificate[1], *words).ready()
    for n in range(2):
        run = curl(f"https://127.0.0.1:{served.port}/a", key, "--cacert", certificate[0], "-w", " %{http_version}", "-i")
        assert run.stdout.endswith(" " + offered), run.stdout + run.stderr
        assert ("replayed: true" in run.stdout.lower()) == (n == 1)
    run = curl(f"https://127.0.0.1:{served.port}/a", key, "--cacert", certificate[0], "--http1.1", "-w", " %{http_version}")
    assert run.stdout.endswith(" 1.1") and tally.count("/a") == 1
    assert "[warn]" not in served.said()


@pytest.mark.parametrize("told,directive,parameter", [
    ("nginx/1.22.1 --with-http_v2_module", False, True),
    ("nginx/1.25.0 --with-http_v2_module", False, True),
    ("nginx/1.25.1 --with-http_v2_module", True, False),
    ("nginx/1.29.3 --with-http_v2_module", True, False),
    ("openresty/1.27.1.2 --with-http_v2_module", True, False),
    ("nginx/1.27.0", False, False),
])
def test_each_nginx_is_told_of_http2_as_it_understands_it(tmp_path, told, directive, parameter):
    nginx = tmp_path / "nginx"
    version, *arguments = told.split()
    nginx.write_text(f"#!/bin/sh\necho 'nginx version: {version}\nconfigure arguments: {' '.join(arguments)}' >&2\n")
    nginx.chmod(0o755)
    words = ("serve", "-u", "http://a", "--nginx", str(nginx), "--store", f"lmdb:{tmp_path}/keys", "--print-config")
    tls = ("--tls-cert", "cert.pem", "--tls-key", "key.pem")
    text = idem(*words, *tls)
    assert ("        http2 on;\n" in text) == directive and ('listen "8080" ssl http2;' in text) == parameter
    assert "http2" not in idem(*words, *tls, "--http2", "off") and "http2" not in idem(*words)
    if not arguments:
        idem(*words, *tls, "--http2", "on", code=2)
        assert "was built without HTTP/2" in idem.said


@pytest.mark.parametrize("trusted", [False, True])
def test_the_certificate_of_an_upstream_is_checked(serve, tally, key, certificate, tmp_path, trusted):
    (tmp_path / "api").mkdir()
    api = Served(tmp_path / "api", "--tls-cert", certificate[0], "--tls-key", certificate[1], "--set", "required=off",
                 upstream=f"http://127.0.0.1:{tally.port}").ready()
    words = ["--upstream-ca", certificate[0]] if trusted else []
    served = serve(*words, upstream=f"https://localhost:{api.port}").ready()
    answer = request(served, "/a", key)
    assert api.end() == 0
    assert (answer.status, tally.count("/a")) == ((200, 1) if trusted else (502, 0))


@pytest.fixture
def tls_api(nginx, certificate):
    """Answers with the Host and the server name that it was sent."""
    port, = free_ports(1)
    nginx(f"""listen 127.0.0.1:{port} ssl; ssl_certificate {certificate[0]}; ssl_certificate_key {certificate[1]};
              return 200 "$http_host $ssl_server_name";""")
    return port


@pytest.mark.parametrize("option,host", [("--upstream-host", b"localhost"), ("--upstream-name", b"tenant")])
def test_an_upstream_by_address_needs_a_name(serve, certificate, tls_api, option, host):
    for address in ("127.0.0.1", "[::1]"):
        idem("serve", "-u", f"https://{address}:{tls_api}", "--module", MODULE, "--store", "memory:", "--check", code=2)
        assert '"upstream-name NAME"' in idem.said
    served = serve("--upstream-ca", certificate[0], option, "localhost", upstream=f"https://127.0.0.1:{tls_api}").ready()
    with Http1(served.port) as client:
        client.send_raw(b"GET / HTTP/1.1\r\nHost: tenant\r\n\r\n")
        assert client.read().body == host + b" localhost"


def test_each_upstream_is_checked_by_its_own_name(serve, certificate, tls_api):
    """The first name needs no DNS to lead to 127.0.0.2, where nothing listens."""
    served = serve("--upstream-ca", certificate[0], "-u", f"https://localhost:{tls_api}",
                   upstream=f"https://0x7f000002:{tls_api}").ready()
    assert [request(served, "/a", str(n)).body.split()[-1] for n in range(4)] == [b"localhost"] * 4


def test_websockets_are_passed_on_and_no_other_upgrade(serve):
    with socket.create_server(("127.0.0.1", 0)) as api:
        served = serve(upstream=f"http://127.0.0.1:{api.getsockname()[1]}").ready()
        for protocol in ("h2c", "WebSocket"):
            with Http1(served.port) as client:
                client.send("/", method="GET", body=None, headers=[("Connection", "Upgrade"), ("Upgrade", protocol)])
                with api.accept()[0] as peer:
                    assert peer.recv(9999).lower().count(b"upgrade") == (0 if protocol == "h2c" else 2)
                    if protocol != "h2c":
                        peer.sendall(b"HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\r\n")
                        client.read_head()
                        client.send_raw(b"frame")
                        assert peer.recv(9) == b"frame"


def test_no_trial_of_the_configuration_opens_the_port(serve, open_place, tmp_path):
    """nginx -t listens, and resets those who connect before it ends."""
    nginx = tmp_path / "nginx"
    nginx.write_text(f'#!/bin/sh\ncase "$*" in *" -t"*) cp "$4" {tmp_path}/tried;; esac\nexec nginx "$@"\n')
    nginx.chmod(0o755)
    with serve("--nginx", str(nginx), directory=open_place) as served:
        assert f':{served.port}"' not in (tmp_path / "tried").read_text()


def test_a_customers_key_is_found_without_the_scope(serve, tmp_path):
    served, store = serve().ready(), ("--store", f"lmdb:{tmp_path}/keys")
    for key in ('"X-77"', "X-777"):
        request(served, "/" + "long" * 100, key, headers=[("Authorization", "old")])
    told = idem("get", *store, "X-77")
    assert f'id={told.split()[1]} "X-77 POST' in "".join(served.logged(2))
    for text in told, idem("list", *store):
        assert re.search(r" \d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", text)
    request(served, "/a", "X-77", headers=[("Authorization", "new")])
    for words in (["X-77"], ["X-7"], ["X-777", "--scope", "new"]):
        idem("get", *store, *words, code=1)
        assert "idem list --label" in idem.said


# Its words


@pytest.mark.parametrize("limit", ["256:256", "256:"])
def test_nginx_gets_no_more_connections_than_it_may_open_files(limit):
    run = subprocess.run(["prlimit", f"--nofile={limit}", IDEM, "serve", "-u", "http://127.0.0.1:9000", "--module", MODULE,
                          "--store", "memory:", "--check"], capture_output=True, text=True, check=False)
    assert run.returncode == 0 and "exceed open file resource limit" not in run.stderr, run.stderr


def test_the_configuration_is_printed_and_stands_alone(tmp_path):
    text = idem("serve", "--upstream", "http://127.0.0.1:9000", "--module", MODULE, "--store", f"lmdb:{tmp_path}/keys",
                "--print-config", "--listen", "8080", "--listen", "[::1]:8081", "--user", "root")
    (tmp_path / "nginx.conf").write_text(text.replace("\nhttp {", "\nhttp {" + temp_paths(tmp_path)))
    run = subprocess.run(["nginx", "-t", "-e", "stderr", "-c", str(tmp_path / "nginx.conf"), "-g",
                          f"pid {tmp_path}/pid;"], capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stderr
    for line in ('listen "8080";', 'listen "[::1]:8081";', "idempotency keys;", "server 127.0.0.1:9000;"):
        assert line in text


def test_a_check_serves_nothing(tmp_path):
    words = ["serve", "--upstream", "http://127.0.0.1:9000", "--module", MODULE, "--store", f"lmdb:{tmp_path}/keys",
             "--check", *(("--user", "root") if os.geteuid() == 0 else ())]
    run = subprocess.run([IDEM, *words], capture_output=True, text=True, check=False, timeout=30)
    assert run.returncode == 0 and "test is successful" in run.stderr and os.listdir(tmp_path) == []
    run = subprocess.run([IDEM, *words, "--set", "ttl=soon"], capture_output=True, text=True, check=False, timeout=30)
    assert run.returncode == 2 and "soon" in run.stderr and "idem serve --print-config" in run.stderr


def test_times_are_those_that_are_asked_for(tmp_path):
    words = ("serve", "-u", "http://a", "--store", f"lmdb:{tmp_path}/keys", "--print-config")
    text = idem(*words)
    assert "worker_shutdown_timeout" not in text and "        keepalive_timeout 1s;\n" in text
    text = idem(*words, "--shutdown-timeout", "5m", "--upstream-idle", "20s")
    assert "\nworker_shutdown_timeout 5m;\n" in text and "        keepalive_timeout 20s;\n" in text


def test_a_module_that_is_not_there_can_be_named(tmp_path):
    for words in ((), ("--check",)):
        idem("serve", "-u", "http://a", "--module", "/nowhere/module.so", "--store", f"lmdb:{tmp_path}/keys", *words, code=2)
        assert '/nowhere/module.so: No such file or directory: write "module FILE"' in idem.said
        assert "dlopen" not in idem.said


@pytest.mark.parametrize("words,said", [
    ((), 'no upstream given: write a line such as "upstream http://'),
    (("-u", "127.0.0.1:9000"), "must begin with http://, https://"),
    (("-u", "http://"), "is not of the form http://HOST[:PORT][/PATH]"),
    (("-u", "http://a b"), "is not of the form"),
    (("-u", "http://a;}"), "is not of the form"),
    (("-u", "http://user@a"), "is not of the form"),
    (("-u", "http://a", "-u", "https://b"), "must have the same scheme and path"),
    (("-u", "http://a/v1", "-u", "http://a/v2"), "must have the same scheme and path"),
    (("-u", "http://a", "--tls-cert", "x"), "TLS needs both"),
    (("-u", "http://a", "--http2", "on"), 'HTTP/2 needs TLS: add the lines "tls-cert"'),
    (("-u", "http://a", "--http2", "maybe"), '"maybe" is neither on nor off'),
    (("-u", "http://a", "--log-format", "xml"), '"xml" is neither text nor json'),
    (("-u", "http://a", "--workers", "0"), '"0" is not a number from 1 to 1024'),
    (("-u", "http://a", "--status", "8081"), "use 127.0.0.1:8081 to allow only this machine"),
    (("-u", "http://a", "--guard", "x"), 'guard: "x" does not begin with /'),
    (("-u", "http://a", "--policy", "x"), 'policy: "x" does not begin with /'),
    (("-u", "http://a", "--observe", "yes"), 'observe: "yes" is neither on nor off'),
    (("-u", "http://a", "--set", "ttl"), "is not of the form NAME=VALUE"),
    (("-u", "http://a", "--set", "ttl="), "is not of the form NAME=VALUE"),
    (("-u", "http://a", "--set", "ttl=1h; user root"), "more than one directive"),
    (("-u", "http://a", "--set", "ttl=1h }"), "more than one directive"),
    (("-u", "http://a", "--set", "label='open"), "more than one directive"),
    (("-u", "http://a", "--scope", "a\nb"), "scope: the value contains a control character"),
    (("-u", "http://a", "--config", "/nowhere/idem.conf"), "/nowhere/idem.conf: No such file"),
    (("-u", "http://a", "--shutdown-timeout", "soon"), 'shutdown-timeout: "soon" is not a time, such as 30s or 5m'),
    (("-u", "http://a", "--upstream-idle", "-1"), 'upstream-idle: "-1" is not a time, such as 30s or 5m'),
    (("http://127.0.0.1:9000",), "if that is the API, pass --upstream http://127.0.0.1:9000"),
    (("127.0.0.1:9000",), "if that is the API, pass --upstream http://127.0.0.1:9000"),
])
def test_words_that_make_no_sense_are_told(tmp_path, words, said):
    idem("serve", *words, "--print-config", code=2, env={"HOME": str(tmp_path)})
    assert said in idem.said


def test_without_nginx_it_says_where_to_look(tmp_path):
    idem("serve", "-u", "http://127.0.0.1:9", "--nginx", "/nowhere/nginx", "--store", f"lmdb:{tmp_path}/keys", code=2)
    assert '/nowhere/nginx: No such file or directory: install nginx, or write "nginx PROGRAM"' in idem.said
    assert "rejected the configuration" not in idem.said


def test_quotes_and_backslashes_stay_what_they_are(tmp_path):
    for more, word in (("", ""), (" required", " required"), ("  required ", " required")):
        text = idem("serve", "-u", "http://a", "--scope", rf'$http_x"\y{more}', "--store", f"lmdb:{tmp_path}/keys",
                    "--print-config")
        assert rf'idempotency_scope "$http_x\"\\y"{word};' in text


def test_rules_for_outcomes_add_up_across_routes_and_sources(serve, tally, tmp_path):
    tally.bodies.update(file=b'{"file": 1}', route=b'{"route": 1}', line=b'{"line": 1}')
    (tmp_path / "idem.conf").write_text("set outcome=not-executed body=/file\nset outcome=$upstream_http_x_outcome\n")
    served = serve("--config", f"{tmp_path}/idem.conf", "--set", "outcome=not-executed body=/line", "--set", "/a outcome=not-executed body=/route").ready()
    for script in ("is=file", "is=route", "is=line", "h=X-Outcome:not-executed") * 2:
        request(served, f"/a?{script}", script)
    assert tally.count("/a") == 8


def test_options_and_directives_take_the_same_times(serve, key):
    served = serve("--upstream-timeout", "30s 1m", "--upstream-idle", "1m30s", "--shutdown-timeout", "1M", "--set", "ttl=10y",
                   "--set", "response_header=X-Expires $idempotency_expires")
    served.ready()
    answer = request(served, "/a", key, headers=[("Authorization", "a")])
    assert int(re.search(r"\d{4}", answer.get("X-Expires"))[0]) - time.gmtime().tm_year in (9, 10)
