"""The engine's recipe as a guest on a user's machine, and the packages in a clone."""
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
import zipfile

import pytest

from checkout import ENVIRONMENT, Checkout
from chroot import run
from harness.go_service import GO
from harness.manual import read
from harness.python_package import find_bare_python
from prefix import ROOT

pytestmark = pytest.mark.release


def fail(*command, cwd=ROOT, **variables):
    done = subprocess.run(command, cwd=cwd, env={**ENVIRONMENT, **variables}, capture_output=True, text=True, check=False)
    assert done.returncode != 0, done.stdout + done.stderr
    return done.stdout + done.stderr


# ---- the cache ----

STEP = """
from recipe.cache import make_once
def make(into):
    (into / "result").write_text("half")
    print("making", flush=True)
    (into / "result").write_text(input())
print((make_once("step", 1, "working", make) / "result").read_text())
"""


def start_step(cache, **variables):
    return subprocess.Popen([sys.executable, "-c", STEP], cwd=ROOT / "wasm", env={"IDEM_BUILD_CACHE": cache, **variables}, text=True,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


@pytest.mark.parametrize("is_killed, expected", [(False, "first\n"), (True, "making\nsecond\n")])
def test_a_second_build_waits_and_works_only_if_the_first_is_killed(tmp_path, is_killed, expected):
    with start_step(tmp_path) as first:
        assert first.stdout.readline() == "making\n"
        second = start_step(tmp_path)
        assert "waiting for another build" in second.stderr.readline()
        if is_killed:
            first.kill()
        first.communicate("first")
    assert second.communicate("second")[0] == expected
    assert len(list(tmp_path.rglob("result"))) == 1


def test_results_that_were_not_used_for_a_month_are_removed(tmp_path):
    old, recent = tmp_path / "step/result-old", tmp_path / "step/result-recent"
    old.mkdir(parents=True)
    recent.mkdir()
    os.utime(old, (0, 0))
    start_step(tmp_path).communicate("new")
    assert recent.exists() and not old.exists()


def test_a_user_without_a_home_can_build(tmp_path):
    printed, said = start_step("", HOME=os.devnull, TMPDIR=tmp_path).communicate("built")
    assert printed == "making\nbuilt\n" and "IDEM_BUILD_CACHE" in said and not list(tmp_path.iterdir())


def test_progress_reaches_the_terminal_although_pip_hides_a_builds_output(tmp_path):
    in_terminal = [sys.executable, "-c", "import pty, sys; pty.spawn(sys.argv[1:])"]
    program = "import checkout; checkout.get_requires_for_build_sdist()"
    shown = run(*in_terminal, "sh", "-c", f'"$0" -c "{program}" > /dev/null 2>&1', sys.executable,
                cwd=ROOT / "python", env={**ENVIRONMENT, "IDEM_BUILD_CACHE": tmp_path})
    assert "idem: downloading ziglang" in shown


# ---- tools and prerequisites ----


def test_the_users_index_is_used_and_a_tool_with_another_hash_is_refused(tmp_path):
    version = json.loads(read("wasm/tools/pypi.json"))["ziglang"]["version"]
    with zipfile.ZipFile(tmp_path / f"ziglang-{version}-py3-none-any.whl", "w") as wheel:
        wheel.writestr("ziglang/zig", "another")
        for name, text in ("METADATA", f"Metadata-Version: 2.1\nName: ziglang\nVersion: {version}"), ("WHEEL", "Wheel-Version: 1.0"), ("RECORD", ""):
            wheel.writestr(f"ziglang-{version}.dist-info/{name}", text)
    settings = {"IDEM_BUILD_CACHE": tmp_path / "cache", "PIP_FIND_LINKS": tmp_path}
    said = fail(sys.executable, "wasm/build.py", tmp_path / "idem.wasm", PIP_NO_INDEX="1", PIP_REQUIRE_VIRTUALENV="1", **settings)
    assert f"downloading ziglang=={version}" in said and "differ from their hash" in said
    assert "differ from their hash" in fail(find_bare_python(), "-m", "pip", "wheel", "--no-index", ROOT / "python", cwd=tmp_path, **settings)


def test_each_tool_has_a_hash_and_a_publisher_and_no_registry():
    locked = {name.rpartition("/")[2]: pin for name, pin in json.loads(read("wasm/tools/package-lock.json"))["packages"].items() if name}
    assert all("integrity" in pin and "resolved" not in pin for pin in locked.values())
    for name in *locked, *json.loads(read("wasm/tools/pypi.json")), *re.findall(r"^tool (.*)", read("wasm/tools/go.mod"), re.M):
        assert f"| `{name}` |" in read("wasm/README.md")


@pytest.mark.parametrize("words, variables, cure", [
    (["-S", "node/prepare.py"], {}, "Install pip"),
    (["go/pack.py", "--in-place"], {}, "needs Go 1.27"),
    (["python/checkout.py"], {"CC": "no-such-cc"}, "Name gcc or clang"),
    (["scripts/test_packages.py", "build", "python", "node"], {}, "needs Node 26"),
    (["-c", "import sys; sys.path[0] = 'python'; import checkout; sys.platform = 'darwin'; checkout.get_requires_for_build_wheel()"], {}, "xcode-select"),
])
def test_a_missing_prerequisite_is_named_before_any_work(tmp_path, words, variables, cure):
    (tmp_path / "env").symlink_to(shutil.which("env"))
    said = fail(find_bare_python(), *words, PATH=tmp_path, IDEM_BUILD_CACHE=tmp_path / "cache", **variables)
    assert cure in said and "Traceback" not in said and not list(tmp_path.glob("cache/*"))


def test_debians_python_is_refused_before_any_work(tmp_path):
    for words in ["-m", "pip", "wheel", "--no-index", ROOT / "python"], [ROOT / "scripts/test_packages.py", "build", "python"]:
        assert re.search(r"needs? [pP]ython3? 3\.15 or later", fail(sys.executable, *words, cwd=tmp_path, IDEM_BUILD_CACHE=tmp_path / "cache"))
    assert not list(tmp_path.glob("cache/*"))


def test_the_metadata_is_read_as_a_parser_of_toml_reads_it():
    program = "import checkout, json; print(json.dumps([*map(checkout.read_table, ['project', 'project.optional-dependencies'])]))"
    project, extras = json.loads(run(sys.executable, "-c", program, cwd=ROOT / "python"))
    assert {**project, "optional-dependencies": extras} == tomllib.loads(read("python/pyproject.toml"))["project"]


# ---- a clone ----


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    return Checkout(tmp_path_factory.mktemp("clone") / "with a space")


@pytest.fixture
def clone(checkout):
    checkout.git("clean", "-dfx")
    yield checkout.directory
    assert checkout.git("status", "--porcelain") == ""


@contextlib.contextmanager
def changed(path, old="\n", new="\n\n"):
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new, 1))
    try:
        yield
    finally:
        path.write_text(text)


