"""idem serve: what its options and its file say is what nginx is told."""
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading

import pytest

from harness.client import request
from harness.gateway import MODULE, ROOT
from harness.idem import IDEM, idem
from harness.load import code
from harness.served import Served

pytestmark = pytest.mark.disk_only

API = "upstream http://127.0.0.1:9000\n"


@pytest.fixture
def told(tmp_path):
    """What nginx is told by a file and by options, without the blanks around its lines."""
    def tell(text, *words, exit_code=0, env=()):
        conf = tmp_path / "idem.conf"
        conf.write_bytes(text if isinstance(text, bytes) else text.encode())
        printed = idem("serve", "--config", str(conf), *words, "--print-config", code=exit_code, env={"HOME": str(tmp_path), **dict(env)})
        return [line.strip() for line in printed.splitlines()]
    return tell


def test_a_comment_behind_a_guard_does_not_end_it(tally, key, tmp_path):
    conf = tmp_path / "idem.conf"
    conf.write_text(f"upstream http://127.0.0.1:{tally.port}\nguard /orders   # the payments\n")
    with Served(tmp_path, "--config", str(conf)) as served:
        assert [request(served, "/orders", key).replayed for _ in range(2)] == [False, True]
    assert tally.count("/orders") == 1


KEY_REQUIRED = 'idempotency_scope "$http_x_api_key" required;'


@pytest.mark.parametrize("line,directive", [
    ("guard /orders # the payments", 'location "/orders" {'),
    ("guard\t/orders\t# the payments", 'location "/orders" {'),
    (" guard  /orders \t ", 'location "/orders" {'),
    ('guard "/orders"', 'location "/orders" {'),
    ("guard = /orders", 'location "/orders" {'),
    ("guard=/orders", 'location "/orders" {'),
    ("--guard /orders", 'location "/orders" {'),
    ("store lmdb:/keys # on the large disk", 'idempotency_store keys "lmdb:/keys";'),
    ("store 'lmdb:/my keys?size=8m'", 'idempotency_store keys "lmdb:/my keys?size=8m";'),
    ("scope $http_x_api_key required # or else", KEY_REQUIRED),
    ("scope $http_x_api_key\trequired", KEY_REQUIRED),
    ("scope '$http_x_api_key required'", KEY_REQUIRED),
    ('scope "$http_x_api_key" required', KEY_REQUIRED),
    ('set scope="$http_a of $http_b"', 'idempotency_scope "$http_a of $http_b";'),
    ("scope '\"$http_a of b\"'", 'idempotency_scope "$http_a of b";'),
    ("scope $http_a $http_b", 'idempotency_scope "$http_a $http_b";'),
    ("workers 2\nworkers 2", "worker_processes 2;"),
    ("set ttl=7d # a week", "idempotency_ttl 7d;"),
    ("set docs_url=https://a.example/keys#errors", "idempotency_docs_url https://a.example/keys#errors;"),
    ("set label=${request_method}$uri", "idempotency_label ${request_method}$uri;"),
    ("set label=\"$request_method # $uri\" # it's long", 'idempotency_label "$request_method # $uri";'),
    ("set label='Order\u00a0$uri'", "idempotency_label 'Order\u00a0$uri';"),
    ("set 'label=\"$request_method;\"'", 'idempotency_label "$request_method;";'),
])
def test_a_line_means_what_it_says(told, line, directive):
    assert directive in told(API + line)


def test_a_file_means_the_same_however_it_was_saved(told):
    text = API + "guard /orders\n# Zahlungen, \u00fcber\u00a0Nacht\nscope $http_x_api_key required\n"
    plain = told(text)
    assert KEY_REQUIRED in plain
    for variant in (text.replace("\n", "\r\n"), "\ufeff" + text, "\ufeff# \n" + text, text.removesuffix("\n"), text + "\n \t\n#",
                    text.replace("\n", " \n")):
        assert told(variant) == plain


