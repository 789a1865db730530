"""packaging/vendor.py builds a package into a project, from where each installer takes it to the laptop and the image."""
import hashlib
import json
import os
import shutil
import subprocess

import pytest

from checkout import ENVIRONMENT, VERSION, Checkout
from chroot import run
from harness.manual import ROOT, all_fences, find_recipe, find_text, read
from fresh import commands
from harness.python_package import find_bare_python
from harness.redis import redis
from installing import PAGE
from vendoring import EXAMPLES, INSTALLERS, Place, Project, fetch, quoted, split_first_block

pytestmark = pytest.mark.release

VENDOR = ROOT / "packaging/vendor.py"
UPDATED = "Idem was updated"
# Those of the package pre-commit-hooks, each with the files that it takes there.
HOOKS = {
    **dict.fromkeys(("trailing-whitespace-fixer", "end-of-file-fixer", "mixed-line-ending", "fix-byte-order-marker", "detect-private-key",
                     "check-merge-conflict --assume-in-merge", "check-shebang-scripts-are-executable"), {"types": ["text"]}),
    "check-case-conflict": {}, "check-toml": {"types": ["toml"]}, "requirements-txt-fixer": {"files": r"requirements.*\.txt$"},
}


@pytest.fixture(scope="module")
def origin(tmp_path_factory):
    """Idem's repository. In its branch "later", which has the same version, each package prints a line."""
    checkout = Checkout(tmp_path_factory.mktemp("host") / "idem.git")
    # Python's wheel gets only this machine's engine, because each takes a minute.
    here = {"x86_64": "linux-x64", "aarch64": "linux-arm64"}[os.uname().machine]
    checkout.replace("python/cross.py", 'if not name.startswith("alpine")', f'if name == "{here}"')
    checkout.commit()
    checkout.git("checkout", "-b", "later")
    for name, line in (("node/index.js", f'console.log("{UPDATED}");'), ("python/idem_middleware/__init__.py", f'print("{UPDATED}")'),
                       ("go/idem.go", f'func init() {{ println("{UPDATED}") }}')):
        (checkout.directory / name).write_text(f"{read(name)}{line}\n", "utf-8")
    checkout.commit()
    checkout.git("checkout", "-")
    return checkout.directory


def build_later_commit(project):
    commit = project.shell('git ls-remote "$URL" later').split()[0]
    project.shell(f"""COMMIT={commit}
        {commands(PAGE, "$COMMIT")}
        ../idem-clone/packaging/vendor.py {project.language}""")
    assert commit[:7] in project.shell("cat third-party/*/SOURCE.txt")


# ---- the installers ----


@pytest.mark.parametrize("language", EXAMPLES)
def test_all_first_pages_show_the_same_lines(language):
    first, rest = split_first_block(language)
    assert [str(fence) for fence in all_fences("sh by-hand") if first in fence.text and not (first + rest).startswith(fence.text)] == []


def run_hooks(project):
    hooks = [{"id": entry, "name": entry, "entry": f"{fetch('pre-commit-hooks==6.0.0')}/{entry}", "language": "system", **files}
             for entry, files in HOOKS.items()]
    (project.home / "hooks.yaml").write_text(json.dumps({"files": "^third-party/", "repos": [{"repo": "local", "hooks": hooks}]}))
    return project.shell(f"{fetch('pre-commit==4.7.0')}/pre-commit run --config ../hooks.yaml --all-files")


@pytest.mark.parametrize("name", ["npm", "pip", "go"])
def test_the_folder_passes_a_teams_checks_and_replays_from_a_fresh_clone(tmp_path, origin, name):
    project = Project(tmp_path, origin, name)
    (project.directory / ".gitattributes").write_text("* text eol=crlf ident\n")
    project.add_idem()
    project.save_example()
    project.shell("git -c core.safecrlf=true add third-party; git diff --cached --check")
    assert "Passed" in run_hooks(project)
    assert project.shell("git diff --cached --shortstat").endswith(" changed, 2 insertions(+)\n")
    with project.build_image() as image:
        run("diff", "-r", tmp_path / "away/third-party", image.directory / "third-party")
        project.check(image)
    if name == "go":
        assert project.shell("gofmt -s -l third-party") == ""
        assert all(path.read_bytes().startswith(b"// Code generated") for path in project.directory.glob("third-party/**/*.go"))


