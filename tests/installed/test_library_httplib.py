"""guard.hpp with other handlers than the shop's, on the cpp-httplib of several Debians."""
import gzip
import subprocess
import types

import pytest

from chroot import run
from harness.client import request
from harness.outcomes import describe
from prefix import ROOT, STRICT

pytestmark = pytest.mark.release

FORM = [("Content-Type", "multipart/form-data; boundary=b")]


def make_form(note, content):
    return (f'--b\r\nContent-Disposition: form-data; name="note"\r\n\r\n{note}\r\n'
            f'--b\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n{content}\r\n--b--\r\n').encode()


@pytest.fixture(scope="module", name="server", params=["installed", "trixie", "sid"])
def _server(request, installed, tmp_path_factory):
    directory, streams = tmp_path_factory.mktemp("httplib"), ["/stream"]
    if request.param == "installed":
        flags = run("pkg-config", "--cflags", "--libs", "cpp-httplib").split()
    else:
        run(ROOT / "scripts/unpack", "--source", request.param, directory / "source", "cpp-httplib")
        flags = ["-isystem", directory / "source/cpp-httplib", "-DSENDS_FILES", "-DCPPHTTPLIB_ZLIB_SUPPORT", "-lz"]
        streams.append("/file")
    run("g++", "-std=c++23", *STRICT, "-o", directory / "server", ROOT / "tests/web/handlers.cpp", f"-I{ROOT}/examples/httplib",
        *flags, *installed.flags("--cflags", "--libs"), f"-Wl,-rpath,{installed.libraries}")
    with subprocess.Popen(directory / "server", stdout=subprocess.PIPE) as process:
        try:
            yield types.SimpleNamespace(port=int(process.stdout.readline()), streams=streams)
        finally:
            process.kill()


def test_the_default_type_stays_unless_the_answer_has_its_own(server):
    kinds = [request(server, "/plain", key).all("Content-Type") for key in ("type", "type", None)]
    assert kinds == [["application/json"], ["application/json"], ["application/problem+json"]]


def test_both_the_fields_and_the_files_of_a_form_are_compared(server):
    answers = [describe(request(server, "/plain", "form", headers=FORM, body=make_form(*values))) for values in ("ab", "ab", "xb", "ax")]
    assert answers == ["200", "200 replayed", "422 key-reused", "422 key-reused"]


def test_an_empty_body_passes(server):
    assert request(server, "/plain", "empty", body=b"").status == 200
    assert request(server, "/plain", "packed", headers=[("Content-Encoding", "gzip")], body=gzip.compress(b"")).status == 200


def test_a_body_that_went_to_a_content_reader_is_not_taken_for_an_empty_one(server):
    assert request(server, "/unread", "text", body=b"{}").status == 500
    assert request(server, "/unread", "parts", headers=FORM, body=make_form("a", "b")).status == 500


def test_a_stream_or_a_file_does_not_become_an_empty_success(server):
    for path in server.streams:
        assert [request(server, path, path).status for _ in range(2)] == [500, 409]