@pytest.mark.parametrize("line,said", [
    ("scope $http_x_api_key requird", 'invalid value "requird" in "idempotency_scope" directive'),
    ("scope $http_x_api_key required;", 'invalid value "required;" in "idempotency_scope" directive'),
    ('scope "$http_x_api_key" requird', 'invalid value "requird" in "idempotency_scope" directive'),
    ("scope $http_a $http_b required", 'invalid value "$http_b required" in "idempotency_scope" directive'),
    ("scope required", 'invalid value "required" in "idempotency_scope" directive'),
    ("scope http_x_api_key required", '"required" needs a variable, which begins with $'),
    ('scope "shop" required', '"required" needs a variable, which begins with $'),
    ("scope $http_x_api_key;", 'lines do not end with ";"'),
    ('scope "$http_x_api_key', "unclosed quote"),
    ("scope $http_x_api_key\u00a0required", "contains an invisible character"),
    ("guard /orders;", 'lines do not end with ";"'),
    ("guard /orders // the payments", "is not one path"),
    ("guard /orders POST", '"guard" takes one word, not "/orders POST"'),
    ("guard /orders\u00a0", "contains an invisible character"),
    ("guard\u00a0/orders", "contains an invisible character"),
    ("guard /orders/*", "can never match"),
    ("guard orders", "does not begin with /"),
    ("guard # /orders", '"guard" has no value'),
    ("guard /orders\vguard /refunds", "contains a control character"),
    ("guard /orders\0", "save it as UTF-8"),
    ("store lmdb:/keys size=1g", "without spaces, as in lmdb:/var/lib/idem?size=1g"),
    ("store lmdb:/keys ; on the large disk", '"store" takes one word'),
    ("store lmdb:/a\nstore lmdb:/b", '"store" is duplicate: this setting takes only one value, and is already set to "lmdb:/a"'),
    ("upstream localhost", "must begin with http:"),
    ("set ttl=7d\\", "it is more than one directive"),
    ('set label=a"b;c"', "it is more than one directive"),
    ("; guard /orders", 'unknown option ";"'),
    ("route POST /orders upstream-timeout=5m", '"upstream-timeout" is no option of a route; an option of the gateway needs a line of its own'),
    ('route POST /orders/{id} caller="header X-Api-Key"\nset /orders scope=$host',
     'idempotency_scope is set for /orders, but the route "POST /orders/{id}" has its own caller=: remove one of them'),
])
def test_a_line_that_means_something_else_is_refused_by_name(told, tmp_path, line, said):
    told(API + line, exit_code=2)
    assert said in idem.said and f"the error is in {tmp_path}/idem.conf, line {2 + line.count(chr(10))}" in idem.said


def test_a_scope_is_refused_in_the_words_of_nginx(tmp_path):
    words = ("serve", "-u", "http://127.0.0.1:9", "--module", MODULE, "--store", f"lmdb:{tmp_path}/keys", "--check",
             *(("--user", "root") if os.geteuid() == 0 else ()))
    complaint = re.compile(r'invalid value "requird" .* each may appear once')
    for option in ("--scope=", "--set=scope="):
        idem(*words, option + "$http_x_api_key requird", code=2)
        said = complaint.search(idem.said).group()
        assert said == 'invalid value "requird" in "idempotency_scope" directive, it must be "required", "verified" or "unverified" after the expression; each may appear once'


