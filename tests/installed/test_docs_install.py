"""What is installed is what the page says, and finds its parts."""
import json
import os
import re
import subprocess

import pytest

from harness.manual import ROOT, read
from prefix import BUILD, CC, MESON


def run(*command, **more):
    done = subprocess.run(command, capture_output=True, text=True, check=False, **more)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def options(build=BUILD):
    found = json.loads(run(MESON, "introspect", "--buildoptions", build))
    return {option["name"]: option["value"] for option in found}


@pytest.mark.release
def test_make_install_puts_everything_where_the_page_says(tmp_path):
    run(MESON, "install", "-C", BUILD, "--no-rebuild", "--destdir", tmp_path)
    prefix, libdir = options()["prefix"], options()["libdir"]

    def place(path):
        return str(tmp_path) + path.replace("/usr/lib/…", f"{prefix}/{libdir}").replace("/usr", prefix, not path.startswith("/usr/lib/…"))

    table = re.findall(r"^\| (`/usr/.*?) \|", read("packaging/README.md"), re.M)
    told = [path for row in table for path in re.findall(r"`(/usr/[^`]*)`", row)]
    assert len(told) > 6 and not [path for path in told if not os.path.exists(place(path))]

    conf = open(place("/usr/share/nginx/modules-available/mod-http-idempotency.conf"), encoding="ascii").read()
    module = re.fullmatch(r"load_module (/\S+);\n", conf).group(1)
    assert os.path.exists(f"{tmp_path}{module}")

    pkgconfig = dict(os.environ, PKG_CONFIG_PATH=place("/usr/lib/…/pkgconfig"), PKG_CONFIG_SYSROOT_DIR=str(tmp_path))
    flags = run("pkg-config", "--cflags", "--libs", "libidem", env=pkgconfig)
    assert f"-L{tmp_path}{prefix}/{libdir}" in flags and f"-I{tmp_path}{prefix}/include" in flags


@pytest.mark.sweep
def test_a_prefix_counts_after_a_build_for_another_one(tmp_path):
    run("env", f"CC={CC}", MESON, "setup", "--prefix=/usr/local", tmp_path / "build", cwd=ROOT)
    # all but the compiling
    (configure,) = [line for line in run("make", "-n", f"BUILD={tmp_path}/build", "PREFIX=/usr", "install", cwd=ROOT).splitlines()
                    if "scripts/build.py" in line]
    run("sh", "-c", f"{configure} build.ninja", cwd=ROOT)
    assert options(tmp_path / "build")["prefix"] == "/usr"