@pytest.mark.parametrize("name", INSTALLERS)
def test_the_first_page_replays_and_an_update_reaches_the_laptop_and_the_image(tmp_path, origin, name):
    project = Project(tmp_path, origin, name)
    project.add_idem()
    project.save_example()
    assert UPDATED not in project.check(project)
    count = len(list(project.directory.glob("third-party/*/*")))

    build_later_commit(project)
    assert len(list(project.directory.glob("third-party/*/*"))) == count
    if name not in ("pip", "go"):  # These two need no further step.
        with pytest.raises(AssertionError, match=r"(?si)failed with \d+:.*(lock|no such file|does not exist)"), project.build_image():
            pass
    project.shell(project.installer.update)
    assert UPDATED in project.check(project)
    with project.build_image() as image:
        assert UPDATED in project.check(image)
        if name == "npm":
            assert image.shell("node_modules/.bin/idem-middleware --version").splitlines()[-1].startswith(VERSION)


@pytest.mark.sweep
def test_go_refuses_an_old_copy_in_its_folder_vendor(tmp_path, origin):
    project = Project(tmp_path, origin, "go")
    project.add_idem()
    project.save_example()
    project.shell("go mod tidy; go mod vendor")
    build_later_commit(project)
    assert "inconsistent vendoring" in project.shell("! go list -deps")


def test_pip_installs_what_uv_exports(tmp_path, origin):
    project = Project(tmp_path, origin, "uv")
    project.add_idem()
    project.save_example()
    # pip ignores uv's sources, and must not take a stranger's package from PyPI.
    assert f'"idem-middleware=={VERSION}+h' in (project.directory / "pyproject.toml").read_text()
    project.shell("uv export --output-file requirements.txt")
    build_later_commit(project)
    project.shell("rm -r .venv; python3 -m venv .venv; PIP_CONSTRAINT= pip install -r requirements.txt")
    assert UPDATED in project.check(project)


def test_pip_and_uv_install_the_wheel_for_each_platform(tmp_path):
    """It builds without any compiler of the system."""
    assert "engine 5 of 5 is ready" in run("env", "CC=false", VENDOR, "python", cwd=tmp_path)
    for tag, triple, engine in (("macosx_11_0_arm64", "aarch64-apple-darwin", "macos-arm64/engine.bin"),
                                ("win_amd64", "x86_64-pc-windows-msvc", "windows-x64/engine.dll"),
                                ("manylinux2014_x86_64", "x86_64-manylinux2014", "linux-x64/engine.bin"),
                                ("manylinux2014_aarch64", "aarch64-manylinux2014", "linux-arm64/engine.bin"),
                                ("musllinux_1_2_x86_64", "x86_64-unknown-linux-musl", "linux-x64/engine.bin")):
        pip = [find_bare_python(), "-m", "pip", "install", "--no-compile", "--only-binary=:all:", "--platform", tag]
        uv = [fetch(INSTALLERS["uv"].package) / "uv", "pip", "install", "--python", find_bare_python(), "--python-platform", triple]
        for command in pip, uv:
            run(*command, "--no-index", "--target", tmp_path / tag, "-r", tmp_path / "third-party/idem-python/requirements.txt")
            assert (tmp_path / tag / "idem_middleware/_engine" / engine).exists()
            shutil.rmtree(tmp_path / tag)


@pytest.mark.sweep
def test_the_oldest_jest_that_the_page_names_runs_a_job(tmp_path, origin):
    oldest = find_text(r"you need Jest (\S+)")
    project = Project(tmp_path, origin, "npm")
    project.add_idem()
    (project.directory / "job.test.js").write_text("""
        test("once", async () => {
          const idem = require("idem-middleware").createIdem({ store: "memory:" });
          const run = () => idem.once({ scope: "orders", key: "order-1", ttl: "1d" }, Math.random);
          expect(await run()).toBe(await run());
          await idem.close();
        }, 120000);""")
    assert "1 passed" in project.shell(f"npm pkg delete type; {fetch(f'jest@{oldest}')}/jest --env=node")


