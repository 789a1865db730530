"""The files of `make wheel`, installed as a user does."""

import os
import re
import shutil
import subprocess
import sys
import tarfile
import uuid
import zipfile

import pytest

from harness.gateway import ROOT
from harness.python_jobs import run_python
from harness.python_package import find_bare_python, find_mypy, find_package, pack
from harness.redis import redis
from installed_wheel import check_jobs, run

pytestmark = pytest.mark.release

TYPED_PROGRAM = """
from idem_middleware import Idem, TryLater

idem = Idem("memory:", ttl="1h")


@idem.once("ship", key=lambda order: order)
def ship(order: str) -> int:
    return len(order)


@idem.once("pay", key=lambda order: order, returns=int)
async def pay(order: str) -> int:
    return len(order)


@idem.once("book", key=lambda order: order, returns=int | None, transaction=object)
def book(order: str, db: object) -> int | None:
    return len(order)


async def settle() -> int:
    return book("a") or await pay("a")


len(book("a"))
try:
    ship("a")
except TryLater as error:
    print(error.code)
ship(1)
Idem("memory:", tll="1h")
"""


def install(directory, file, programs=()):
    """Returns the interpreter of a new environment. pip has no index, and finds only the given programs."""
    run(find_bare_python(), "-m", "venv", directory / "venv")
    for name in programs:
        (directory / name).symlink_to(shutil.which(name))
    python = directory / "venv/bin/python"
    run(python, "-m", "pip", "install", "--no-index", "--no-cache-dir", file, env={"PATH": str(directory)})
    return python


def list_uris():
    return "memory:", f"redis://127.0.0.1:{redis().port}?prefix={uuid.uuid4()}:&timeout=10s"


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    return install(tmp_path_factory.mktemp("user"), pack().wheel)


def test_the_wheel_needs_no_compiler_and_no_other_package(python):
    check_jobs([python, "-I", "-W", "error::DeprecationWarning"], *list_uris())
    assert run(python, "-I", "-m", "idem_middleware", "--version") == run(f"{ROOT}/packaging/version")


def test_debians_python_is_refused_by_pip_and_at_the_import(tmp_path):
    """pip does not see the Python that runs a folder of "pip install --target", as on Lambda."""
    with pytest.raises(AssertionError, match=r"requires a different Python: .* not in '>=3\.15'"):
        run(sys.executable, "-m", "pip", "install", "--no-index", "--target", tmp_path, pack().wheel)
    with pytest.raises(AssertionError, match=r"ImportError: idem: the package needs Python 3\.15 or later, but this is 3\."):
        run(sys.executable, "-c", "import idem_middleware.flask", cwd=find_package())


def test_an_older_django_is_refused_at_the_import():
    program = "import django; django.VERSION = (5, 1, 4, 'final', 0); import idem_middleware.django"
    assert "ImportError: idem: the package needs Django 5.2 or later, but this is 5.1.4." in run_python("-c", program, code=1).stderr


def test_the_wheel_fits_old_systems():
    assert pack().wheel.name.endswith(f"-py3-none-manylinux_2_17_{os.uname().machine}.whl")


def test_the_extras_name_their_packages(python):
    for extra, package in (("django", "Django>=5.2"), ("postgres", "psycopg>=3.1.8"), ("encryption", "cryptography>=38")):
        with pytest.raises(AssertionError, match=f"No matching distribution found for {package}"):
            run(python, "-m", "pip", "install", "--isolated", "--no-index", f"{pack().wheel}[{extra}]")


def test_both_files_have_the_licenses_and_the_helper():
    with zipfile.ZipFile(pack().wheel) as wheel, tarfile.open(pack().source) as source:
        assert all(member.isfile() for member in source)
        for names in (wheel.namelist(), source.getnames()):
            assert {name.rpartition("/")[2] for name in names if "/licenses/" in name} == {"LICENSE", "wabt.txt", "wasi-libc.txt"}
            assert any(name.endswith("idem_middleware/_transaction/django.py") for name in names)


def test_mypy_accepts_a_program_and_finds_its_mistakes(python, tmp_path):
    (tmp_path / "shop.py").write_text(TYPED_PROGRAM)
    done = subprocess.run([find_mypy(), "--strict", "--python-executable", python, "shop.py"], cwd=tmp_path, capture_output=True, text=True, check=False)
    lines = [TYPED_PROGRAM.splitlines()[int(number) - 1] for number in re.findall(r"shop.py:(\d+): error", done.stdout)]
    assert lines == ['len(book("a"))', "ship(1)", 'Idem("memory:", tll="1h")'], done.stdout + done.stderr


def read_status(python, field, uri):
    """Returns a line of /proc/self/status from before the import, and from after a job."""
    return run(python, "-I", "-c", f"""if True:
        import re, threading
        def show(): print(re.search(r"{field}:\\s+(\\w+)", open("/proc/self/status").read())[1])
        threading.Thread().start()  # glibc installs a handler with the first thread
        show()
        from idem_middleware import Idem
        idem = Idem("{uri}", ttl="1d")
        idem.once("ship", key=lambda: "a")(lambda: 1)()
        show()""").split()


def test_it_installs_no_signal_handler(python):
    before, after = read_status(python, "SigCgt", "memory:")
    assert before == after


def test_an_empty_memory_store_takes_little_memory(python):
    _, kilobytes = read_status(python, "VmHWM", "memory:?size=512m")
    assert int(kilobytes) < 128 * 1024


def test_an_engine_without_memory_raises_an_exception(python):
    assert run(python, "-I", "-c", """if True:
        import resource
        from idem_middleware._engine.module import Module
        resource.setrlimit(resource.RLIMIT_AS, (256 << 20, resource.RLIM_INFINITY))
        modules = []
        try:
            while True:
                modules.append(Module())
        except MemoryError as error:
            print(error)""") == "idem: there is no memory for the engine\n"


def test_without_a_compiler_the_source_distribution_names_the_cure(tmp_path):
    with pytest.raises(AssertionError, match=r'there is no C compiler "cc".*Install gcc or clang'):
        install(tmp_path, pack().source)


@pytest.mark.sweep
def test_the_source_distribution_needs_only_a_compiler(tmp_path):
    check_jobs([install(tmp_path, pack().source, programs=["cc", "as", "ld"]), "-I"], *list_uris())