# An option, two values, what nginx is told of each, and what else must be said.
TLS = ("--tls-cert", "/c", "--tls-key", "/k")
ADMIN = ("--admin", "127.0.0.1:81", "--admin-token-file", "/t")
OPTIONS = {
    "upstream": ("http://one:1", "http://unix:/two", "server one:1;", "server unix:/two;"),
    "listen": ("81", "127.0.0.1:82", 'listen "81";', 'listen "127.0.0.1:82";'),
    "store": ("lmdb:/one", "memory:", 'idempotency_store keys "lmdb:/one";', 'idempotency_store keys "memory:";'),
    "token": ("/one", "/two issuer=a", 'idempotency_token "/one";', 'idempotency_token "/two" "issuer=a";'),
    "guard": ("/one", "/two", 'location "/one" {', 'location "/two" {'),
    "route": ("POST /one", "POST,PUT /two", 'idem_serve_route POST "/one";', 'idem_serve_route POST,PUT "/two";'),
    "caller": ("header One", "cookie two", 'idempotency_scope "$http_one" required;', 'idempotency_scope "$cookie_two" required;'),
    "former-caller": ("header One", "shared", "idempotency_former_scope $http_one required;", "idempotency_former_scope shared;"),
    "in-doubt": ("retry", "reject", "idempotency_in_doubt retry;", "idempotency_in_doubt reject;"),
    "max-body": ("1m", "2g", "client_max_body_size 1m;", "client_max_body_size 2g;"),
    "log-file": ("/one", "/two", 'access_log "/one" requests;', 'access_log "/two" requests;'),
    "admin-tls": ("/one", "/two", 'ssl_certificate "/one";', 'ssl_certificate "/two";', *ADMIN),
    "admin-tls-key": ("/one", "/two", 'ssl_certificate_key "/one";', 'ssl_certificate_key "/two";', "--admin-tls", "/c", *ADMIN),
    "scope": ("$http_one", "$http_two required", 'idempotency_scope "$http_one";', 'idempotency_scope "$http_two" required;'),
    "set": ("ttl=1h", "idempotency_ttl=2h", "idempotency_ttl 1h;", "idempotency_ttl 2h;"),
    "contract": ("acp", "/a draft", "idempotency_contract acp;", "idempotency_contract draft;"),
    "status": ("127.0.0.1:81", "127.0.0.1:82", 'listen "127.0.0.1:81";', 'listen "127.0.0.1:82";'),
    "admin": ("127.0.0.1:81", "127.0.0.1:82", 'listen "127.0.0.1:81";', 'listen "127.0.0.1:82";', "--admin-token-file", "/t"),
    "admin-token-file": ("/one", "/two", 'idempotency_admin keys "token_file=/one";', 'idempotency_admin keys "token_file=/two";',
                         "--admin", "127.0.0.1:81"),
    "log-secret-file": ("/one", "/two", 'idempotency_log_secret "/one";', 'idempotency_log_secret "/two";'),
    "whoami": ("/me /id", "/me header=X-User", 'idempotency_whoami "/me" "/id";', 'idempotency_whoami "/me" "header=X-User";'),
    "policy": ("/one", "/two", 'location = "/one" {', 'location = "/two" {'),
    "observe": ("on", "off", "idempotency keys observe;", "idempotency keys;"),
    "tls-cert": ("/one", "/two", 'ssl_certificate "/one";', 'ssl_certificate "/two";', "--tls-key", "/k"),
    "tls-key": ("/one", "/two", 'ssl_certificate_key "/one";', 'ssl_certificate_key "/two";', "--tls-cert", "/c"),
    "http2": ("on", "off", 'listen "8080" ssl http2;', 'listen "8080" ssl;', *TLS),
    "upstream-ca": ("/one", "/two", 'proxy_ssl_trusted_certificate "/one";', 'proxy_ssl_trusted_certificate "/two";',
                    "-u", "https://a"),
    "upstream-host": ("one", "two:1", "proxy_set_header Host one;", "proxy_set_header Host two:1;"),
    "upstream-name": ("one", "two", 'proxy_ssl_name "one";', 'proxy_ssl_name "two";', "-u", "https://a"),
    "upstream-age": ("2s", "3s", "keepalive_time 2s;", "keepalive_time 3s;"),
    "upstream-idle": ("2s", "3s", "keepalive_timeout 2s;", "keepalive_timeout 3s;"),
    "upstream-timeout": ("2s", "3m", "proxy_read_timeout 2s;", "proxy_read_timeout 3m;"),
    "trusted-proxy": ("10.0.0.0/8", "::1", "set_real_ip_from 10.0.0.0/8;", "set_real_ip_from ::1;"),
    "shutdown-timeout": ("2s", "3s", "worker_shutdown_timeout 2s;", "worker_shutdown_timeout 3s;"),
    "log-format": ("json", "text", "log_format requests escape=json", "log_format requests escape=none"),
    "workers": ("2", "3", "worker_processes 2;", "worker_processes 3;"),
    "user": ("root", "daemon", 'user "root";', 'user "daemon";'),
    "module": ("/one", "/two", 'load_module "/one";', 'load_module "/two";'),
}


def test_each_option_is_known_here():
    helped = re.findall(r"^ +(?:-\w, )?--([\w-]+)\[?=", idem("serve", "--help"), re.M)
    assert {*helped, "in-doubt"} == {*OPTIONS, "nginx", "config", "drain-delay", "unguarded-shutdown-timeout", "store-name", "store-file",
                                    "set-file", "jwks-refresh", "jwks-dir", "jwks-ca", "cors"}


@pytest.mark.parametrize("name", OPTIONS)
@pytest.mark.ci
def test_the_command_line_comes_before_the_environment_the_file_and_the_default(told, tmp_path, name):
    one, other, as_one, as_other, *more = OPTIONS[name]
    nginx = tmp_path / "nginx"
    nginx.write_text("#!/bin/sh\necho 'nginx version: nginx/1.22.1 --with-http_v2_module' >&2\n")
    nginx.chmod(0o755)
    more += ("--nginx", str(nginx), *(("-u", "http://a") if "-u" not in more and name != "upstream" else ()))
    for value, directive, away in ((one, as_one, as_other), (other, as_other, as_one)):
        lines = told(f"{name} {value}", *more)
        assert directive in lines and away not in lines
    lines = told(f"{name} {one}", f"--{name}", other, *more)
    assert as_other in lines and as_one not in lines
    variable = "IDEM_SERVE_" + name.upper().replace("-", "_")
    (tmp_path / "value").write_text(other + "\n")
    file = other if name.endswith("-file") or "tls" in name or name in ("token", "upstream-ca", "module") else str(tmp_path / "value")
    for lines in (told(f"{name} {one}", *more, env={variable: other}),
                  told(f"{name} {one}", *more, env={variable + "_FILE": file}),
                  told("", f"--{name}", other, *more, env={variable: one})):
        assert as_other in lines and as_one not in lines and any(" is ignored, because " in line for line in lines)