@pytest.mark.sweep
def test_bun_itself_runs_the_first_page_with_the_parser_that_the_manual_names(tmp_path, origin):
    project = Project(tmp_path, origin, "bun")
    project.add_idem()
    project.save_example()
    program = project.directory / "app.mjs"
    program.write_text(program.read_text().replace("express.json()", quoted("express.json({ verify: idem.keepBody })")))
    project.check_replay("bun app.mjs", find_recipe("sh", "request"), project.port)


@pytest.mark.sweep
def test_yarn_4_installs_from_git(tmp_path, origin):
    project = Project(tmp_path, origin, "yarn-4")
    # Yarn refuses file://, so git takes a host from that folder.
    url = "https://git.invalid/idem.git"
    project.environment.update(URL=url, GIT_CONFIG_GLOBAL=str(tmp_path / ".gitconfig"), GIT_ALLOW_PROTOCOL="file")
    project.shell(f'git config --global "url.file://{origin}.insteadOf" "$URL"')
    (project.directory / ".yarnrc.yml").write_text(f'{quoted("approvedGitRepositories")}: ["{url}"]')
    project.shell(quoted('yarn add "idem-middleware@git+$URL"'))
    project.save_example()
    project.check(project)


# ---- Next.js ----


def add_next(project):
    versions = json.loads(read("tests/node/app/package.json"))
    versions = {name: version for group in versions.values() if isinstance(group, dict) for name, version in group.items()}
    names = "next", "react", "react-dom", "typescript", "@types/node", "@types/react"
    project.shell(f"mkdir -p app/charges; {project.program} add " + " ".join(f"{name}@{versions[name]}" for name in names))
    files = {"next.config.mjs": f'export default {{ output: "standalone", {find_recipe("ts", "next.config.ts")} }};',
             "idem.ts": find_recipe("ts", "idem.ts"), "app/charges/route.ts": find_recipe("ts", "route.ts"),
             "login.ts": 'export const findUser = async () => ({ id: "alice" });'}
    for name, text in files.items():
        (project.directory / name).write_text(text)


def check_standalone(project, place, name):
    """Builds in that place, and runs the output in a folder of this name."""
    place.shell("node node_modules/next/dist/bin/next build")
    server = Place(project.home / name, {**place.environment, "IDEM_STORE_URI": f"redis://127.0.0.1:{redis().port}?prefix={name}:&timeout=60s"})
    (place.directory / ".next/standalone").rename(server.directory)
    shutil.rmtree(place.directory / "node_modules")
    return server.check_replay("node server.js", find_recipe("sh", "request"), project.port)


@pytest.mark.sweep
def test_the_standalone_output_of_next_replays_and_gets_an_update(tmp_path, origin):
    project = Project(tmp_path, origin, "npm")
    add_next(project)
    project.add_idem()
    with project.build_image() as image:
        assert UPDATED not in check_standalone(project, image, "first")
    build_later_commit(project)
    project.shell(project.installer.update)
    with project.build_image() as image:
        assert UPDATED in check_standalone(project, image, "later")


@pytest.mark.sweep
def test_the_standalone_output_of_next_replays_after_bun_installs_from_git(tmp_path, origin):
    project = Project(tmp_path, origin, "bun")
    add_next(project)
    project.shell(quoted('bun add --trust "git+$URL"'))
    check_standalone(project, project, "from-git")


# ---- the command ----


