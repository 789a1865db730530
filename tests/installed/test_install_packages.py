"""The three packages install from git, and from the repository of `make built`.

These tests share the user's cache of the engine. test_debian_install.py begins without one, and has all ways.
"""
import json

import pytest

from checkout import VERSION, Checkout
from chroot import run
from installing import Team, keep_settings
from prefix import ROOT

pytestmark = pytest.mark.release

WAYS = "python-git", "python-uv", "python-built", "node-git", "node-built", "go-git", "go-built"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return tmp_path_factory.mktemp("home")


@pytest.fixture(scope="module")
def team(home):
    Checkout(home / "idem")
    environment = keep_settings(home)
    team = Team(lambda script: run("bash", "-ec", script, env=environment, start_new_session=True))
    team.get_fastapi_and_uv()
    team.get_express()
    team.push_built()
    for way in WAYS:
        team.install(way)
    team.remove_sources()
    return team


@pytest.mark.parametrize("way", WAYS)
def test_the_guides_example_replays_without_the_checkout(team, way):
    team.check(way)


@pytest.mark.parametrize("way", ["node-git", "node-built"])
def test_the_npm_package_has_its_command_and_no_other_sources(team, home, way):
    assert team.shell(f"{way}/node_modules/.bin/idem-middleware --version") == f"{VERSION}\n"
    names = {path.name for path in (home / way / "node_modules/idem-middleware").rglob("*")}
    assert {"LICENSE", "wasi-libc.txt"} <= names and not names & {"test", "src", "python", "go", "checkout.js", "sources.txt"}


@pytest.mark.parametrize("way", ["node-git", "node-built"])
def test_the_client_has_one_name_in_each_npm_package(team, way):
    program = 'import("idem-middleware/client.mjs").then((client) => console.log(typeof client.send))'
    assert team.shell(f"cd {way}; node -e '{program}'") == "function\n"


def test_the_python_package_has_no_tests(team, home):
    record, = home.glob("python-git/venv/lib/*/site-packages/idem_middleware-*/RECORD")
    assert "test" not in "".join(line.partition(",")[0] for line in record.read_text().splitlines())


def test_a_package_from_git_that_was_not_prepared_names_the_cure(team):
    with pytest.raises(AssertionError, match='its script "prepare" did not run'):
        team.shell("cp -a node-git blocked; cd blocked; rm -r node_modules/*/node/{prebuilds,transaction}; node main.mjs")


def test_both_manifests_describe_the_same_package():
    top, own = (json.loads((ROOT / name).read_text().replace('"node/', '"')) for name in ("package.json", "node/package.json"))
    top["files"].remove("package.json")
    assert sorted(top.pop("files")) == sorted(own.pop("files"))
    assert {**top, "scripts": None} == {**own, "scripts": None}
