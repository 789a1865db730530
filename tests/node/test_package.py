"""The npm package as a user installs it, outside the checkout."""
import json
import os
import re
import shutil
import subprocess
import tarfile

import pytest

from harness.gateway import ROOT
from harness.idem import idem
from harness.node import APP, find_modules, run_node
from harness.redis import redis
from packed import IMPORTS, INSTALL, ONCE, TARBALL, arguments, secure_stores

pytestmark = pytest.mark.release


def run(directory, *words, **environment):
    done = subprocess.run(words, cwd=directory, env={**os.environ, **environment}, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines(), done.stderr


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    directory = tmp_path_factory.mktemp("project")
    (directory / "package.json").write_text("{}")
    run(directory, *INSTALL, TARBALL)
    return directory


@pytest.fixture
def project(original, tmp_path):
    return shutil.copytree(original, tmp_path / "project")


def addon(project, name="idem"):
    path, = project.rglob(f"{name}.node")
    return path


def rename_inside(path, old, new):
    assert old in path.read_bytes()
    path.write_bytes(path.read_bytes().replace(old, new))


def test_it_has_its_licenses_and_installs_nothing_else():
    with tarfile.open(TARBALL) as tar:
        names = {re.sub(r"^package/|linux-\w+/", "", member.name) for member in tar if member.isfile()}
        manifest = json.load(tar.extractfile("package/package.json"))
    assert {name for name in names if not re.fullmatch(r"(lib|transaction)/[\w/]+\.(js|d\.ts)", name)} == {
        "package.json", "index.js", "index.d.ts", "README.md", "LICENSE", "prebuilds/idem.wasm", "prebuilds/idem.node", "prebuilds/idem-postgres.node",
        "prebuilds/openssl.node", "client.mjs", "client.d.mts", *(f"licenses/{name}.txt" for name in ("hiredis", "lmdb", "jansson", "wasi-libc"))}
    assert {name: {"optional": True} for name in manifest.pop("peerDependencies")} == manifest.pop("peerDependenciesMeta")
    assert not [name for name in manifest if re.search("scripts|dependencies|^os$|^cpu$", name, re.I)]


@pytest.mark.parametrize("name, libraries", [("idem", set()), ("idem-postgres", {"libpq"})])
def test_an_addon_hides_its_libraries_and_is_never_unloaded(project, name, libraries):
    exported, _ = run(project, "nm", "--dynamic", "--defined-only", "--just-symbols", addon(project, name))
    assert set(exported) - {"node_api_module_get_api_version_v1"} == {"napi_register_module_v1"}
    dynamic = "\n".join(run(project, "readelf", "--dynamic", addon(project, name))[0])
    assert set(re.findall(r"NEEDED.*\[(lib\w+)", dynamic)) == {"libc", "libm", *libraries}
    assert "NODELETE" in dynamic and not re.search("PATH|TEXTREL", dynamic)


@pytest.mark.parametrize("kind", IMPORTS)
def test_the_addon_executes_once(project, kind):
    lines, warnings = run(project, "node", *arguments("memory:", "lmdb:keys?size=8m&timeout=30s", kind=kind))
    assert lines == [ONCE] * 2 and "WebAssembly" not in warnings


def test_tls_and_encryption_work_with_the_openssl_of_node(project):
    with secure_stores() as (_, uris):
        lines, warnings = run(project, "node", *arguments(*uris))
    assert lines == [ONCE] * 2, warnings


@pytest.mark.parametrize("cause", ["IDEM_ENGINE=wasm", "no addon for darwin", "libX.so.6"])
def test_webassembly_says_why_it_runs_and_what_it_lacks(project, cause):
    rename_inside(addon(project), b"libm.so.6", b"libX.so.6")
    before = 'Object.defineProperty(process, "platform", { value: "darwin" });' * ("darwin" in cause)
    uris = ["memory:", "lmdb:keys", f"unix:{redis().socket}?timeout=30s", f"postgres://me:s3cret@/db?host={project}"]
    (memory, lmdb, over_redis, without_pg), warnings = run(project, "node", *arguments(*uris, before=before), IDEM_ENGINE="wasm" * ("wasm" in cause))
    assert memory == over_redis == ONCE and "Experimental" not in warnings
    assert "WebAssembly" not in warnings if "darwin" in cause else re.search(f"runs as WebAssembly.*{cause}", warnings)
    assert "LMDB needs the addon" in lmdb and cause in lmdb
    assert "npm install pg" in without_pg and cause in without_pg and "s3cret" not in without_pg
    assert 'mark "pg" as external, and deploy it in node_modules' in without_pg


def test_init_prints_the_schema_without_the_addon_and_without_pg(project):
    shutil.rmtree(addon(project).parent)
    printed, _ = run(project, "node", "node_modules/idem-middleware/lib/cli.js", "init", "--print", IDEM_STORE_URI="")
    assert printed == idem("init", "postgres://", "--print").splitlines()
    printed, _ = run(project, "node", "node_modules/idem-middleware/lib/cli.js", "init", "--print", "--single-statement", IDEM_STORE_URI="")
    assert printed == idem("init", "postgres://", "--print", "--single-statement").splitlines()
    program = 'require("idem-middleware").Idem.init(process.argv[1]).catch(({ message }) => console.log(message))'
    assert run(project, "node", "-e", program, f"postgres:///db?host={project}")[0][0].startswith("idem: without the addon")


def refusal_of_lmdb(project, *flags):
    return run(project, "node", *flags, *arguments("lmdb:keys"))[0][0]


def test_an_old_glibc_is_named(project):
    rename_inside(addon(project), b"GLIBC_2.34", b"GLIBC_2.99")
    assert "use glibc 2.99 or later" in refusal_of_lmdb(project)


def test_a_package_built_on_another_machine_names_the_commands_that_build_an_addon(project):
    shutil.rmtree(addon(project).parent)
    assert re.search("no addon for linux-.*make npm.*make cross", refusal_of_lmdb(project))


def test_forbidden_addons_are_named(project):
    assert "allow native addons" in refusal_of_lmdb(project, "--no-addons")


def test_a_runtime_without_openssl_is_told_to_install_it(project):
    rename_inside(addon(project), b"SSL_new\0", b"SSL_neX\0")
    rename_inside(addon(project, "openssl"), b"SSL_new", b"SSL_neX")
    rename_inside(addon(project, "openssl"), b"libssl.so.3", b"libssl.so.X")
    assert re.search("lacks OpenSSL 3.*the package is libssl3", refusal_of_lmdb(project))


def test_a_runtime_with_an_older_openssl_gets_no_second_one(project):
    for name in ("idem", "openssl"):
        rename_inside(addon(project, name), b"EVP_MAC_fetch", b"EVP_MAC_fetcX")
    assert re.search("an older OpenSSL.*use a build of Node that has OpenSSL 3", refusal_of_lmdb(project))


def test_an_application_with_only_the_javascript_is_told_about_bundlers(project):
    shutil.rmtree(project / "node_modules/idem-middleware/prebuilds")
    lines, _ = run(project, "node", *arguments("memory:", "lmdb:keys"))
    assert ['Mark "idem-middleware" as external' in line for line in lines] == [True] * 2


def test_a_bundle_works_with_the_package_as_external_or_with_a_copy_of_its_addons(project):
    run(project, "npm", "install", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund", "esbuild@0.28.2")
    (project / "app.js").write_text("""(async () => {
      const idem = require("idem-middleware").createIdem({ store: "memory:", ttl: "1d" });
      for (const result of ["first", "second"]) console.log(await idem.once({ scope: "orders", key: 1 }, () => result));
    })().catch((error) => console.log(error.message));""")

    def run_bundle(*options):
        run(project, "node_modules/.bin/esbuild", "app.js", "--bundle", "--platform=node", "--outdir=dist", *options)
        return run(project, "node", "dist/app.js")[0]

    assert run_bundle("--external:idem-middleware") == ["first", "first"]
    assert 'Mark "idem-middleware" as external' in run_bundle()[0]
    shutil.copytree(project / "node_modules/idem-middleware/prebuilds", project / "prebuilds")
    assert run_bundle() == ["first", "first"]


def test_webassembly_checks_its_options(project):
    answers = {"size=1m": ONCE, "size=2g": "1g", "size=4097m": "size", "key_file=keys": "No such file", "sise=1m": "size=SIZE"}
    lines, _ = run(project, "node", *arguments(*(f"memory:?{option}" for option in answers)), IDEM_ENGINE="wasm")
    assert all(answer in line for answer, line in zip(answers.values(), lines, strict=True)), lines


def test_webassembly_expires_keys_under_fake_timers(project):
    program = """setTimeout = setImmediate = Date.now = process.hrtime = () => 0;
      performance = { now: () => 0 };
      const idem = require("idem-middleware").createIdem({ store: "memory:", ttl: "1s", lease: "1s" });
      idem.start().then(async () => {
        let count = 0;
        while (await idem.once({ scope: "orders", key: "order-1", input: 5 }, () => ++count) < 2) await require("timers/promises").setTimeout(100);
        console.log("expired");
      });"""
    assert run(project, "node", "-e", program, IDEM_ENGINE="wasm")[0] == ["expired"]


def test_an_unknown_engine_is_refused(project):
    assert "IDEM_ENGINE has an unknown value" in run(project, "node", *arguments("memory:"), IDEM_ENGINE="wsam")[0][0]


def test_only_postgresql_needs_libpq(project):
    rename_inside(addon(project, "idem-postgres"), b"libpq.so.5", b"libpX.so.5")
    (refusal, other), warnings = run(project, "node", *arguments(f"postgresql://me:s3cret@/db?host={project}", "memory:"))
    assert "libpX.so.5" in refusal and "the package is libpq5" in refusal and "s3cret" not in refusal
    assert other == ONCE and "WebAssembly" not in warnings


@pytest.mark.parametrize("store", ["postgres"])
def test_pg_takes_the_place_of_a_missing_libpq(project, uri):
    rename_inside(addon(project, "idem-postgres"), b"libpq.so.5", b"libpX.so.5")
    lines, warnings = run(project, "node", *arguments(uri), NODE_PATH=find_modules()["NODE_PATH"])
    assert lines == [ONCE] and re.search("runs as WebAssembly.*libpq5", warnings)


def test_another_copy_may_use_lmdb_after_close(project):
    shutil.copytree(project / "node_modules/idem-middleware", project / "node_modules/other-copy")
    before = 'const other = (await import("other-copy")).createIdem({ store: "lmdb:keys?size=8m" }); await other.start(); await other.close();'
    assert run(project, "node", *arguments("lmdb:keys?size=8m&timeout=30s", kind="module", before=before))[0] == [ONCE]


def test_only_one_installed_copy_uses_lmdb(project):
    shutil.copytree(project / "node_modules/idem-middleware", project / "node_modules/other-copy")
    before = 'const other = require("other-copy").createIdem({ store: "lmdb:keys" }); other.start().then(() => other.close());'
    (refusal, other), _ = run(project, "node", *arguments("lmdb:keys", "memory:", before=before))
    assert "other-copy" in refusal and "npm dedupe" in refusal
    assert other == ONCE


OLD_NODE = 'Object.defineProperty(process.versions, "node", { value: "25.9.0" });'
TOO_OLD = "idem: Node 25.9.0 is too old: use Node 26 or later"
HELPER = f"require({json.dumps(f'{ROOT}/helpers/node')});"


def test_an_old_node_is_refused(project):
    before = OLD_NODE + f"""try {{ {HELPER} }} catch (error) {{ console.log(error.message); }}
        require("idem-middleware").Idem.init("postgres://", {{ print: true }}).catch((error) => console.log(error.message));"""
    assert run(project, "node", *arguments("memory:", before=before))[0] == [TOO_OLD] * 3


@pytest.mark.parametrize("runtime", ["bun", "deno"])
def test_another_runtime_may_report_an_old_node(project, runtime):
    before = f'{OLD_NODE} process.versions.{runtime} = "1.0.0"; {HELPER}'
    assert run(project, "node", *arguments("memory:", before=before))[0] == [ONCE]


@pytest.mark.sweep
def test_the_types_fit_what_users_write(project):
    modules = find_modules()["NODE_PATH"]
    for name in ("@types", "fastify", "prom-client", "@opentelemetry"):
        (project / "node_modules" / name).symlink_to(f"{modules}/{name}")
    run(project, f"{modules}/typescript/bin/tsc", "--strict", "--noEmit", "--skipLibCheck", "--module", "nodenext", shutil.copy(APP / "types.mts", project))


def test_the_clients_types_need_no_types_of_a_browser(tmp_path):
    (tmp_path / "node_modules").symlink_to(find_modules()["NODE_PATH"])
    types = shutil.copy(f"{ROOT}/node/client.d.mts", tmp_path)
    run(tmp_path, "node_modules/typescript/bin/tsc", "--strict", "--noEmit", "--module", "nodenext", "--lib", "es2022", "--types", "node", types)


@pytest.mark.sweep
def test_an_editor_suggests_options_codes_and_contracts():
    run_node("editor.test.js")