def test_git_has_no_generated_code(clone):
    assert not [path for path in clone.rglob("*") if path.suffix in (".wasm", ".so") or path.name == "engine.dat"]
    assert not [path for path in clone.rglob("*.go") if re.search(r"^// Code generated", path.read_text("utf-8"), re.M)]


@pytest.mark.parametrize("folder, command", [
    ("python", [ROOT / "scripts/python", "-c", "from idem_middleware import Idem; Idem('memory:?size=1g', ttl='1d').once('a', key=lambda: 'a')(lambda: 1)()"]),
    ("node", ["node", "-e", "const idem = require('.').createIdem({ store: 'memory:' }); idem.ready().then(() => idem.close())"]),
])
def test_a_missing_or_old_engine_names_the_command_that_builds_it(clone, folder, command):
    cure = re.search(r"not built yet. Run: (python3 .*\.py.)", fail(*command, cwd=clone / folder))[1]
    run("sh", "-c", cure, cwd="/")
    with changed(clone / "src/engine/step.c"):
        assert f"older than src/engine/step.c. Run: {cure}" in fail(*command, cwd=clone / folder)
    run(*command, cwd=clone / folder)


def test_go_names_the_command_for_a_missing_engine(clone):
    assert "run__go_generate" in fail(GO, "build", "./internal/wire", cwd=clone / "go")
    run(GO, "generate", cwd=clone / "go")
    run(GO, "build", "./internal/wire", cwd=clone / "go")


