"""The closed engine: its imports, damaged input, traps, and the addresses that it tries."""
import json
import os
import pathlib
import shutil
import socket

import pytest

from harness.counts import counts
from harness.gateway import BUILD
from harness.idem import idem
from harness.node import WASM, run_node
from harness.postgres import postgres
from harness.redis import redis
from jobs import consume

pytestmark = pytest.mark.release

PACKAGE = pathlib.Path(BUILD, "node/package").resolve()


@pytest.fixture
def address(store, key, tmp_path):
    """The URI of an empty store, over TCP."""
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    if store == "memory":
        return "memory:?size=1m"
    if store == "redis":
        return f"redis://localhost:{redis().port}?prefix={key}:&timeout=10s&key_file={tmp_path}/keys"
    idem("init", postgres().uri(f"s{key[:8]}", "owner"), "--role", "gateway")
    return f"postgres://gateway@localhost:{postgres().port}/postgres?schema=s{key[:8]}&timeout=10s"


def test_it_imports_three_functions():
    program = "console.log(WebAssembly.Module.imports(new WebAssembly.Module(fs.readFileSync(process.argv[1]))).map(({ name }) => name).sort().join())"
    assert run_node("-e", program, PACKAGE / "prebuilds/idem.wasm") == "aes_gcm,digest,read_file\n"


@counts("count", 500, 20_000)
@pytest.mark.parametrize("store", ["memory", "redis", "postgres"])
def test_damaged_input_neither_traps_nor_hangs(address, count):
    assert int(run_node("fuzz-engine.js", address, os.environ.get("IDEM_TEST_SEED", "1"), str(count), timeout=1800)) > count / 5


# In a copy of the package, a digest fails if its input has this word. The engine then traps.
FAILING_DIGEST = """
module.exports.makeImports = (getMemory) => {
  const { env } = makeImports(getMemory);
  const digest = (kind, context, data, length, out) => +!getMemory().subarray(data, data + length).includes("poison") && env.digest(kind, context, data, length, out);
  return { env: { ...env, digest } };
};"""
TRAPS = """
  const said = [], results = [];
  diagnostics_channel.subscribe("idem:warning", ({ message }) => said.push(message));
  const idem = require(process.env.PACKAGE).createIdem({ store: process.env.STORE, ttl: "1d", scope: () => "alice" });
  const job = async (key, work, more) => results.push(await idem.once({ scope: "orders", key, ...more }, work).catch((error) => error.code));
  (async () => {
    %s
    await job("later", () => "served");
    await idem.close();
    console.log(JSON.stringify([...results, said.find((text) => text.includes("engine has failed"))]));
  })();"""


@pytest.mark.parametrize("store", ["memory", "redis", "postgres"])
def test_a_trap_refuses_the_request_and_the_next_one_gets_a_new_engine(address, tmp_path):
    package = shutil.copytree(PACKAGE, tmp_path / "package")
    with open(package / "lib/wasm/imports.js", "a", encoding="utf-8") as imports:
        imports.write(FAILING_DIGEST)
    said = run_node("-e", TRAPS % 'await job("poison", () => "unguarded");', PACKAGE=package, STORE=address, timeout=60, **WASM)
    *results, warning = json.loads(said)
    assert results == ["store-unavailable", "served"] and ("has lost its keys" in warning) == address.startswith("memory:")


def test_a_trap_in_a_timer_of_the_memory_store_does_not_end_the_process():
    said = run_node("-e", TRAPS % """
      const { prototype } = require(`${process.env.PACKAGE}/lib/wasm/module`).Module, { step } = prototype;
      const awaitTrap = () => new Promise(() => prototype.step = () => {
        prototype.step = step;
        throw new WebAssembly.RuntimeError("unreachable");
      });
      await job("running", awaitTrap, { lease: "2s" });""", PACKAGE=PACKAGE, STORE="memory:", timeout=60, **WASM)
    *results, warning = json.loads(said)
    assert results == ["outcome-unknown", "served"] and "has lost its keys" in warning


def test_a_trap_while_a_warning_is_worded_does_not_end_the_process(tmp_path):
    said = run_node("-e", """
      diagnostics_channel.subscribe("idem:warning", ({ code }) => console.log(code));
      const idem = require(process.env.PACKAGE).createIdem({ store: process.env.STORE, ttl: "1d" });
      const engine = require(`${process.env.PACKAGE}/lib/wasm`), { compute } = engine;
      const { WARNING, REPORT } = require(`${process.env.PACKAGE}/lib/base/wire`).FUNCTION;
      engine.compute = (input) => [WARNING, REPORT].includes(input[0]) ? assert.fail("a trap") : compute(input);
      idem.once({ scope: "orders", key: "k" }, () => 1).catch((error) => console.log(error.code)).then(() => idem.close());""",
                    PACKAGE=PACKAGE, STORE=f"unix:{tmp_path}/absent", timeout=60, **WASM)
    assert {"store", "store-unavailable"} <= set(said.split())


@pytest.mark.parametrize("store", ["postgres"])
def test_it_logs_in_behind_addresses_that_refuse_drop_or_ignore_it(address):
    port = postgres().port
    # The second has a full backlog, so the system drops its connections.
    with socket.create_server(("127.0.0.3", port), backlog=0), socket.create_connection(("127.0.0.3", port)), socket.create_server(("127.0.0.4", port)):
        resolver = """require("./one-thread");
          dns.lookup = (_name, _options, done) => done(null, [2, 3, 4, 1].map((last) => ({ address: `127.0.0.${last}` })));"""
        uri = address.replace("localhost", "db.test").replace("=10s", "=30s") + "&connect_timeout=2"
        assert consume(uri, 'return job("k", () => "served");', resolver) == "served"


@pytest.mark.parametrize("store", ["postgres"])
def test_the_variables_of_libpq_complete_the_uri(address):
    variables = {"PGHOST": "127.0.0.2,127.0.0.1", "PGPORT": str(postgres().port), "PGUSER": "gateway", "PGDATABASE": "postgres"}
    assert consume("postgres://?" + address.partition("?")[2], 'return job("k", () => "served");', **variables, **WASM) == "served"
