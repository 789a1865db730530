"""The packages on a fresh machine, in the order of its life: installed, used, installed anew under load, removed."""
import contextlib
import os
import re
import subprocess
import threading

import pytest
from debian_nginx import Nginx

from harness.client import request
from harness.manual import fences, read
from harness.wait import wait_until

pytestmark = pytest.mark.release

MODULE = "libnginx-mod-http-idempotency"
LINK = "etc/nginx/modules-enabled/70-mod-http-idempotency.conf"


@pytest.fixture(scope="module")
def before(machine):
    """What was there before the packages."""
    return machine.files()


@pytest.fixture(scope="module")
def installed(before, machine):
    """By the commands of the page."""
    commands = [line.removeprefix("sudo ") for fence in fences("docs/project/build.md")
                for line in fence.text.replace("\\\n", "").splitlines() if line.startswith("sudo apt-get install ./build/packages/")]
    assert len(commands) == 2
    for command in commands:
        machine("sh", "-c", command)
    return machine


@pytest.fixture
def nginx(installed, tally):
    started = Nginx(installed, tally.port)
    yield started
    started.stop()


def test_a_post_is_executed_once_and_the_command_sees_it(nginx, installed, tally):
    assert os.readlink(installed.path(LINK)) == "/usr/share/nginx/modules-available/mod-http-idempotency.conf"
    first, retry = nginx.post("once"), nginx.post("once")
    assert tally.count("/charges") == 1
    assert not first.replayed and retry.replayed and retry.same_as(first)

    assert installed("idem", "list", "--store", "lmdb:/var/lib/idem").count("done") == 1
    doctor = installed("idem", "doctor", "/etc/nginx/nginx.conf")
    assert "a test key was claimed, recorded, replayed and deleted" in doctor and "problem" not in doctor


def test_the_man_page_is_there(installed):
    assert "IDEM_STORE_URI" in installed("man", "idem")


def test_a_gateway_as_a_service_needs_its_api_and_nothing_else(installed):
    unit = installed.path("lib/systemd/system/idem.service").read_text()
    command = re.search(r"^ExecStart=(.*)$", unit, re.M).group(1).split()
    assert not [name for name in installed.files() if name.endswith(".wants/idem.service")]

    bare = subprocess.run(installed.command(*command, "--check"), capture_output=True, text=True, check=False)
    assert bare.returncode == 2 and 'write a line such as "upstream ' in bare.stderr

    conf = installed.path("etc/idem/idem.conf")
    conf.write_text(conf.read_text().replace("#upstream", "upstream"))
    installed(*command, "--store", "lmdb:/tmp/service", "--check")  # the service has a user of its own


def build(machine, name, package):
    """An example of docs/c.md, as its reader builds it: its path."""
    machine.path(f"tmp/{name}").write_text(read(f"examples/minimal/{name}"))
    machine("sh", "-c", f"cd /tmp && gcc -Wall -Wextra -Werror -o program {name} $(pkg-config --cflags --libs {package})")
    return "/tmp/program"


def test_a_c_program_finds_the_library_by_pkg_config(installed):
    program = build(installed, "loop.c", "libidem")
    assert "2 charges" in installed(program) and "libidem.so.0" in installed("ldd", program)


def test_a_service_on_libmicrohttpd_finds_the_adapter_by_pkg_config(installed):
    program = build(installed, "microhttpd.c", "libidem-microhttpd")
    with subprocess.Popen(installed.command(program), stdout=subprocess.PIPE, text=True) as service:
        service.port = int(service.stdout.readline())
        first, retry = (request(service, "/payments", "once", body=b"{}", headers=[("Authorization", "alice")]) for _ in range(2))
        service.kill()
    assert first.status == 201 and retry.replayed and retry.same_as(first)


@contextlib.contextmanager
def retried_requests(nginx):
    """One after the other, each with its retry, until the block ends; yields the pairs that went wrong."""
    wrong, over = [], threading.Event()

    def ask():
        number = 0
        while not over.is_set():
            number += 1
            try:
                first, retry = nginx.post(f"load-{number}"), nginx.post(f"load-{number}")
                if first.replayed or not retry.replayed or not retry.same_as(first):
                    wrong.append((number, first.status, retry.status))
            except OSError as trouble:
                wrong.append((number, trouble))

    asking = threading.Thread(target=ask)
    asking.start()
    try:
        yield wrong
    finally:
        over.set()
        asking.join()


def reinstall(machine, packages):
    machine("apt-get", "install", "--reinstall", *(f"/build/packages/{path.name}" for path in packages.values()))


def test_while_they_are_installed_anew_nginx_reloads_and_serves_on(nginx, installed, packages):
    first, workers = nginx.post("before"), nginx.list_workers()
    with retried_requests(nginx) as wrong:
        reinstall(installed, packages)
        wait_until(lambda: nginx.list_workers() and not workers & nginx.list_workers(), what="other workers")
    assert not wrong
    retry = nginx.post("before")
    assert retry.replayed and retry.same_as(first)


def test_removed_and_installed_again_the_link_is_there_as_before(installed, packages):
    installed("apt-get", "remove", MODULE)
    assert not installed.path(LINK).is_symlink()
    installed("apt-get", "install", f"/build/packages/{packages[MODULE].name}")
    assert installed.path(LINK).is_symlink()


def test_a_link_that_somebody_took_away_stays_away(installed, packages):
    installed.path(LINK).unlink()
    reinstall(installed, packages)
    assert not installed.path(LINK).is_symlink()


def test_purged_they_leave_nothing_but_the_keys(before, installed, packages):
    installed.path("etc/nginx/sites-enabled/api").unlink()
    installed("apt-get", "purge", "--auto-remove", *packages)
    left = {name for name in installed.files() - before if not name.startswith("var/lib/nginx/")}
    assert left == {"var/lib/idem", "var/lib/idem/data.mdb", "var/lib/idem/idem.run", "var/lib/idem/lock.mdb"}
