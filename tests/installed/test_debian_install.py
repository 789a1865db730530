"""An ordinary user installs the three packages in every way, on a minimal Debian and with empty caches."""
import pytest

from chroot import run
from harness.go_service import GO
from installing import WAYS, Team
from prefix import BUILD, ROOT

pytestmark = pytest.mark.sweep

AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"


def add_python(machine):
    """Debian's is too old."""
    run(ROOT / "scripts/server", "python-3.15", BUILD / "servers/python-3.15")
    run("cp", "-a", BUILD / "servers/python-3.15", machine.path("opt/python"))
    machine("ln", "-s", "/opt/python/bin/python3", "/usr/local/bin")


def add_node_and_go(machine, node):
    """Debian 12's are too old."""
    run(ROOT / "scripts/server", node, BUILD / "servers" / node)
    run("cp", "-a", BUILD / "servers" / node, machine.path("opt/node"))
    run("cp", "-aL", run(GO, "env", "GOROOT").splitlines()[-1], machine.path("opt/go"))
    machine("ln", "-s", "/opt/node/bin/node", "/opt/node/bin/npm", "/opt/go/bin/go", "/usr/local/bin")


@pytest.mark.parametrize("suite, first, node, npm", [("bookworm", "python-git", "node-26", 11), ("trixie", "python-uv", "node-newest", 12)],
                         ids=["bookworm", "trixie"])
def test_every_way_gives_a_package_that_replays(newcomer, tmp_path, suite, first, node, npm):
    person = newcomer(suite, "new")
    machine = person.machine
    machine.path("etc/sudoers.d/person").unlink()
    machine("apt-get", "install", "ca-certificates")
    add_python(machine)
    # It uses this machine's network, so it trusts the same authorities.
    run("install", "-m", "644", AUTHORITIES, machine.path("etc/host.crt"))
    settings = "set -e; export {SSL_CERT_FILE,PIP_CERT,NODE_EXTRA_CA_CERTS}=/etc/host.crt PATH=~/npm/bin:$PATH"
    team = Team(lambda script: machine("su", "-", person.name, "-c", f"{settings}\n{script}"))

    team.get_fastapi_and_uv()
    assert team.shell("command -v cc node meson nginx || true") == ""
    team.install(first)
    team.check(first)

    add_node_and_go(machine, node)
    machine("apt-get", "install", "gcc", "libc6-dev")  # for Python from the built repository
    team.shell(f"npm install --global --prefix ~/npm npm@{npm}\nrm -r .cache/idem-build/{{ziglang,node-tools}}")
    team.install("node-git")  # It downloads the tools again, from within npm.
    team.get_express()
    team.push_built()
    for way in WAYS:
        if way not in (first, "node-git"):
            team.install(way)

    # Another system, user, folder and cache give the same engine.
    person("wasm/build.py build/idem.wasm build/engine.c")
    for name in "idem.wasm", "engine.c":
        run(ROOT / "wasm/build.py", tmp_path / name)
        run("cmp", tmp_path / name, person.clone / "build" / name)
    assert person("git status --porcelain") == ""

    team.shell("mv .cache/idem-build elsewhere")
    team.remove_sources()
    for way in WAYS:
        team.check(way)

    team.shell("git clone /srv/idem.git again\nunset IDEM_STORE_URI\nIDEM_BUILD_CACHE=~/elsewhere make -C again test-packages")
