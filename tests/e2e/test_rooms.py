"""The order of the source's files and folders, read from their includes and from the symbols of their objects."""
import functools
import graphlib
import json
import pathlib
import re
import subprocess

import pytest

from harness.gateway import BUILD, ROOT
from harness.packaged import packaged

# From the bottom up. A room uses only those before it.
ROOMS = ["base", "counters", "stores", "token", "scope", "probe", "response", "request", "flow", "log", "status", "admin", "policy", "gateway", "setup"]
HOUSE = pathlib.Path(ROOT, "nginx").resolve()
# The same for the Redis store. Its other files are below all of these, except store.c, which joins them.
REDIS_LAYERS = ["net", "topology", "health", "ops", "store.c"]
WITHOUT_CIRCLES = ["nginx", "cli", "microhttpd", "src/base", "src/formats", "src/engine", "src/http", "src/warnings", "src/host", "src/web",
                   *sorted(str(path.parent.relative_to(ROOT)) for path in pathlib.Path(ROOT).glob("src/stores/*/store.c"))]
# "make test" does not compile them, so only their includes count.
ONLY_FOR_NPM = {pathlib.Path(ROOT, file).resolve() for file in ("src/host/census.c", "src/host/metrics.c", "src/host/operator.c", "src/schema/task.c")}
# nginx finds contexts and configurations by these, so every file names them.
MODULES = {"ngx_http_idempotency_module", "ngx_http_idem_serve_module"}


@functools.cache
def objects():
    """The object of each source. Tests compile some sources again, and these objects are left out."""
    commands = json.loads(pathlib.Path(BUILD, "compile_commands.json").read_text("utf-8"))
    return {pathlib.Path(command["directory"], command["file"]).resolve(): pathlib.Path(command["directory"], command["output"])
            for command in commands if not command["output"].startswith(("tests/", "bench/", "packaging/"))}


def symbols(files, which):
    """The symbols of each file. nm is slow to start, so it runs once."""
    sources = {str(objects()[path]): path for path in files - ONLY_FOR_NPM if path.suffix == ".c"}
    found = {path: set() for path in files}
    for line in subprocess.check_output(["nm", "--extern-only", "--print-file-name", which, *sources], text=True).splitlines():
        found[sources[line.rpartition(":")[0]]] |= {line.split()[-1]} - MODULES
    return found


@functools.cache
def uses(folder):
    """For each file in the folder, the files there that it includes and those whose functions or data it names."""
    top = pathlib.Path(ROOT, folder).resolve()
    files = set(top.rglob("*.[ch]")) - {HOUSE / "ngx_modules.c"}
    home = {symbol: source for source, defined in symbols(files, "--defined-only").items() for symbol in defined}
    graph = {}
    for path, named in symbols(files, "--undefined-only").items():
        included = re.findall(r'^#include "(.*)"', path.read_text(encoding="utf-8"), re.M)
        used = {(base / name).resolve() for name in included for base in (path.parent, top)} | {home[name] for name in named if name in home}
        graph[str(path.relative_to(top))] = {str(other.relative_to(top)) for other in used & files}
    return graph


def room(file):
    return file.split("/")[0]


@pytest.mark.parametrize("folder, order", [("nginx", ROOMS), ("src/stores/redis", REDIS_LAYERS)], ids=["nginx", "redis"])
def test_no_room_uses_one_above_it(folder, order):
    def height(file):
        return order.index(room(file)) if "/" in file or file in order else -1

    assert {room(file) for file in uses(folder)} >= set(order)
    assert [f"{file} uses {other}" for file, used in uses(folder).items() for other in used if height(other) > height(file)] == []


@pytest.mark.parametrize("layers", [["base"], ["formats", "base"], ["engine", "formats", "base"]], ids=lambda layers: layers[0])
def test_the_lowest_layers_of_the_library_use_none_above_them(layers):
    allowed = {"engine/guard.c": {"stores/encryption/store.c"},  # an encrypted store hands out no claims
               "engine/guard_op.c": {"stores/on_server.h", "stores/on_server.c"}}  # the timeout begins when the store is open
    assert {room(other) for file, used in uses("src").items() if room(file) == layers[0] for other in used - allowed.get(file, set())} == set(layers)


@pytest.mark.parametrize("folder", WITHOUT_CIRCLES)
def test_no_files_use_each_other_in_a_circle(folder):
    assert any(uses(folder).values())
    graphlib.TopologicalSorter(uses(folder)).prepare()  # its error names the files of the circle


@pytest.mark.parametrize("deed", ["counters/zone.c", "response/problem.c", "response/replay.c", "base/turn.c"])
def test_the_flow_counts_answers_and_goes_on_and_no_step_does(deed):
    assert {room(file) for file, used in uses("nginx").items() if deed in used} & {"flow", "request", "token"} == {"flow"}


@pytest.mark.release
def test_nginx_own_build_gets_every_source_under_a_name_of_its_own(tmp_path):
    """auto/make names an object by its source's last folder and file, and gives all addons one include path."""
    (tmp_path / "auto").mkdir()
    (tmp_path / "auto" / "define").touch()
    (tmp_path / "auto" / "module").write_text('echo "$ngx_module_srcs"; echo "$ngx_module_incs"; echo "$ngx_module_deps"')
    (tmp_path / "src").symlink_to(packaged("/usr/share/nginx/src/src"))
    said = subprocess.check_output(["sh", "-ec", f"NGX_OBJS=. ngx_addon_dir={HOUSE}; . {HOUSE}/config"], cwd=tmp_path, text=True)
    # One line each: they go into a Makefile.
    stubs, includes, _ = ([tmp_path / word for word in line.split()] for line in said.splitlines())
    assert {stub.parent.name for stub in stubs} == {"idempotency"} and len({stub.name for stub in stubs}) == len(stubs)
    assert {pathlib.Path(stub.read_text().split('"')[1]).resolve() for stub in stubs} >= \
        {*HOUSE.glob("*/*.c"), *HOUSE.parent.glob("src/stores/**/*.c")}
    assert [header for folder in includes if HOUSE.parent in folder.resolve().parents for header in folder.glob("*.h")] == []
