"""What the packages are."""
import os
import re
import subprocess

import pytest

from checkout import VERSION
from chroot import run
from container import assert_charges_once, run_gateway, with_bundle
from fresh import copy_of
from vendoring import fetch

pytestmark = pytest.mark.release

NAMES = {"idem", "libidem0", "libidem0-redis", "libidem0-postgres", "libidem-dev", "libidem-microhttpd0", "libidem-microhttpd-dev",
         "libnginx-mod-http-idempotency"}


def field(package, name):
    return run("dpkg-deb", "--field", package, name).strip()


def test_they_have_the_version_that_meson_has(packages):
    assert {name: field(path, "Version") for name, path in packages.items()} == {name: VERSION for name in NAMES}


def test_the_release_has_the_manual_as_a_site(packages):
    listed = run("tar", "-tf", packages["idem"].parent / f"idem-{VERSION}-manual.tar.gz").split()
    assert {f"idem-{VERSION}-manual/{name}" for name in ("index.html", "docs/reference/warnings.html", "search/embedded.js")} <= set(listed)


def test_each_file_of_the_release_has_its_checksum(packages):
    release = packages["idem"].parent
    checked = {line.partition(":")[0] for line in run("sha256sum", "--check", "SHA256SUMS", cwd=release).splitlines()}
    assert checked == {path.name for path in release.iterdir()} - {"SHA256SUMS"}
    assert {f"idem-{VERSION}.tar.gz", f"idem-middleware-{VERSION}.tgz"} <= checked


def test_the_release_has_four_addons_and_two_bundles(packages):
    release = packages["idem"].parent
    listed = run("tar", "-tf", release / f"idem-middleware-{VERSION}.tgz")
    assert set(re.findall(r"linux-(.*)/idem-postgres.node", listed)) == {"x64", "x64-musl", "arm64", "arm64-musl"}
    assert {path.name for path in release.glob("*-linux-*")} == {f"idem-{VERSION}-linux-{machine}.tar.gz" for machine in ("x86_64", "aarch64")}


def test_the_release_has_seven_wheels_and_their_source(packages):
    release = packages["idem"].parent
    assert len(list(release.glob(f"idem_middleware-{VERSION}-py3-none-*.whl"))) == 7
    assert (release / f"idem_middleware-{VERSION}.tar.gz").exists()


def test_the_registries_tools_accept_the_release(packages):
    """Neither command sends anything. tests/go/test_packaging.py installs Go's module from its proxy."""
    release = packages["idem"].parent
    assert len(list(release.glob("*-manylinux2014_*.whl"))) == 2
    assert run(fetch("twine==7.0.0") / "twine", "check", "--strict", *release.glob("idem_middleware-*")).count("PASSED") == 8
    for name in "idem-middleware", "idem-transaction":
        assert f"+ {name}@{VERSION}" in run("npm", "publish", "--dry-run", "--offline", release / f"{name}-{VERSION}.tgz")


def test_the_release_has_the_go_module_in_three_forms(packages):
    release = packages["idem"].parent
    assert {path.name for path in release.glob("idem-go-*")} == {f"idem-go-{VERSION}{ending}" for ending in (".tar.gz", "-proxy.tar.gz", ".bundle")}
    assert "idem/internal/translated/engine.go" in run("tar", "-tf", release / f"idem-go-{VERSION}.tar.gz").split()


@pytest.mark.parametrize("suite", ["only a shell", "trixie"])
def test_the_bundle_of_the_release_executes_a_charge_once(packages, base, machines, tally, tmp_path, suite):
    """Debian 13 has a newer glibc and OpenSSL than the bundle."""
    bundle, = packages["idem"].parent.glob(f"idem-{VERSION}-linux-{os.uname().machine}.tar.gz")
    root = machines / f"bundle on {suite}"
    if suite == "trixie":
        copy_of(base(suite), root)("apt-get", "install", "ca-certificates", "libnss-myhostname")
    system = with_bundle(root, bundle)
    system.write("/etc/hosts", "127.0.0.1 api.test\n")
    with run_gateway(system, tmp_path, f"http://api.test:{tally.port}") as gateway:
        assert_charges_once(gateway, tally)


def test_lintian_finds_neither_errors_nor_warnings(packages):
    changes, = next(iter(packages.values())).parent.glob("*.changes")
    lintian = subprocess.run(["lintian", "--no-cfg", "--allow-root", "--fail-on", "error,warning", changes],
                             capture_output=True, text=True, check=False)
    assert lintian.returncode == 0 and lintian.stdout == "", lintian.stdout + lintian.stderr


def exported(package, directory):
    run("dpkg-deb", "--control", package, directory)
    return re.findall(r"^ ([a-z]\S+)@\S+ \S+$", (directory / "symbols").read_text(), re.M)


def test_the_libraries_export_their_own_names_alone(packages, tmp_path):
    names = exported(packages["libidem0"], tmp_path / "libidem0")
    assert len(names) > 50 and all(name.startswith("idem_") for name in names), names
    names = exported(packages["libidem-microhttpd0"], tmp_path / "adapter")
    assert len(names) > 5 and all(name.startswith("idem_mhd_") for name in names), names


def test_who_keeps_keys_in_lmdb_needs_no_library_of_a_server(packages):
    assert "libpq" not in field(packages["libidem0"], "Depends")
    assert "libpq" in field(packages["libidem0-postgres"], "Depends")


def test_nothing_depends_on_a_shared_hiredis(packages):
    assert not [name for name, path in packages.items() if name != "libidem-dev" and "hiredis" in field(path, "Depends")]