def refuse(*words, cwd):
    done = subprocess.run([VENDOR, *words], cwd=cwd, capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "Traceback" not in done.stderr
    return done.stderr


def test_a_mistake_is_named_and_changes_nothing(tmp_path):
    own = tmp_path / "third-party/idem-go/own.go"
    own.parent.mkdir(parents=True)
    own.touch()
    assert "Move them away" in refuse("go", cwd=tmp_path)
    assert "unrecognized arguments" in refuse("python", "linux-x64", cwd=tmp_path)
    assert "Change to your own project" in refuse("node", cwd=ROOT)
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == [own]


def test_building_the_same_sources_again_keeps_the_file_whose_hash_is_locked(tmp_path):
    run(VENDOR, "node", cwd=tmp_path)
    tarball, = tmp_path.rglob("*.tgz")
    other = subprocess.check_output("gzip -d | gzip -1", shell=True, input=tarball.read_bytes())
    tarball.write_bytes(other)
    run(VENDOR, "node", cwd=tmp_path)
    assert tarball.read_bytes() == other
    tarball.write_bytes(other[:100])
    run(VENDOR, "node", cwd=tmp_path)
    assert "package/index.js" in run("tar", "-tf", tarball)


def test_an_update_changes_only_idems_version_in_frozen_requirements(tmp_path, origin):
    text = "other==0.1.0+h0123456789ab\r\nidem-middleware[postgres]=={0}\r\nidem_middleware == {0}  # é\r\n"
    (tmp_path / "requirements.txt").write_bytes(text.format("0.1.0+h0123456789ab").encode())
    assert "Changed requirements.txt" in run(origin / "packaging/vendor.py", "python", cwd=tmp_path)
    wheel, = tmp_path.rglob("*.whl")
    assert (tmp_path / "requirements.txt").read_bytes() == text.format(wheel.name.split("-")[1]).encode()


def test_an_update_reaches_workspaces_but_no_project_with_its_own_build(tmp_path):
    old = '{"dependencies": {"idem-middleware": "file:../../third-party/idem-node/idem-middleware-0.1.0-h0123456789ab.tgz"}}'
    for name in "apps/api", "apps/other":
        (tmp_path / name).mkdir(parents=True)
        (tmp_path / name / "package.json").write_text(old)
    (tmp_path / "apps/other/third-party/idem-node").mkdir(parents=True)
    run(VENDOR, "node", cwd=tmp_path)
    tarball, = tmp_path.rglob("*.tgz")
    assert tarball.name in (tmp_path / "apps/api/package.json").read_text()
    assert (tmp_path / "apps/other/package.json").read_text() == old


def test_an_update_renews_hashes_and_poetrys_path(tmp_path, origin):
    text = "idem-middleware=={} \\\n    --hash=sha256:{}\nother==1 --hash=sha256:11\n"
    (tmp_path / "requirements.txt").write_text(text.format("0.1.0+h0123456789ab", "00"))
    (tmp_path / "pyproject.toml").write_text("""
[[tool.poetry.dependencies.idem-middleware]]
path = "third-party/idem-python/idem_middleware-0.1.0+h0123456789ab-py3-none-any.whl"
""")
    run(origin / "packaging/vendor.py", "python", cwd=tmp_path)
    wheel, = tmp_path.rglob("*.whl")
    assert (tmp_path / "requirements.txt").read_text() == text.format(wheel.name.split("-")[1], hashlib.sha256(wheel.read_bytes()).hexdigest())
    assert (tmp_path / "pyproject.toml").read_text() == wheel.with_name("for-poetry.toml").read_text()


@pytest.mark.parametrize("rule, is_named", [("third-party/", True), ("*.txt", False)])
def test_a_folder_that_git_ignores_is_named(tmp_path, rule, is_named):
    run("git", "init", cwd=tmp_path, env=ENVIRONMENT)
    (tmp_path / ".gitignore").write_text(rule)
    assert ("git add --force third-party/idem-node" in run(VENDOR, "node", cwd=tmp_path, env=ENVIRONMENT)) == is_named


@pytest.mark.parametrize("name", [".env", "SOURCE.txt"])
def test_a_hidden_file_or_a_note_of_the_user_is_kept(tmp_path, name):
    own = tmp_path / "third-party/idem-node" / name
    own.parent.mkdir(parents=True)
    own.write_text("mine")
    assert "Move them away" in refuse("node", cwd=tmp_path)
