"""The files of `make go`, as a user gets and builds them."""

import os
import pathlib
import re
import shutil
import subprocess
import uuid

import pytest

from harness.gateway import BUILD, ROOT
from harness.go_service import GO, SOURCES, find_environment
from harness.postgres import postgres
from harness.redis import redis

pytestmark = pytest.mark.release  # Go compiles the engine anew for each path, version and platform.

PLACEHOLDER, WITH_CAPITALS = "idem.invalid/middleware/idem", "git.invalid/Team/Idem-Go.git"
WINE = pathlib.Path("/usr/lib/wine")


def run(*words, **more):
    done = subprocess.run(words, capture_output=True, text=True, timeout=850, check=False, **more)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


VERSION = run(f"{ROOT}/packaging/version").strip()


def pack(directory, module, root=ROOT, **more):
    """Returns the start of the archives' paths."""
    find_environment()
    run(f"{root}/go/pack.py", pathlib.Path(BUILD).resolve(), f"--module={module}", f"--into={directory}", **more)
    return f"{directory}/idem-go-{VERSION}"


def unpack(path, directory):
    directory.mkdir(exist_ok=True)
    run("tar", "--extract", f"--file={path}", f"--directory={directory}")


@pytest.fixture(scope="module")
def packed(tmp_path_factory):
    return {module: pack(tmp_path_factory.mktemp("packed"), module) for module in (PLACEHOLDER, WITH_CAPITALS)}


@pytest.fixture(scope="module")
def downloads():
    """A proxy with the module's dependencies, in files. With it, Go needs no other host."""
    find_environment()
    run(GO, "mod", "download", cwd=f"{BUILD}/go", env={**os.environ, "GOWORK": "off"})
    return f"file://{run(GO, 'env', 'GOMODCACHE').strip()}/cache/download"


class Project:
    """A new module with the program tests/go/first. It has its own cache of modules, since each build of Idem has the same version."""

    def __init__(self, directory, module, proxy, go=GO, **environment):
        self.directory, self.module, self.go = directory / "project", module, go
        self.environment = {**os.environ, "GOWORK": "off", "GOTOOLCHAIN": "local", "CGO_ENABLED": "0", "GOMODCACHE": f"{directory}/modules",
                            "GOFLAGS": "-modcacherw -trimpath",  # The compiled engine then comes from Go's cache, wherever its source is.
                            "GODEBUG": "goindex=0",  # Go would remember the files that an earlier run had in this directory.
                            "GOPROXY": proxy, "GOSUMDB": "off", "GOPRIVATE": "", "GONOPROXY": "", **environment}
        self.directory.mkdir()
        (self.directory / "main.go").write_text((SOURCES / "first/main.go").read_text().replace(PLACEHOLDER, module))
        self("mod", "init", "shop")

    def __call__(self, *words, **environment):
        return run(self.go, *words, cwd=self.directory, env={**self.environment, **environment})

    def replace(self, archives):
        unpack(f"{archives}.tar.gz", self.directory / "third_party")
        self("mod", "edit", f"-replace={self.module}=./third_party/idem")
        self("get", f"{self.module}@v{VERSION}")

    def check(self, *uris, command=(), environment=(), **more):
        self("build", "-o", "shop.exe", **more)
        for uri in uris or ["memory:"]:
            said = run(*command, self.directory / "shop.exe", uri, str(uuid.uuid4()), env={"PATH": os.defpath, **dict(environment)})
            assert said.splitlines() == ["201 charge 1", "201 charge 1", "label 1", "label 1"]


def list_servers():
    postgres().need("idem")
    return f"redis://127.0.0.1:{redis().port}?timeout=60s", f"postgres://gateway@127.0.0.1:{postgres().port}/postgres?timeout=60s"


def get_from_proxy(directory, packed, module, dependencies, **more):
    unpack(f"{packed[module]}-proxy.tar.gz", directory)
    project = Project(directory, module, f"file://{directory}/proxy,{dependencies}", **more)
    project("get", module)
    return project


# ---- the three ways to get it ----


@pytest.mark.parametrize("module", [pytest.param(PLACEHOLDER, marks=pytest.mark.sweep), WITH_CAPITALS])
def test_go_get_takes_it_from_the_proxy_in_files(packed, downloads, module, tmp_path):
    project = get_from_proxy(tmp_path, packed, module, downloads)
    assert f"{module} v{VERSION}" in (project.directory / "go.mod").read_text()
    project.check("memory:", *list_servers())


def test_go_get_takes_the_same_module_from_git(packed, downloads, tmp_path):
    """The path ends in .git, so Go asks no web server where its repository is."""
    run("git", "clone", "--quiet", "--bare", f"{packed[WITH_CAPITALS]}.bundle", tmp_path / "Idem-Go")
    (tmp_path / "gitconfig").write_text(f'[url "file://{tmp_path}/"]\ninsteadOf = https://git.invalid/Team/\n'
                                        '[protocol]\nallow = never\n[protocol "file"]\nallow = always\n')
    project = Project(tmp_path, WITH_CAPITALS, downloads, GONOPROXY="git.invalid", GIT_CONFIG_GLOBAL=f"{tmp_path}/gitconfig")
    project("get", f"{WITH_CAPITALS}@v{VERSION}")
    project.check()
    (tmp_path / "other").mkdir()
    other = get_from_proxy(tmp_path / "other", packed, WITH_CAPITALS, downloads)
    assert (project.directory / "go.sum").read_text() == (other.directory / "go.sum").read_text()


