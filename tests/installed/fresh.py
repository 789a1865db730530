"""A minimal Debian, and a person who follows our pages on it."""
import os
import shlex

from chroot import Machine, run
from harness.manual import fences


def let_services(directory, code):
    """What packages may do to services: 101 is nothing, 0 all."""
    policy = directory / "usr" / "sbin" / "policy-rc.d"
    policy.write_text(f"#!/bin/sh\nexit {code}\n")
    policy.chmod(0o755)


def make_base(directory, suite):
    """As small as the image debian:12-slim, and like it without services that start when they are installed."""
    assert os.geteuid() == 0, 'this test needs root: run make with sudo'
    run("unshare", "--mount", "mmdebstrap", "--variant=minbase", "--dpkgopt=force-unsafe-io", "--dpkgopt=path-exclude=/usr/share/doc/*",
        "--dpkgopt=path-include=/usr/share/doc/*/copyright", "--aptopt=APT::Install-Recommends false", "--skip=cleanup/apt", suite, directory)
    let_services(directory, 101)
    with open("/etc/hosts", encoding="utf-8") as hosts:
        (directory / "etc/hosts").write_text(f"{hosts.read()}\n127.0.0.1 localhost {os.uname().nodename}\n")
    return directory


def copy_of(base, directory):
    run("cp", "-a", "--reflink=auto", base, directory)
    (directory / "etc/apt/apt.conf.d/90yes").write_text('APT::Get::Assume-Yes "true";\n')
    return Machine(directory)


def commands(page, containing):
    """The page's one block of commands that contains this text."""
    block, = (fence.text for fence in fences(page) if fence.info.startswith("sh by-hand") and containing in fence.text)
    return block


class Person:
    """Has make, git, sudo, 1024 open files, and a clone in a home that nobody else may enter."""

    def __init__(self, machine, checkout, name):
        self.machine, self.name = machine, name
        home = "root" if name == "root" else f"home/{name}"
        self.clone = machine.path(f"{home}/idem")
        machine("apt-get", "install", "make", "git", "sudo")
        if name != "root":
            machine("useradd", "--create-home", "--shell=/bin/bash", name)
        machine.path(home).chmod(0o700)
        machine.path("etc/sudoers.d/person").write_text(f"{name} ALL=(ALL) NOPASSWD: ALL\n")
        run("cp", "-a", checkout.directory / ".git", machine.path("srv/idem.git"))
        machine("chown", "-R", name, "/srv/idem.git")
        machine("su", "-", name, "-c", "git clone file:///srv/idem.git idem")

    def words(self, script):
        ports = shlex.quote(os.environ.get("IDEM_PORTS", "10000-29999"))
        return ["su", "-", self.name, "-c", f"set -e; ulimit -n 1024; export IDEM_PORTS={ports}; cd idem\n{script}"]

    def __call__(self, script):
        return self.machine(*self.words(script))

    def services(self):
        """All that the next boot would start."""
        return {path.name for pattern in ("etc/systemd/system/*.wants/*", "etc/rc?.d/S*") for path in self.machine.directory.glob(pattern)}
