"""An installed package takes its platform's engine, or says at the import why it cannot. test_cross.py runs the real platforms."""

import pathlib
import shutil
import subprocess

import pytest

from harness.gateway import ROOT
from harness.python_package import find_bare_python, find_package
from installed_wheel import check_jobs, run

pytestmark = pytest.mark.release


@pytest.fixture
def engines(tmp_path):
    """The engines' folder, in a package that has this machine's engine under the name of another platform."""
    folder = shutil.copytree(pathlib.Path(find_package(), "idem_middleware"), tmp_path / "idem_middleware") / "_engine"
    (folder / "macos-arm64").mkdir()
    (folder / "engine.so").rename(folder / "macos-arm64/engine.bin")
    return folder


def import_on(system, machine, engines):
    """Returns the error's last line, if there is one."""
    program = f"""if True:
        import asyncio, ctypes, os, sys, urllib.request, uuid
        sys.platform, os.uname = {system!r}, lambda: os.uname_result(["", "", "", "", {machine!r}])
        import idem_middleware"""
    done = subprocess.run([find_bare_python(), "-c", program], cwd=engines.parents[1], capture_output=True, text=True, check=False)
    return "".join(done.stderr.splitlines()[-1:])


def test_a_mac_takes_its_engine_although_an_earlier_install_has_left_another(engines):
    (engines / "engine.so").touch()
    assert import_on("darwin", "arm64", engines) == ""


def test_an_unknown_platform_is_named(engines):
    error = import_on("linux", "riscv64", engines)
    assert error.startswith("ImportError: idem: this package has no engine for linux-riscv64, but only for macos-arm64.")
    assert "source distribution" in error


def test_an_engine_that_does_not_load_is_named_with_the_loaders_reason(engines):
    (engines / "macos-arm64/engine.bin").write_text("damaged")
    error = import_on("darwin", "arm64", engines)
    assert error.startswith("ImportError: idem: the engine does not load on macos-arm64") and "file too short" in error


PACK_FOR_ALL = """
import io, os, pathlib, sys, zipfile
import backend, cross

source = backend.read_files(pathlib.Path(sys.argv[1])) | {"PKG-INFO": b"Version: 1"}
own = {"linux-arm64" if os.uname().machine == "aarch64" else "linux-x64": source.pop("idem_middleware/_engine/engine.so")}
cross.compile_engines = lambda source, names: dict.fromkeys(names, b"a format that strip does not know") | own
zipfile.ZipFile(io.BytesIO(cross.pack_for_all(source)[1])).extractall()
"""


def test_an_image_may_strip_the_wheel_for_all_platforms(tmp_path):
    """The foreign engines are stand-ins, because each takes a minute to compile."""
    run("env", f"PYTHONPATH={ROOT}/python:{ROOT}/wasm", find_bare_python(), "-c", PACK_FOR_ALL, find_package(), cwd=tmp_path)
    run("find", ".", "-name", "*.so", "-exec", "strip", "{}", "+", cwd=tmp_path)
    check_jobs([find_bare_python()], "memory:", cwd=tmp_path)