def test_the_tarball_works_with_a_replace_directive_and_can_be_vendored(packed, downloads, tmp_path):
    project = Project(tmp_path, WITH_CAPITALS, downloads)
    project.replace(packed[WITH_CAPITALS])
    project.check()
    project("mod", "vendor")
    shutil.rmtree(project.directory / "third_party")
    project.check(GOPROXY="off", GOMODCACHE=f"{tmp_path}/empty")
    assert (project.directory / "vendor" / WITH_CAPITALS / "internal/translated/NOTICE").exists()


# ---- the files ----


def test_the_same_sources_give_the_same_archives(packed, tmp_path):
    again = pack(tmp_path, WITH_CAPITALS, env={**os.environ, "TZ": "Asia/Tokyo"}, umask=0o077)
    for ending in (".tar.gz", "-proxy.tar.gz", ".bundle"):
        assert pathlib.Path(again + ending).read_bytes() == pathlib.Path(packed[WITH_CAPITALS] + ending).read_bytes(), ending


def test_another_path_replaces_the_placeholder_everywhere(packed):
    files = [path for path in pathlib.Path(packed[WITH_CAPITALS]).parent.glob("go/**/*") if path.is_file()]
    assert files and not [path for path in files if b"idem.invalid" in path.read_bytes()]


@pytest.mark.parametrize("module", ["idem", "https://example.com/idem", "example.com/idem/v2", "example.com/idem/", "example.com/a./b", "Example.com/idem"])
def test_a_path_that_go_would_refuse_is_refused(module, tmp_path):
    done = subprocess.run([f"{ROOT}/go/pack.py", BUILD, f"--module={module}", f"--into={tmp_path}"], capture_output=True, text=True, check=False)
    assert done.returncode == 2 and "write one such as example.com/team/idem" in done.stderr


def test_the_module_has_nothing_that_serves_only_in_a_clone(packed):
    names = [path.name for path in pathlib.Path(packed[PLACEHOLDER]).parent.glob("go/**/*")]
    assert {name for name in names if re.search("checkout|_test|testdata|py$", name)} == {"example_test.go"}


# ---- platforms and versions ----


@pytest.mark.parametrize("system, machine", [
    ("windows", "amd64"),  # It alone has source of its own. Each platform compiles the engine anew.
    *(pytest.param(*each, marks=pytest.mark.sweep) for each in [
        ("linux", "arm64"), ("linux", "386"), ("darwin", "amd64"), ("darwin", "arm64"), ("windows", "arm64"), ("windows", "386")])])
def test_it_builds_without_cgo(packed, downloads, system, machine, tmp_path):
    project = get_from_proxy(tmp_path, packed, PLACEHOLDER, downloads)
    if machine == "386" and system == "linux" and os.uname().machine == "x86_64":
        project.check("memory:", *list_servers(), GOARCH=machine)
    project("build", "-o", "shop.exe", GOOS=system, GOARCH=machine)
    assert f"GOOS={system}" in project("version", "-m", "shop.exe")


@pytest.mark.sweep
@pytest.mark.skipif(not (WINE / "wine64").exists(), reason="needs wine64")
def test_it_runs_in_wine(packed, downloads, tmp_path):
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    uris = [*list_servers(), f"{list_servers()[0]}&key_file={tmp_path}/keys"]
    environment = {"WINEPREFIX": str(tmp_path / "wine"), "WINEDEBUG": "-all"}
    try:
        run(WINE / "wine64", "wineboot", env=environment)
        library = tmp_path / "wine/drive_c/windows/system32/bcryptprimitives.dll"
        if not library.exists():  # Go takes random bytes from it, but Debian 12's Wine has them only under their older name.
            run("clang", "--target=x86_64-windows-msvc", "-c", "-xc", os.devnull, "-o", "empty.obj", cwd=tmp_path)
            run("lld-link", "-dll", "-noentry", "-export:ProcessPrng=advapi32.SystemFunction036", f"-out:{library}", "empty.obj", cwd=tmp_path)
        get_from_proxy(tmp_path, packed, PLACEHOLDER, downloads).check(*uris, command=[WINE / "wine64"], environment=environment, GOOS="windows")
    finally:
        run(WINE / "wineserver64", "--wait", env=environment)


@pytest.mark.sweep
def test_it_runs_with_the_oldest_go(packed, downloads, tmp_path):
    oldest = re.search(r"^go (1\.\d+)", pathlib.Path(ROOT, "go/go.mod").read_text(), re.M)[1]
    directory = pathlib.Path(BUILD, f"servers/go-{oldest}").resolve()
    run("flock", f"{BUILD}/go-{oldest}.lock", f"{ROOT}/scripts/server", f"go-{oldest}", directory)
    project = get_from_proxy(tmp_path, packed, PLACEHOLDER, downloads, go=directory / "go/bin/go")
    assert f"go{oldest}." in project("version")
    project.check("memory:", *list_servers())


@pytest.mark.sweep
def test_it_runs_with_the_newest_pgx(packed, tmp_path):
    proxy = re.split("[,|]", run(GO, "env", "GOPROXY").strip())[0]
    project = get_from_proxy(tmp_path, packed, PLACEHOLDER, proxy)
    project("get", "github.com/jackc/pgx/v5/pgconn@latest")
    project("mod", "tidy")
    project.check(*list_servers())
