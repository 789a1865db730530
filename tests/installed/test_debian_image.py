"""The image of the gateway: the stage that is installed from packages, on a base without a registry."""
import json
import os
import pathlib
import re
import signal
import subprocess

import pytest

from checkout import VERSION
from fences import ROOT
from harness.client import request
from harness.ports import free_port
from harness.wait import wait_until
from chroot import ENVIRONMENT, Machine, run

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
def image(images, base, packages, tmp_path_factory):
    """Of the last stage: what the first one does is make deb, which made the packages here."""
    context = tmp_path_factory.mktemp("context")
    stage = "FROM " + CONTAINERFILE.read_text().rpartition("\nFROM ")[2]
    stage = stage.replace("FROM ${BASE}", "FROM scratch\nADD base.tar /\n")
    stage = re.sub(r"^COPY --from=packages .*$", "COPY *.deb /tmp/", stage, flags=re.M)
    assert "COPY *.deb" in stage and "ADD base.tar" in stage
    (context / "Containerfile").write_text(stage)
    run("tar", "-C", base, "-cf", context / "base.tar", ".")
    for name in ("idem", "libnginx-mod-http-idempotency"):
        run("cp", packages[name], context)
    images("bud", "--isolation=chroot", "--tag=idem", context)
    (context / "base.tar").unlink()
    return json.loads(images("inspect", "--type=image", "idem"))["OCIv1"]["config"]


def environment(image):
    return dict(ENVIRONMENT, **dict(each.split("=", 1) for each in image["Env"]))


class Gateway:
    """A container of the image, run as the image wants it. Its output belongs to its user, as engines do it."""

    def __init__(self, images, image, directory, *words, file=""):
        """file: what /etc/idem/idem.conf has."""
        self.port = free_port()
        machine = Machine(pathlib.Path(images("mount", images("from", "idem").split()[-1]).strip()))
        machine.path("etc/idem/idem.conf").write_text(file)
        user = machine("id", "-u", image["User"]).strip()
        command = machine.command("setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", *image["Entrypoint"],
                                  *words, "--listen", f"127.0.0.1:{self.port}")
        self.output = directory / "output"
        with open(self.output, "a", encoding="utf-8") as output:
            os.chown(self.output, int(user), -1)
            self.process = subprocess.Popen(command, stdout=output, stderr=output, env=environment(image))

    def ready(self):
        """The nginx that looks at the configuration has no workers."""
        wait_until(lambda: self.process.poll() is not None or "start worker process " in self.output.read_text(), what="nginx")
        assert self.process.poll() is None, self.output.read_text()
        return self

    def stop(self):
        """By the signal that ends containers; its exit code."""
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
        return self.process.wait(60)


@pytest.fixture
def gateway(images, image, tally, tmp_path):
    started = Gateway(images, image, tmp_path, "--upstream", f"http://127.0.0.1:{tally.port}")
    yield started.ready()
    started.stop()


def test_its_label_has_the_version(image):
    assert image["Labels"]["org.opencontainers.image.version"] == VERSION


def test_it_serves_an_api_and_executes_a_request_once(gateway, image, tally):
    assert image["User"] == "www-data" and image["Volumes"] == {"/var/lib/idem": {}}
    first, retry = (request(gateway, "/charges", "once", headers=[("Authorization", "me")]) for _ in range(2))
    assert tally.count("/charges") == 1
    assert not first.replayed and retry.replayed and retry.same_as(first)
    assert gateway.stop() == 0 and "replayed" in gateway.output.read_text()
    assert "keys in lmdb:/var/lib/idem;" in gateway.output.read_text()


def test_a_store_that_a_file_names_is_used(images, image, tally, tmp_path):
    started = Gateway(images, image, tmp_path, "--config", "/etc/idem/idem.conf",
                      file=f"upstream http://127.0.0.1:{tally.port}\nstore memory:\n")
    try:
        assert "keys in memory:;" in started.ready().output.read_text()
    finally:
        started.stop()
