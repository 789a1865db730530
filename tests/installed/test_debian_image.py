"""The image of the gateway: built from the unchanged Containerfile, on a base that needs no registry."""
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import types

import pytest

from checkout import VERSION
from container import Container, System, assert_charges_once
from harness.client import request
from harness.manual import ROOT, find_recipe
from harness.ports import free_port
from harness.wait import wait_until
from chroot import run

pytestmark = pytest.mark.release

CONTAINERFILE = ROOT / "packaging" / "Containerfile"


class Images:
    """Buildah, with images of its own, and without namespaces and layers: it works inside a container, too."""

    def __init__(self, directory):
        self.words = ["buildah", "--storage-driver=vfs", f"--root={directory}/root", f"--runroot={directory}/run"]

    def __call__(self, *words):
        return run(*self.words, *words)


@pytest.fixture(scope="module")
def images(tmp_path_factory):
    directory = tmp_path_factory.mktemp("images")
    made = Images(directory)
    yield made
    made("rm", "--all")
    made("rmi", "--all", "--force")


@pytest.fixture(scope="module")
def image(images, base):
    empty = images("from", "scratch").split()[-1]
    images("add", empty, base("bookworm"), "/")
    images("commit", "--rm", empty, re.search(r"^ARG BASE=(.*)", CONTAINERFILE.read_text(), re.M)[1])
    arguments = re.search(r"^podman build (.*)", find_recipe("sh", "build-image"), re.M)[1].split()
    run(*images.words, "build", "--isolation=chroot", "--pull-never", *arguments, cwd=ROOT)
    return json.loads(images("inspect", "--type=image", "idem"))["Docker"]["config"]


def entrypoint(pid):
    """The container's own process, below those of Buildah."""
    while os.path.basename(os.readlink(f"/proc/{pid}/exe")) != "idem":
        pid, = (int(child) for task in pathlib.Path(f"/proc/{pid}/task").iterdir() for child in (task / "children").read_text().split())
    return pid


@pytest.fixture(scope="module")
def root(images, image):
    """The image's files, for what Buildah cannot run: a read-only root, and a second command in a container."""
    return System(pathlib.Path(images("mount", images("from", "--pull-never", "idem").split()[-1]).split()[-1]))


@contextlib.contextmanager
def by_buildah(images, image, directory, *words, file=""):
    """A container, run as the image wants it. file: what /etc/idem/idem.conf has."""
    container = images("from", "--pull-never", "idem").split()[-1]
    pathlib.Path(images("mount", container).strip(), "etc/idem/idem.conf").write_text(file)
    gateway = types.SimpleNamespace(port=free_port(), output=directory / "output")
    command = [*images.words, "run", "--isolation=chroot", container, "--", *image["Entrypoint"], *words, "--listen", f"127.0.0.1:{gateway.port}"]
    with open(gateway.output, "a", encoding="utf-8") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        # The nginx that checks the configuration has no workers.
        wait_until(lambda: process.poll() is not None or "start worker process " in gateway.output.read_text(), 60, what="nginx")
        assert process.poll() is None, gateway.output.read_text()
        yield gateway
    finally:
        if process.poll() is None:
            os.kill(entrypoint(process.pid), signal.SIGTERM)
        code = process.wait(60)
    assert code == 0


def test_it_has_the_version_a_numeric_user_and_a_volume(image):
    assert image["Labels"]["org.opencontainers.image.version"] == VERSION
    assert image["User"] == "33:33" and image["Volumes"] == {"/var/lib/idem": {}}


def test_it_serves_an_api_and_executes_a_request_once(images, image, tally, tmp_path):
    with by_buildah(images, image, tmp_path, "--upstream", f"http://127.0.0.1:{tally.port}") as gateway:
        assert_charges_once(gateway, tally)
    assert "replayed" in gateway.output.read_text() and "keys in lmdb:/var/lib/idem;" in gateway.output.read_text()


def test_a_store_that_a_file_names_is_used(images, image, tally, tmp_path):
    file = f"upstream http://127.0.0.1:{tally.port}\nstore memory:\n"
    with by_buildah(images, image, tmp_path, "--config", "/etc/idem/idem.conf", file=file) as gateway:
        assert "keys in memory:;" in gateway.output.read_text()


@pytest.mark.parametrize("user, old_volume, more", [
    ("33:33", True, {}), ("4711:4711", False, {}), ("1000650000:0", False, {}),
    ("33:33", False, {"IDEM_SERVE_CALLER": "header Authorization", "IDEM_SERVE_TTL": "7d",
                      "IDEM_SERVE_ROUTE": "POST /charges\nPOST /users/{id}/refunds"})])
def test_any_uid_serves_on_a_read_only_root_with_only_variables(root, image, tally, tmp_path, user, old_volume, more):
    port, (kind, *check) = free_port(), image["Healthcheck"]["Test"]
    environment = {**dict(each.split("=", 1) for each in image["Env"]),
                   "IDEM_SERVE_UPSTREAM": f"http://127.0.0.1:{tally.port}", "IDEM_SERVE_LISTEN": f"127.0.0.1:{port}", **more}
    # Like "docker run --read-only", which leaves only these writable.
    with contextlib.closing(Container(root, tmp_path, environment, user, ["/dev/shm", *image["Volumes"]])) as gateway:
        gateway.port = port
        # A new volume is a copy of the image's directory. Those of 0.2.0 are private to www-data.
        volume, original = gateway.mounts["/var/lib/idem"], root.path("/var/lib/idem").stat()
        os.chown(volume, *((33, 33) if old_volume else (original.st_uid, original.st_gid)))
        volume.chmod(0o700 if old_volume else original.st_mode)
        assert kind == "CMD" and not gateway.succeeds(*check)
        gateway.start(*image["Entrypoint"], *image.get("Cmd") or ()).wait_until(lambda: gateway.succeeds(*check))
        assert_charges_once(gateway, tally)
        keyless = [request(gateway, path, None, headers=[("Authorization", "me")]).status for path in ("/users/7/refunds", "/search")]
        assert keyless == [400, 200 if more else 400]
        assert (volume / "data.mdb").stat().st_mode & 0o777 == 0o600
