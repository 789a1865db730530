"""make release: its refusals, the version, and the tarball. test_debian_packages.py has the packages."""
import os
import re
import subprocess
import tarfile

import pytest

from checkout import VERSION, Checkout
from chroot import run
from prefix import BUILD, ROOT

pytestmark = pytest.mark.release

TARBALL = f"idem-{VERSION}.tar.gz"
WITHOUT_PACKAGES = ["packaging/release", "--no-packages", "build"]
REPEATED_IN = {"CHANGELOG.md", "packaging/debian/changelog", "packaging/Containerfile", "packaging/helm/Chart.yaml", "packaging/sidecar.yaml",
               "helpers/go/idem.go", "helpers/java/pom.xml", "helpers/node/package.json", "helpers/php/composer.json",
               "helpers/python/pyproject.toml", "python/pyproject.toml", "helpers/go/README.md", "helpers/java/README.md",
               "node/package.json", "package.json",
               "src/libidem.map", "packaging/debian/libidem0.symbols"}


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path / "a checkout")


def refusal(checkout):
    done = checkout.run(*WITHOUT_PACKAGES)
    assert done.returncode == 1 and done.stderr.endswith("No release was made.\n"), done.stderr
    assert not checkout.released.exists()
    return done.stderr


def tarball(checkout, **more):
    done = checkout.run(*WITHOUT_PACKAGES, **more)
    assert done.returncode == 0, done.stderr
    return checkout.released / TARBALL


def test_the_sources_and_what_is_built_have_one_version():
    assert run(ROOT / "packaging/version") == f"{VERSION}\n"
    assert run(BUILD / "cli/idem", "--version").startswith(f"idem {VERSION}\n")
    assert f"Idem {VERSION}" in run("man", "-l", BUILD / "cli/idem.1")


def test_changed_and_new_files_are_refused_by_name(checkout):
    checkout.git("config", "status.showUntrackedFiles", "no")
    checkout.replace("README.md", "Idem", "Item")
    (checkout.directory / "src/new.c").touch()
    assert "commit or remove them:\n M README.md\n?? src/new.c\n" in refusal(checkout)


def test_each_file_with_another_version_is_named(checkout):
    checkout.replace("meson.build", VERSION, "99.0.0")
    checkout.commit()
    assert set(re.findall(rf"^(\S+) has {VERSION}, but meson.build has 99.0.0: .*99.0.0", refusal(checkout), re.M)) == REPEATED_IN


@pytest.mark.parametrize("name, old, new, cure", [
    ("meson.build", VERSION, "1.0", "write MAJOR.MINOR.PATCH"),
    ("helpers/java/pom.xml", VERSION, f"{VERSION}-SNAPSHOT", f"write {VERSION} there"),
    ("helpers/node/package.json", '"version"', '"edition"', "has no version"),
    ("CHANGELOG.md", "\n## ", "\n## Not released\n\n## ", 'write "## VERSION - YYYY-MM-DD"'),
    ("CHANGELOG.md", "\n## ", f"\n## {VERSION} - unreleased\n\n## ", 'write "## VERSION - YYYY-MM-DD"'),
    ("packaging/debian/libidem0.symbols", "IDEM_0.2 0.2.0", "IDEM_0.2 0.1.0", '" (symver)IDEM_0.2 0.2.0"'),
    ("src/libidem.map", "IDEM_0.2 {", "IDEM_99.0 {", "raise the version to 99.0.0"),
])
def test_a_wrong_version_is_refused_with_the_cure(checkout, name, old, new, cure):
    checkout.replace(name, old, new)
    checkout.commit()
    said = refusal(checkout)
    assert said.startswith(name) and cure in said


def test_a_tagged_version_is_made_from_that_commit_only(checkout):
    checkout.git("tag", "-a", "-m", "Released", f"v{VERSION}")
    checkout.commit()
    assert f"v{VERSION} names another commit" in refusal(checkout)
    checkout.git("checkout", f"v{VERSION}")
    assert tarball(checkout).exists()


def test_an_unpacked_tarball_does_not_release_the_repository_around_it(checkout):
    run("tar", "-xf", tarball(checkout), "-C", checkout.released)
    done = subprocess.run(WITHOUT_PACKAGES, cwd=checkout.released / f"idem-{VERSION}", capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "run this in a git clone" in done.stderr


def test_packages_that_fail_leave_no_release(checkout):
    tarball(checkout)
    checkout.replace("Makefile", "\ndeb:\n", "\ndeb:\n\tfalse\n")
    checkout.commit()
    done = checkout.run("make", "BUILD=build", "release")
    assert done.returncode != 0 and "The packages could not be built" in done.stderr
    assert not checkout.released.exists()


def test_the_tarball_has_the_committed_files_and_the_repository_stays_as_it_is(checkout):
    references = checkout.git("show-ref")
    with tarfile.open(tarball(checkout)) as archive:
        files = {member.name: member for member in archive if not member.isdir()}
    assert set(files) == {f"idem-{VERSION}/{name}" for name in checkout.git("ls-files", "-z").split("\0")[:-1]}
    assert [files[f"idem-{VERSION}/{name}"].mode for name in ("LICENSE", "scripts/need")] == [0o644, 0o755]
    assert run("sha256sum", "--check", "SHA256SUMS", cwd=checkout.released).startswith(f"{TARBALL}: ")
    assert checkout.git("show-ref") == references and checkout.git("status", "--porcelain") == ""


def test_one_commit_gives_the_same_tarball_whatever_the_settings_and_times(checkout):
    first = tarball(checkout).read_bytes()
    assert first[4:8] == bytes(4), "gzip has recorded the time"
    checkout.git("config", "tar.umask", "user")
    checkout.git("config", "core.autocrlf", "true")
    os.utime(checkout.directory / "README.md", (1, 1))
    assert tarball(checkout, umask=0o077).read_bytes() == first
