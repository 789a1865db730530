"""What each goal of make builds, also on a machine that lacks something and after an interrupted run.

test_debian_source.py has the cases that need apt.
"""
import json
import os
import pathlib
import shutil
import subprocess
import sys

import pytest

from prefix import BUILD, ROOT

TEST_MODULE = "nginx/ngx_http_idempotency_module.so"
PACKAGED_MODULE = "packaging/ngx_http_idempotency_module.so"


def run(*command, **environment):
    return subprocess.run(command, cwd=ROOT, env={**os.environ, "MESON_OPTIONS": "", **environment}, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def link_all(directories, to, but):
    to.mkdir()
    for directory in directories.strip().split(":"):
        for path in pathlib.Path(directory).absolute().glob("*"):
            if path.name not in but and not (to / path.name).is_symlink():
                (to / path.name).symlink_to(path)
    return str(to)


@pytest.fixture
def without_cmocka(tmp_path):
    directories = run("pkg-config", "--variable=pc_path", "pkg-config").stdout
    return {"PKG_CONFIG_LIBDIR": link_all(directories, tmp_path / "pc", but={"cmocka.pc"}), "CMAKE": "false"}


def configure(goal, build, **environment):
    """Runs the build step of a goal of the Makefile, but compiles nothing."""
    recipe = run("make", "-n", goal, f"BUILD={build}", "MESON_OPTIONS=-Dnginx=disabled").stdout
    step, = (line for line in recipe.splitlines() if line.startswith("scripts/build.py"))
    return run(*step.split(), "build.ninja", **environment)


@pytest.mark.release
def test_a_package_that_arrives_after_meson_was_configured_is_used(tmp_path, without_cmocka):
    build = tmp_path / "build"
    assert configure("build", build, **without_cmocka).returncode == 0
    assert "test_guard" not in (build / "build.ninja").read_text()

    refused = configure("test", build, **without_cmocka)
    assert refused.returncode != 0 and '"cmocka" not found' in refused.stdout and refused.stdout.count("\n") <= 3

    assert configure("test", build).returncode == 0
    assert "test_guard" in (build / "build.ninja").read_text()
    assert configure("test", build).stdout == ""


@pytest.mark.release
def test_a_half_configured_build_is_configured_again(tmp_path):
    (tmp_path / "meson-private").mkdir()
    shutil.copy(BUILD / "meson-private/coredata.dat", tmp_path / "meson-private")
    done = configure("build", tmp_path)
    assert done.returncode == 0 and (tmp_path / "build.ninja").exists(), done.stdout


@pytest.mark.release
def test_half_written_headers_of_nginx_are_written_again(tmp_path):
    header = tmp_path / "objs/ngx_auto_config.h"
    header.parent.mkdir()
    header.touch()
    source = (BUILD / "nginx/headers/src").resolve().parent
    assert run("nginx/generate-headers.sh", source, tmp_path).returncode == 0
    assert "NGX_USER" in header.read_text()


def test_without_apt_one_sentence_names_all_that_is_missing(tmp_path, without_cmocka):
    path = link_all(os.environ["PATH"], tmp_path / "bin", but={"apt-get", "jq"})
    assert run("scripts/need", "build", PATH=path).returncode == 0
    refused = run("scripts/need", "build", "test", PATH=path, **without_cmocka)
    assert refused.returncode == 1 and refused.stdout.count("\n") == 1
    assert "cmocka (library)" in refused.stdout and "jq (program)" in refused.stdout and "jansson" not in refused.stdout


def read_output(*command, **environment):
    done = run(*command, **environment)
    assert done.returncode == 0, done.stdout
    return done.stdout


@pytest.fixture(scope="module")
def configured(tmp_path_factory):
    """A build directory with the default options, in which nothing is compiled."""
    build = tmp_path_factory.mktemp("configured")
    headers = shutil.copytree(BUILD / "nginx/headers", build / "nginx/headers", symlinks=True)
    read_output("scripts/build.py", build, f"-Dnginx_source={(headers / 'src').readlink().parent}", "build.ninja", CFLAGS="", LDFLAGS="")
    return build


def list_commands(build, recipe):
    """Returns all that Ninja would run for a recipe."""
    step, = (line.split() for line in recipe.splitlines() if line.startswith("scripts/build.py"))
    return read_output("ninja", "-C", build, "-t", "commands", *(word for word in step[2:] if not word.startswith("-D")))


@pytest.mark.release
def test_the_demo_compiles_the_library_once(configured):
    commands = list_commands(configured, read_output("make", "-n", "demo"))
    assert commands.count("/src/engine/step.c\n") == 1 and "-flto" not in commands


@pytest.mark.release
def test_the_installed_and_bundled_module_has_link_time_optimization(configured):
    installed = json.loads((configured / "meson-info/intro-installed.json").read_bytes())
    module, = (path for path in installed if path.endswith("/ngx_http_idempotency_module.so"))
    assert module in read_output("make", "-n", "bundle", f"BUILD={configured}").split()
    commands = read_output("ninja", "-C", configured, "-t", "commands", os.path.relpath(module, configured)).splitlines()
    compiled = [command for command in commands if command.endswith(("/src/engine/step.c", "/nginx/flow/claim.c"))]
    assert len(compiled) == 2 and all("-flto" in command for command in [*compiled, commands[-1]])


@pytest.mark.parametrize("tier, part, needed, needless", [
    ("test", "protocol", [TEST_MODULE, "cli/idem", "tests/calls/guarded"], [PACKAGED_MODULE, "tests/unit/test_step", "node/idem.node"]),
    ("test", "c", ["tests/stores/test_lmdb_conformance"], [TEST_MODULE, "tests/stores/test_lmdb_power"]),
    ("test", "installed", ["src/libidem0/libidem-redis.so", "examples/payments"], [PACKAGED_MODULE]),
    ("ci", "node", ["node/idem.node"], [PACKAGED_MODULE]),
    ("release", "installed", [PACKAGED_MODULE], []),
    ("release", "lmdb", [PACKAGED_MODULE], ["tests/unit/test_step"]),
])
@pytest.mark.release
def test_a_part_builds_only_what_it_needs(configured, tier, part, needed, needless):
    commands = list_commands(configured, read_output("scripts/test.py", "--dry-run", f"--tier={tier}", configured, part))
    assert [target for target in needed + needless if f" -o {target} " in commands] == needed


@pytest.mark.ci
@pytest.mark.parametrize("tier", ["test", "ci", "release", "sweep"])
def test_each_tier_can_be_built_alone(configured, tier):
    assert list_commands(configured, read_output("scripts/test.py", "--dry-run", f"--tier={tier}", configured))


@pytest.mark.ci
def test_ci_compiles_the_library_once_for_the_machine(configured):
    recipe = read_output("scripts/test.py", "--dry-run", "--tier=test", "--tier=ci", configured)
    assert list_commands(configured, recipe).count("/src/engine/claim.c\n") == 1


@pytest.mark.release
def test_only_the_packages_run_the_recipe_that_downloads_tools(configured):
    for recipe in (read_output("make", "-n", "build"), read_output("make", "-n", "demo"),
                   read_output("scripts/test.py", "--dry-run", "--tier=test", configured)):
        assert "wasm/build.py" not in list_commands(configured, recipe) and "python/pack" not in recipe
    recipe = read_output("scripts/test.py", "--dry-run", "--tier=ci", configured, "python")
    assert "wasm/build.py" in list_commands(configured, recipe) and "python/pack" in recipe


def test_benchmarks_take_only_an_up_to_date_packaged_module(tmp_path):
    def choose(given):
        return run(sys.executable, "-c", "import sys; sys.path.append('bench'); import servers; print(servers.module_of(sys.argv[1]))", given).stdout

    source, quick, packaged = tmp_path / "source", tmp_path / TEST_MODULE, tmp_path / PACKAGED_MODULE
    source.touch()
    (tmp_path / "build.ninja").write_text(f"rule cp\n command = cp $in $out\nbuild {TEST_MODULE}: cp source\nbuild {PACKAGED_MODULE}: cp source\n")
    read_output("ninja", "-C", tmp_path, TEST_MODULE)
    assert f"{packaged} does not exist" in choose(tmp_path)
    read_output("ninja", "-C", tmp_path)
    assert choose(tmp_path) == choose(packaged) == f"{packaged}\n"
    assert "lacks link-time optimization" in choose(quick)

    later = packaged.stat().st_mtime + 1
    os.utime(quick, (later, later))
    assert choose(tmp_path) == f"{packaged}\n"
    os.utime(source, (later, later))
    assert "is out of date" in choose(tmp_path)
