"""A program and the installed library: what it is linked to, and what it loads."""
import re
import shutil
import subprocess

import pytest
from harness.postgres import Postgres
from harness.redis import Redis
from prefix import ROOT

ONCE = ROOT / "tests" / "installed" / "once.c"
TOLD = "execute\nreplay\n"


def dynamic(path, entry):
    listed = subprocess.run(["readelf", "-d", path], check=True, capture_output=True, text=True).stdout
    return re.findall(rf"\({entry}\).*\[(.*)\]", listed)


@pytest.fixture(name="once", scope="module")
def _once(installed, tmp_path_factory):
    return installed.build(ONCE, tmp_path_factory.mktemp("once") / "once", *installed.flags("--libs"))


def test_a_program_names_the_library_by_its_soname(installed, once):
    assert dynamic(installed.libraries / "libidem.so", "SONAME") == ["libidem.so.0"]
    assert "libidem.so.0" in dynamic(once, "NEEDED")


def test_who_keeps_keys_on_the_machine_needs_no_library_of_servers(installed, once, tmp_path):
    assert not [name for name in dynamic(installed.libraries / "libidem.so", "NEEDED")
                if re.match("libpq|libhiredis|libssl", name)]
    bare = tmp_path / "lib"
    bare.mkdir()
    shutil.copy(installed.libraries / "libidem.so.0", bare)
    for uri in ("memory:", f"lmdb:{tmp_path}/keys"):
        run = installed.run(once, uri, libraries=bare)
        assert (run.stdout, run.returncode) == (TOLD, 0), run.stderr


@pytest.mark.parametrize("uri, plugin, package", [
    ("redis://127.0.0.1", "libidem-redis.so", "libidem0-redis"),
    ("postgres://127.0.0.1/idem", "libidem-postgres.so", "libidem0-postgres")])
def test_a_missing_plugin_is_named_with_its_package(installed, once, tmp_path, uri, plugin, package):
    shutil.copy(installed.libraries / "libidem.so.0", tmp_path)
    run = installed.run(once, uri, libraries=tmp_path)
    assert run.returncode == 1
    assert f"{tmp_path}/libidem0/{plugin} is missing" in run.stderr
    assert f"install the package {package}" in run.stderr


def test_a_damaged_plugin_is_named_with_its_package(installed, once, tmp_path):
    shutil.copy(installed.libraries / "libidem.so.0", tmp_path)
    (tmp_path / "libidem0").mkdir()
    (tmp_path / "libidem0" / "libidem-redis.so").write_bytes(b"")
    run = installed.run(once, "redis://127.0.0.1", libraries=tmp_path)
    assert run.returncode == 1
    assert f"{tmp_path}/libidem0/libidem-redis.so" in run.stderr
    assert "reinstall the package libidem0-redis" in run.stderr


def test_a_plugin_of_another_version_is_refused(installed, once, tmp_path):
    shutil.copy(installed.libraries / "libidem.so.0", tmp_path)
    (tmp_path / "libidem0").mkdir()
    source = tmp_path / "plugin.c"
    source.write_text('const char *const idem_plugin[] = {"9.9.9"};\n', encoding="utf-8")
    subprocess.run(["cc", "-shared", "-fPIC", source, "-o", tmp_path / "libidem0" / "libidem-postgres.so"], check=True)
    run = installed.run(once, "postgres://127.0.0.1/idem", libraries=tmp_path)
    assert run.returncode == 1
    assert "has version 9.9.9, but libidem has " in run.stderr
    assert "install the matching version of the package libidem0-postgres" in run.stderr


def test_plugins_are_found_after_chdir_with_a_relative_library_path(installed, tmp_path):
    source = tmp_path / "moving.c"
    source.write_text("""#include <stdio.h>
#include <unistd.h>
#include <idem/open.h>
int main(int argc, char **argv)
{
    char why[512] = "chdir";
    if (argc == 2 && chdir("/") == 0 && idem_store_check(&(struct idem_store_options){.uri = argv[1]}, why, sizeof why) == IDEM_OK)
        return 0;
    fputs(why, stderr);
    return 1;
}
""", encoding="utf-8")
    program = installed.build(source, tmp_path / "moving", *installed.flags("--libs"))
    for uri in ("redis://127.0.0.1", "postgres://127.0.0.1/idem"):
        run = installed.run("env", "-C", installed.libraries.parent, program, uri, libraries=installed.libraries.name)
        assert (run.stderr, run.returncode) == ("", 0)


def test_a_plugin_exports_one_symbol(installed):
    for plugin in (installed.libraries / "libidem0").iterdir():
        listed = subprocess.run(["nm", "-D", "--defined-only", plugin], check=True, capture_output=True, text=True)
        assert [line.split()[2] for line in listed.stdout.splitlines()] == ["idem_plugin"]


@pytest.fixture(name="archive_program", scope="module")
def _archive_program(installed, tmp_path_factory):
    libraries = ["-l:libidem.a" if name == "-lidem" else name for name in installed.flags("--static", "--libs")]
    return installed.build(ONCE, tmp_path_factory.mktemp("static") / "once", *libraries)


@pytest.fixture(name="either", params=["shared", "static"])
def _either(request, once, archive_program):
    return once if request.param == "shared" else archive_program


def test_the_static_library_needs_no_other_file_of_idem(installed, archive_program, tmp_path):
    assert "libidem.so.0" not in dynamic(archive_program, "NEEDED")
    run = installed.run(archive_program, "memory:", libraries=tmp_path)
    assert (run.stdout, run.returncode) == (TOLD, 0), run.stderr


def test_redis_keeps_keys(installed, either):
    redis = Redis()
    try:
        run = installed.run(either, f"unix:{redis.socket}")
        assert (run.stdout, run.returncode) == (TOLD, 0), run.stderr
    finally:
        redis.stop()


def test_postgres_keeps_keys(installed, either):
    postgres = Postgres()
    try:
        postgres.need("idem")
        run = installed.run(either, f"postgres://gateway@127.0.0.1:{postgres.port}/postgres")
        assert (run.stdout, run.returncode) == (TOLD, 0), run.stderr
    finally:
        postgres.stop()


def test_a_uri_that_makes_no_sense_to_the_plugin_is_refused(installed, once):
    for uri in ("redis://", "postgres://127.0.0.1/idem?connections=99"):
        run = installed.run(once, uri)
        assert run.returncode == 1
        assert run.stderr.startswith("invalid argument: ")
