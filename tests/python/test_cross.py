"""The wheels of `make cross` and of vendor.py, each on its platform or an imitation of it. These tests run on x86-64."""

import os
import pathlib
import re
import sys
import uuid
import zipfile

import pytest

from harness.gateway import BUILD, ROOT
from harness.redis import redis
from installed_wheel import check_jobs, run

sys.path += [f"{ROOT}/packaging/cross", f"{ROOT}/tests/platforms"]

from runtimes import CACHE, TARGETS, VERSION, fetch_server, on
from targets import make_once, unpack_system

pytestmark = pytest.mark.release

WINE = pathlib.Path("/usr/lib/wine")
ENGINES = {"manylinux_2_17_x86_64": "linux-x64", "manylinux_2_17_aarch64": "linux-arm64",
           "musllinux_1_2_x86_64": "linux-x64", "musllinux_1_2_aarch64": "linux-arm64",
           "macosx_11_0_x86_64": "macos-x64", "macosx_11_0_arm64": "macos-arm64", "win_amd64": "windows-x64"}


@pytest.fixture(scope="module")
def vendored(tmp_path_factory):
    project = tmp_path_factory.mktemp("project")
    run(f"{ROOT}/packaging/vendor.py", "python", cwd=project)
    (wheel,) = project.rglob("*-py3-none-any.whl")
    return wheel


@pytest.fixture(params=["own", "vendored"])
def unpack(request):
    def unpack_wheel(tag, directory):
        """Returns the path of that platform's engine."""
        if request.param == "own":
            (path,), folder = pathlib.Path(BUILD, "cross").glob(f"idem_middleware-{VERSION}-py3-none-*{tag}.whl"), ""
        else:
            path, folder = request.getfixturevalue("vendored"), ENGINES[tag]
        with zipfile.ZipFile(path) as wheel:
            wheel.extractall(directory)
        (engine,) = (directory / "idem_middleware/_engine" / folder).glob("engine.*")
        return engine

    return unpack_wheel


def check_platform(python, directory, *more_uris, **environment):
    uri = f"redis://127.0.0.1:{redis().port}?prefix={uuid.uuid4()}:&timeout=60s"
    check_jobs(python, "memory:", uri, *more_uris, cwd=directory, env={**os.environ, **environment})


def test_it_runs_with_an_old_glibc(unpack, tmp_path):
    libraries = TARGETS["x64"].sysroot() / "lib64"
    python = [libraries / "ld-linux-x86-64.so.2", "--inhibit-cache", "--library-path", libraries, fetch_server("python-3.15") / "bin/python"]
    unpack("manylinux_2_17_x86_64", tmp_path)
    check_platform(python, tmp_path)


@pytest.mark.parametrize("platform, tag", [
    ("arm64", "manylinux_2_17_aarch64"), ("x64-musl", "musllinux_1_2_x86_64"), ("arm64-musl", "musllinux_1_2_aarch64")])
def test_it_runs_on_another_linux(unpack, tmp_path, platform, tag):
    target = TARGETS[platform]
    system = make_once(CACHE / f"python-3.15-{target.machine}", lambda directory: unpack_system(directory, "sid", target.machine, "libpython3.15", "libpq5"))
    # musl's loader cannot start Debian's own program for arm64.
    main, python = tmp_path / "main.c", tmp_path / "python"
    main.write_text("int Py_BytesMain(int, char **); int main(int count, char **words) { return Py_BytesMain(count, words); }")
    run(*target.compiler(), "-Wl,--allow-shlib-undefined", "-o", python, main, *system.glob("usr/lib/*/libpython3.15.so.1.0"))
    unpack(tag, tmp_path)
    check_platform(on(target, system, python), tmp_path, PYTHONHOME=f"{system}/usr")


def test_it_runs_in_wine(unpack, tmp_path):
    environment = {"WINEPREFIX": str(tmp_path / "wine"), "WINEDEBUG": "-all"}
    unpack("win_amd64", tmp_path)
    # conda-forge has no Python 3.15 for Windows yet.
    check = tmp_path / "idem_middleware/__init__.py"
    check.write_text(check.read_text().replace("< (3, 15)", "< (3, 14)"))
    try:
        check_platform([WINE / "wine64", fetch_server("python-windows") / "python.exe"], tmp_path,
                       f"sqlite:Z:{tmp_path}?single_server=yes&timeout=60s", **environment)
    finally:
        run(WINE / "wineserver64", "--wait", env=environment)


@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
def test_manylinux_needs_only_glibc_2_17(unpack, tmp_path, machine):
    listing = run("readelf", "--dynamic", "--version-info", unpack(f"manylinux_2_17_{machine}", tmp_path))
    assert set(re.findall(r"NEEDED.*\[(.*)\]", listing)) <= {"libc.so.6", "libm.so.6", "libpthread.so.0"}
    assert max(map(int, re.findall(r"GLIBC_2\.(\d+)", listing))) <= 17


@pytest.mark.parametrize("platform, machine", [("x64-musl", "x86_64"), ("arm64-musl", "aarch64")])
def test_musllinux_needs_only_musl(unpack, tmp_path, platform, machine):
    """Running it could miss that, because the tests give musl a shim."""
    target = TARGETS[platform]
    listing = run(*target.emulator(), target.sysroot() / "usr/lib/libc.so", "--list", unpack(f"musllinux_1_2_{machine}", tmp_path))
    assert {os.path.basename(path) for path in re.findall(r" => (\S+)", listing)} == {"libc.so"}


@pytest.mark.parametrize("machine", ["x86_64", "arm64"])
def test_macos_gets_a_library_that_its_loader_should_accept(unpack, tmp_path, machine):
    engine = unpack(f"macosx_11_0_{machine}", tmp_path)
    listing = run("llvm-objdump-22", "--macho", "--private-headers", "--exports-trie", engine)
    assert re.search(rf"MH_MAGIC_64 +{machine.upper()} .* DYLIB", listing) and "minos 11.0" in listing
    assert re.findall(r"LC_LOAD_DYLIB\n.*\n +name (\S+)", listing) == ["/usr/lib/libSystem.B.dylib"]
    assert set(re.findall(r" _(idem_\w+)", listing)) == {"idem_start", "idem_new", "idem_step", "idem_free"}
    assert machine == "x86_64" or "LC_CODE_SIGNATURE" in listing
