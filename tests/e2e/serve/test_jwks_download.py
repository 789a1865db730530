"""idem fetch-jwks and idem serve --token URL, against an issuer that also fails."""
import gzip
import http.server
import json
import os
import re
import signal
import ssl
import threading

import pytest

from harness.client import request
from harness.gateway import MODULE
from harness.idem import idem
from harness.load import code
from harness.ports import free_port
from harness.tokens import Signer, bearer, publish
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only

ONE, TWO = Signer(kid="one"), Signer(kid="two")
HANG = object()


def jwks(*signers):
    return json.dumps({"keys": [signer.jwk for signer in signers]}).encode()


class Issuer(http.server.ThreadingHTTPServer):
    """pages: for each path, a body, or (status, headers, body), or HANG."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            page = self.server.pages.get(self.path.split("?")[0], (404, {}, b""))
            self.server.asked.append(page)
            if page is HANG:
                self.server.closing.wait()
                return
            status, headers, body = page if isinstance(page, tuple) else (200, {}, page)
            self.send_response(status)
            for name, value in {"Content-Length": len(body), **headers}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    def __init__(self, certificate=None):
        super().__init__(("127.0.0.1", 0), self.Handler)
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.base = f"{'https' if certificate else 'http'}://127.0.0.1:{self.server_port}"
        self.url = self.base + "/jwks"
        self.pages, self.asked, self.closing = {"/jwks": jwks(ONE)}, [], threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def handle_error(self, *_):
        """A client that refuses the certificate or the size hangs up."""

    def __exit__(self, *_):
        self.closing.set()
        self.shutdown()
        self.server_close()


@pytest.fixture(autouse=True)
def without_proxy(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")


@pytest.fixture
def issuer():
    with Issuer() as server:
        yield server


@pytest.fixture
def file(tmp_path):
    (tmp_path / "etc").mkdir()
    return tmp_path / "etc" / "jwks.json"


def fetch(*words, code=0):
    assert idem("fetch-jwks", *map(str, words), code=None) == ""
    assert idem.code == code, idem.said
    return idem.said


def test_new_keys_are_listed_and_the_same_ones_are_silent(issuer, file):
    issuer.pages["/jwks"] = json.dumps({"keys": [ONE.jwk, {**TWO.jwk, "use": "sgi"}]}).encode()
    usable, skipped = fetch(issuer.url, file).splitlines()
    assert '"one"' in usable and "skipped" not in usable and '"two"' in skipped and "skipped" in skipped
    assert file.read_bytes() == issuer.pages["/jwks"] and file.stat().st_mode & 0o777 == 0o644
    os.utime(file, (1, 1))
    assert fetch(issuer.url, file) == "" and file.stat().st_mtime > 1


def test_a_replaced_file_keeps_its_mode_and_its_link(issuer, file):
    target = publish(file.with_name("target"), TWO.jwk)
    target.chmod(0o640)
    file.symlink_to(target)
    fetch(issuer.url, file)
    assert file.is_symlink() and target.read_bytes() == jwks(ONE) and target.stat().st_mode & 0o777 == 0o640


@pytest.mark.parametrize("way", ["redirect", "discovery", "gzip"])
def test_the_keys_are_found(issuer, file, way):
    issuer.pages["/start"] = {"redirect": (302, {"Location": "/jwks"}, b"moved"),
                              "discovery": json.dumps({"issuer": issuer.base, "jwks_uri": issuer.url}).encode(),
                              "gzip": (200, {"Content-Encoding": "gzip"}, gzip.compress(jwks(ONE)))}[way]
    fetch(issuer.base + "/start", file)
    assert file.read_bytes() == jwks(ONE)


BAD = {
    "empty": (b"", "not a usable key set"),
    "a login page": (b"<html>Sign in</html>", "not a usable key set"),
    "no keys": (b'{"keys":[]}', "not a usable key set"),
    "an error": ((503, {}, jwks(TWO)), "status 503"),
    "a redirect without a target": ((302, {}, b""), "status 302"),
    "a loop": ((302, {"Location": "/jwks"}, b""), "redirects"),
    "cut short": ((200, {"Content-Length": 9999}, jwks(TWO)), f"with {9999 - len(jwks(TWO))} bytes"),
    "a gzip bomb": ((200, {"Content-Encoding": "gzip"}, gzip.compress(jwks(TWO) + b" " * 10_000_000)), "larger than 256 kB"),
    "a shared secret": (jwks(TWO, Signer("HS256")), "shared secret"),
    "a local file": (b'{"jwks_uri":"file:///dev/null"}', '"file"'),
}


@pytest.mark.parametrize("name", BAD)
def test_a_bad_download_leaves_the_last_good_keys(issuer, file, name):
    before = publish(file, ONE.jwk).read_bytes()
    os.utime(file, (1, 1))
    issuer.pages["/jwks"], reason = BAD[name]
    said = fetch(issuer.url.replace("//", "//me:zqx@") + "?api_key=zqx", file, code=1)
    assert reason in said and re.search(r"last fetched \d+ d", said) and "zqx" not in said
    assert (file.read_bytes(), file.stat().st_mtime, os.listdir(file.parent)) == (before, 1, [file.name])


@pytest.mark.parametrize("content", [b"events {}", jwks(Signer("HS256"))], ids=["another file", "a secret"])
def test_a_file_that_has_no_public_keys_is_not_overwritten(issuer, file, content):
    file.write_bytes(content)
    assert "is not overwritten" in fetch(issuer.url, file, code=1) and file.read_bytes() == content
    file.write_bytes(b"")
    fetch(issuer.url, file)


def test_a_discovery_document_that_names_itself_ends(issuer, file):
    issuer.pages["/jwks"] = json.dumps({"jwks_uri": issuer.url}).encode()
    assert "not a usable key set" in fetch(issuer.url, file, code=1) and len(issuer.asked) == 2


def test_https_is_verified_and_never_left(issuer, certificate, file):
    with Issuer(certificate) as secure:
        assert "certificate" in fetch(secure.url, file, code=1)
        secure.pages.update({"/redirect": (302, {"Location": issuer.url}, b"moved"),
                             "/discovery": json.dumps({"jwks_uri": issuer.url}).encode()})
        for path in ("/redirect", "/discovery"):
            assert "is not https://" in fetch("--cacert", certificate[0], secure.base + path, file, code=1)
        assert issuer.asked == [] and not file.exists()
        fetch("--cacert", certificate[0], secure.url, file)
    assert file.read_bytes() == jwks(ONE)


def test_plain_http_across_a_network_gets_a_warning(issuer, file, monkeypatch):
    """The issuer stands in for a proxy, so no name is resolved."""
    url = "http://login.invalid/jwks"
    issuer.pages[url] = jwks(ONE)
    monkeypatch.setenv("no_proxy", "localhost")
    monkeypatch.setenv("http_proxy", issuer.base)
    assert "is not encrypted" in fetch(url, file)


def test_wrong_arguments_are_explained(issuer, file):
    for words in ([], [issuer.url], [file, issuer.url], [issuer.url, "-"], [issuer.url, file, file]):
        assert "--help" in fetch(*words, code=2)
    assert "not a regular file" in fetch(issuer.url, file.parent, code=1)
    file.with_name("link").symlink_to("missing")
    assert "not a regular file" in fetch(issuer.url, file.with_name("link"), code=1)
    assert "cannot write" in fetch(issuer.url, file / "below", code=1)


def status(served, signer, key, path="/a"):
    return request(served, path, key, headers=bearer(signer.token())).status


def test_a_gateway_follows_a_rotation_and_outlasts_an_outage(serve, tally, certificate, key):
    with Issuer(certificate) as issuer:
        served = serve("--token", f"{issuer.url} audience=payments", "--jwks-ca", certificate[0], "--jwks-refresh", "100ms",
                       scope=None).ready()
        assert status(served, ONE, key) == 200
        assert code(request(served, "/a", key, headers=bearer(ONE.token(aud="other")))) == "token-invalid"
        failure = issuer.pages["/jwks"] = (500, {}, b"")
        wait_until(lambda: issuer.asked.count(failure) >= 3, what="failed downloads")
        assert status(served, ONE, key) == 200 and served.said().count("status 500") == 1
        issuer.pages["/jwks"] = jwks(TWO)
        wait_until(lambda: [status(served, signer, key) for signer in (TWO, ONE)] == [200, 401], what="the rotation")
    assert tally.count("/a") == 1


def test_an_issuer_that_hangs_delays_neither_requests_nor_the_end(serve, issuer, key):
    served = serve("--token", issuer.url, "--jwks-refresh", "100ms", scope=None).ready()
    issuer.pages["/jwks"] = HANG
    wait_until(lambda: HANG in issuer.asked, what="a download that hangs")
    assert status(served, ONE, key) == 200
    assert served.end() == 0 and "cannot update" not in served.said()


def test_a_gateway_starts_without_its_issuer_only_from_saved_keys(serve, issuer, tmp_path, key):
    saved = ("--token", issuer.url, "--jwks-dir", str(tmp_path / "saved"))
    assert serve(*saved, scope=None).ready().end() == 0
    del issuer.pages["/jwks"]
    lacking = serve("--token", issuer.url, scope=None)
    assert lacking.process.wait(30) == 1 and "status 404" in lacking.said() and '"jwks-dir"' in lacking.said()
    served = serve(*saved, scope=None).ready()
    assert status(served, ONE, key) == 200 and "stays in use" in served.said()


def test_a_directory_that_was_deleted_is_made_again(serve, issuer, tmp_path):
    saved = tmp_path / "saved"
    serve("--token", f' "{issuer.url}" audience=payments', "--jwks-dir", str(saved), "--jwks-refresh", "100ms", scope=None).ready()
    saved.rename(tmp_path / "gone")
    wait_until(lambda: list(saved.glob("*.json")), what="the keys")


@pytest.mark.release
def test_an_issuer_that_hangs_delays_neither_a_start_from_saved_keys_nor_a_signal(serve, issuer, tmp_path):
    """Neither gateway waits for the timeout, which it would log."""
    saved = ("--token", issuer.url, "--jwks-dir", str(tmp_path / "saved"))
    assert serve(*saved, scope=None).ready().end() == 0
    issuer.pages["/jwks"] = HANG
    starting = serve("--token", issuer.url, scope=None)
    wait_until(lambda: HANG in issuer.asked, what="a download that hangs")
    assert starting.end() == 0 and "cannot update" not in starting.said()
    served = serve(*saved, scope=None).ready()
    assert served.end() == 0 and "cannot update" not in served.said()


def test_each_route_can_have_an_issuer_and_a_reload_can_change_it(serve, issuer, tmp_path, key):
    config = tmp_path / "idem.conf"
    issuer.pages["/two"] = jwks(TWO)
    config.write_text(f"token {issuer.url}\n")
    served = serve("--config", str(config), scope=None).ready()
    config.write_text(f"token {issuer.url}\nset /b token={issuer.base}/missing\n")
    served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "status 404" in served.said(), what="the refused reload")
    assert status(served, ONE, key, "/b") == 200
    config.write_text(f"token {issuer.url}\nset /b token=\"{issuer.base}/two\" audience=payments\n")
    served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: status(served, TWO, key, "/b") == 200, what="the reload")
    assert status(served, ONE, key + "a") == 200


def test_check_downloads_and_print_config_says_how_to(issuer):
    words = ("serve", "--module", MODULE, "-u", "http://127.0.0.1:1", "--store", "memory:", "--token", issuer.url + "?api_key=zqx")
    printed = idem(*words, "--print-config")
    assert "idem fetch-jwks" in printed and "zqx" not in printed and issuer.asked == []
    idem(*words, "--check", "--listen", f"127.0.0.1:{free_port()}", code=None)
    assert idem.code == 0, idem.said
    del issuer.pages["/jwks"]
    idem(*words, "--check", code=1)
    assert "status 404" in idem.said and "zqx" not in idem.said
