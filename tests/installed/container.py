"""Containers without an engine: commands run as any user on a read-only root, and see the ports of this machine."""
import contextlib
import os
import shutil
import signal
import subprocess

from chroot import run
from harness.client import request
from harness.ports import free_port
from harness.wait import wait_until

PLACE = "/opt/idem"
# $0 is the root. The arguments are pairs of a directory and its mount point, then "--", then a command.
INSIDE = """
mount --bind "$0" "$0"; mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; mount -t tmpfs -o ro none "$0/dev/shm"
while [ "$1" != -- ]; do mount --bind "$1" "$0$2"; shift 2; done; shift
mount -o remount,bind,ro "$0"
exec "$@"
"""


class System:
    """The files of a container."""

    def __init__(self, directory):
        assert os.geteuid() == 0, 'this test needs root: run make with sudo'
        self.directory = directory
        for name in ("/dev", "/proc", "/tmp"):
            self.path(name).mkdir(parents=True, exist_ok=True)
        directory.chmod(0o755)

    def path(self, name):
        return self.directory / name.lstrip("/")

    def write(self, name, text):
        self.path(name).parent.mkdir(parents=True, exist_ok=True)
        self.path(name).write_text(text)


def with_bundle(directory, tarball, place=PLACE):
    """A System with the unpacked bundle, and with a static shell if the directory has none."""
    system = System(directory)
    system.path(place).mkdir(parents=True)
    run("tar", "--extract", "--strip-components=1", "--file", tarball, cwd=system.path(place))
    if not system.path("/bin/sh").exists():
        system.path("/bin").mkdir()
        shutil.copy(shutil.which("busybox"), system.path("/bin/sh"))
    return system


class Container:
    """Runs commands on a System, as one user and with the same variables and mounts."""

    def __init__(self, system, directory, environment=(), user="4711:4711", mounts=("/tmp",)):
        """mounts: where it has empty directories that anyone may write to. They last as long as the directory does."""
        self.system, self.user, self.process = system, user, None
        self.environment = {"PATH": f"{PLACE}/bin", **dict(environment)}
        self.output = directory / "output"
        self.mounts = {target: directory / target.strip("/").replace("/", "-") for target in mounts}
        for target, source in self.mounts.items():
            system.path(target).mkdir(parents=True, exist_ok=True)
            source.mkdir(parents=True, exist_ok=True)
            source.chmod(0o1777)

    def command(self, *words):
        pairs = [str(word) for target, source in self.mounts.items() for word in (source, target)]
        return ["unshare", "--mount", "sh", "-ec", INSIDE, self.system.directory, *pairs, "--",
                "env", "-i", *(f"{name}={value}" for name, value in self.environment.items()),
                shutil.which("chroot"), f"--userspec={self.user}", self.system.directory, *map(str, words)]

    def __call__(self, *words):
        return run(*self.command(*words))

    def succeeds(self, *words):
        return subprocess.run(self.command(*words), capture_output=True, check=False).returncode == 0

    def start(self, *words):
        with open(self.output, "wb") as output:
            # nginx opens /dev/stdout again, so a container runtime gives it to the user, too.
            os.fchown(output.fileno(), *map(int, self.user.split(":")))
            self.process = subprocess.Popen(self.command(*words), stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        return self

    def wait_until(self, condition):
        wait_until(lambda: self.process.poll() is not None or condition(), 60, what="the gateway's start")
        assert self.process.poll() is None, self.output.read_text()
        return self

    def terminate(self):
        self.process.send_signal(signal.SIGTERM)

    def close(self):
        """At once: on the second signal, the gateway waits for nothing."""
        if self.process:
            wait_until(lambda: self.terminate() or self.process.poll() is not None, 60, what="the gateway's exit")


@contextlib.contextmanager
def run_gateway(system, directory, upstream, *words, program="idem", **more):
    """Runs "idem serve" in a container until the block ends. Yields the container once the gateway is healthy."""
    gateway = Container(system, directory, {"HOME": "/tmp", **more.pop("environment", {})}, **more)
    gateway.port = free_port()
    with contextlib.closing(gateway):
        gateway.start(program, "serve", "--upstream", upstream, "--listen", f"127.0.0.1:{gateway.port}", "--workers", "1", *words)
        yield gateway.wait_until(lambda: gateway.succeeds(program, "health"))


def assert_charges_once(gateway, tally):
    """Sends a request and its retry. Asserts that the first is executed and the second is replayed."""
    first, retry = (request(gateway, "/charges", "once", headers=[("Authorization", "me")]) for _ in range(2))
    assert first.status == 200 and not first.replayed and retry.replayed and retry.same_as(first), gateway.output.read_text()
    assert tally.count("/charges") == 1, gateway.output.read_text()
