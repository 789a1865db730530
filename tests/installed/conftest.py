"""Idem as its users get it: installed below a prefix, or as packages on a fresh Debian. Each is made once."""
import shutil
import subprocess
import threading

import pytest

from checkout import Checkout
from chroot import Machine, run
from harness.tally import Tally
from prefix import BUILD, MESON, Installed


@pytest.fixture(scope="session")
def installed(tmp_path_factory):
    root = tmp_path_factory.mktemp("destdir")
    run(MESON, "install", "-C", BUILD, "--no-rebuild", "--quiet", "--destdir", root)
    return Installed(root)


@pytest.fixture
def example():
    """The path of an example that was built."""
    def path(name):
        assert (BUILD / "examples" / name).exists(), f"{name} was not built"
        return str(BUILD / "examples" / name)

    return path


def make_packages(directory):
    """Those of a release, which runs "make deb" in its unpacked tarball."""
    checkout = Checkout(directory)
    done = checkout.run("make", "BUILD=build", "release")
    assert done.returncode == 0, done.stderr
    return sorted(checkout.released.glob("*.deb"))


def let_services(directory, code):
    """What packages may do to services: 101 is nothing, 0 all."""
    policy = directory / "usr" / "sbin" / "policy-rc.d"
    policy.write_text(f"#!/bin/sh\nexit {code}\n")
    policy.chmod(0o755)


def make_base(directory):
    """As small as the image debian:12-slim, and like it without services that start when they are installed."""
    run("mmdebstrap", "--variant=minbase", "--dpkgopt=force-unsafe-io", "--dpkgopt=path-exclude=/usr/share/doc/*",
        "--aptopt=APT::Install-Recommends false", "--skip=cleanup/apt", "bookworm", directory)
    let_services(directory, 101)
    return directory


@pytest.fixture(scope="session")
def made(tmp_path_factory):
    """The packages and the base: they wait for different things, and are made side by side."""
    directory = tmp_path_factory.mktemp("debian")
    found = {}

    def base():
        try:
            found["base"] = make_base(directory / "base")
        except AssertionError as trouble:
            found["trouble"] = trouble

    beside = threading.Thread(target=base)
    beside.start()
    try:
        found["packages"] = make_packages(directory / "checkout")
    finally:
        beside.join()
    yield found
    shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture(scope="session")
def packages(made):
    """Their files, by their names, without those for debuggers."""
    named = {path.name.partition("_")[0]: path for path in made["packages"]}
    return {name: path for name, path in named.items() if not name.endswith("-dbgsym")}


@pytest.fixture(scope="session")
def base(made):
    if "trouble" in made:
        raise made["trouble"]
    return made["base"]


@pytest.fixture(scope="session")
def machine(base, packages):
    """A machine that has nginx and a compiler, and the packages where the page has them, not installed."""
    directory = base.parent / "machine"
    subprocess.run(["cp", "-a", "--reflink=auto", base, directory], check=True)
    made = Machine(directory)
    made("apt-get", "install", "-y", "-q", "nginx", "man-db", "gcc", "libc6-dev", "pkgconf")
    let_services(directory, 0)  # from now on nginx reloads when the packages want it
    made.path("etc/apt/apt.conf.d/90yes").write_text('APT::Get::Assume-Yes "true";\n')
    made.path("build/packages").mkdir(parents=True)
    for package in packages.values():
        shutil.copy(package, made.path("build/packages"))
    return made


@pytest.fixture
def tally():
    backend = Tally()
    yield backend
    backend.close()