def test_a_scope_takes_the_place_of_the_files_however_it_is_said(told):
    for in_file in ("scope $http_one", "set scope=$http_one"):
        for words in (("--scope", "$http_two"), ("--set", "scope=$http_two")):
            scopes = [line for line in told(API + in_file, *words) if line.startswith("idempotency_scope")]
            assert len(scopes) == 1 and "$http_two" in scopes[0]


def test_directives_that_may_be_repeated_are_joined(told):
    lines = told(API + "set hide_header=X-One\nset add_header=X-One 1", "--set", "hide_header=X-Two", "--set", "add_header=X-Two 2")
    for name in ("One", "Two"):
        assert f"idempotency_hide_header X-{name};" in lines
    assert "add_header X-One 1;" in lines and "add_header X-Two 2;" in lines


def test_a_file_that_cannot_be_read_is_told_with_the_cure(tmp_path):
    for name, why in ((tmp_path / "none", "No such file or directory"), (tmp_path, "Is a directory")):
        idem("serve", "--config", str(name), "--print-config", code=2)
        assert f"{name}: {why}: the user of" in idem.said


# The unit of systemd


@pytest.mark.parametrize("line,store", [("store redis://keys.example/0", "redis://keys.example/0"), ("", "lmdb:/var/lib/idem")])
def test_the_service_keeps_its_keys_where_its_file_says(line, store):
    """As somebody who is not root, as systemd has it."""
    with open(os.path.join(ROOT, "packaging", "idem.service"), encoding="utf-8") as text:
        unit = text.read()
    words = re.search(r"^ExecStart=/usr/bin/idem (.*)$", unit, re.M).group(1).split()
    place = tempfile.mkdtemp(prefix="idem-test-")
    try:
        os.chmod(place, 0o755)
        shutil.copy(IDEM, f"{place}/idem")
        with open(f"{place}/idem.conf", "w", encoding="utf-8") as conf:
            conf.write(API + line)
        words[words.index("/etc/idem/idem.conf")] = f"{place}/idem.conf"
        env = {"PATH": os.environ["PATH"], "HOME": "/", **dict(re.findall(r"^Environment=(\w+)=(.*)$", unit, re.M))}
        who = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.geteuid() == 0 else {}
        run = subprocess.run([f"{place}/idem", *words, "--print-config"], capture_output=True, text=True, check=False,
                             cwd="/", env=env, **who)
    finally:
        shutil.rmtree(place)
    assert f'idempotency_store keys "{store}";' in run.stdout, run.stderr


# What the API is asked


class Torn:
    """An API that sends half of its lines. To HTTP/1.0 it has no chunks, and half an answer ends like a whole one."""

    def __init__(self, listener):
        self.listener = listener
        self.heads = []
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            with connection:
                head = b""
                while b"\r\n\r\n{}" not in head:
                    head += connection.recv(65536)
                self.heads.append(head.decode())
                half = b'{"id":1}\n'
                if b"HTTP/1.1\r\n" in head:
                    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n"
                                       b"%x\r\n%s\r\n" % (len(half), half))
                else:
                    connection.sendall(b"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n" + half)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


@pytest.mark.parametrize("words", [(), ("--set", "proxy_set_header=X-Shop 1"), ("--set", "proxy_read_timeout=5s")])
@pytest.mark.parametrize("family", [socket.AF_INET, socket.AF_UNIX])
def test_half_an_answer_is_no_answer(tmp_path, key, family, words):
    place = tempfile.mkdtemp(prefix="idem-test-")
    address = ("127.0.0.1", 0) if family == socket.AF_INET else f"{place}/api"  # short: a socket's path has a limit
    api = Torn(socket.create_server(address, family=family))
    url = f"http://127.0.0.1:{api.listener.getsockname()[1]}" if family == socket.AF_INET else f"http://unix:{address}"
    try:
        with Served(tmp_path, *words, upstream=url) as served:
            first, retry = request(served, "/orders", key), request(served, "/orders", key)
    finally:
        api.close()
        shutil.rmtree(place)
    assert (first.status, retry.status, code(retry)) == (502, 409, "outcome-unknown")
    head, = api.heads
    assert head.startswith("POST /orders HTTP/1.1\r\n") and "\r\nConnection:" not in head and "\r\nHost: gateway\r\n" in head


@pytest.mark.parametrize("path", ["/orders#payments", "/orders,/refunds", "/orders,refunds", "/orders:/refunds", "/orders/*/pay", "/orders/{id}", "/orders/:id",
                                  "/orders$", "//orders", '"/a # b"'])
def test_a_path_that_looks_like_a_pattern_is_warned_of(told, path):
    assert 'location "%s" {' % path.strip('"') in told(f"{API}guard {path}\n", exit_code=None)
    assert idem.code == 0 and "is taken literally" in idem.said


def test_a_backend_may_be_spoken_to_in_http_1_0(told):
    assert "proxy_http_version 1.0;" in told(API + "set proxy_http_version=1.0\n")