@pytest.mark.sweep  # Go compiles the engine anew for each folder.
def test_go_names_the_command_for_an_old_engine(clone):
    run(GO, "generate", cwd=clone / "go")
    with changed(clone / "helpers/go/idem.go"):
        said = fail(GO, "test", "-run=TestTheEngineIs", cwd=clone / "go")
    assert "WARN idem: the engine is older than helpers/go/idem.go. Run: go generate" in said


def test_a_changed_header_or_embedded_file_gets_into_the_engine(clone, tmp_path):
    """The cache has objects of the same C files from another checkout."""
    run(ROOT / "wasm/build.py", tmp_path / "idem.wasm")
    with changed(clone / "wasm/libpq/options.h", "#", "#error it has changed\n#"):
        assert "it has changed" in fail(clone / "wasm/build.py", tmp_path / "idem.wasm")
    with changed(clone / "contracts/stripe.conf", "# ", "# it has changed"):
        run(clone / "wasm/build.py", tmp_path / "idem.wasm")
    assert b"it has changed" in (tmp_path / "idem.wasm").read_bytes()


def test_an_editable_install_follows_the_clone_and_adds_no_other_module(clone, tmp_path):
    python = tmp_path / "bin/python"
    run(find_bare_python(), "-m", "venv", "--without-pip", tmp_path)
    run(find_bare_python(), "-m", "pip", "--python", python, "install", "-e", clone / "python")
    with changed(clone / "python/idem_middleware/__init__.py", "\nfrom", "\nprint('edited')\nfrom"):
        assert run(python, "-I", "-c", "import idem_middleware") == "edited\n"
    with changed(clone / "python/runner.c"):
        assert "older than python/runner.c" in fail(python, "-I", "-c", "import idem_middleware")
    assert "No module named" in fail(python, "-I", "-c", "import backend")


def test_make_built_keeps_earlier_commits_and_other_languages(clone, tmp_path):
    def commit(language):
        run("make", "built", f"BUILT={tmp_path}", f"LANGUAGES={language}", cwd=clone)
        return int(run("git", "rev-list", "--count", "main", cwd=tmp_path, env=ENVIRONMENT))

    (clone / "node/lib/gone.js").touch()
    assert commit("node") == 1
    (clone / "node/lib/gone.js").unlink()
    assert [commit("python"), commit("node"), commit("node")] == [2, 3, 3]
    names = run("git", "ls-tree", "-r", "--name-only", "main", cwd=tmp_path, env=ENVIRONMENT)
    assert "python/PKG-INFO" in names and "index.js" in names and not re.search("gone.js|tests?/", names)
    assert "no bare repository" in fail("make", "built", "BUILT=.git", cwd=clone)


def test_make_built_continues_main_in_a_clone_of_a_host_whose_default_is_master(clone, tmp_path):
    def git(*words):
        return run("git", *words, cwd=tmp_path, env=ENVIRONMENT)

    run("make", "built", f"BUILT={tmp_path}/first", "LANGUAGES=node", cwd=clone)
    git("init", "--bare", "--initial-branch=master", "host")
    git("-C", "first", "push", "../host", "main")
    git("clone", "--bare", "host", "restored")
    with changed(clone / "node/README.md"):
        run("make", "built", f"BUILT={tmp_path}/restored", "LANGUAGES=node", cwd=clone)
    git("-C", "restored", "push", "../host", "main")
    assert git("-C", "host", "rev-list", "--count", "main") == "2\n"


def test_a_clone_has_the_same_sources_although_git_is_set_to_convert_line_ends(checkout, tmp_path):
    checkout.git("clone", "--config=core.autocrlf=true", ".", tmp_path)
    for name in "contracts/stripe.conf", "src/engine/step.c":
        assert (tmp_path / name).read_bytes() == (ROOT / name).read_bytes()
