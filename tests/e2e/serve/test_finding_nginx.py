"""Which nginx "idem serve" and "idem doctor" run."""
import pytest

from harness.idem import idem


@pytest.fixture(params=["serve", "doctor"])
def run(request, tmp_path):
    """The command's output, with only tmp_path in PATH. A real nginx refuses the directive "marker"."""
    (tmp_path / "nginx.conf").write_text("marker on;\n")
    words = {"serve": ("--check", "-u", f"http://unix:{tmp_path}/api", "--store", "memory:", "--set", "marker=on"),
             "doctor": (str(tmp_path / "nginx.conf"),)}[request.param]
    return lambda *more: idem(request.param, *words, *more, code=None, env={"PATH": str(tmp_path)}) + idem.said


def test_nginx_is_found_although_path_lacks_sbin(run, tmp_path):
    (tmp_path / "nginx").mkdir()  # as in a checkout, with "." in PATH
    assert 'unknown directive "marker"' in run()


def test_the_nginx_in_path_comes_first(run, tmp_path):
    (tmp_path / "nginx").write_text("#!/bin/sh\necho '[emerg] the one in PATH' >&2\nexit 1\n")
    (tmp_path / "nginx").chmod(0o755)
    assert "the one in PATH" in run()


def test_no_other_nginx_replaces_the_one_that_is_asked_for(run):
    assert "nginx: No such file or directory" in run("--nginx", "nginx")
