"""The order of the module's folders, read from its includes and from the symbols of its objects."""
import graphlib
import pathlib
import re
import subprocess

import pytest

from harness.gateway import MODULE, ROOT
from harness.packaged import packaged

pytestmark = pytest.mark.memory_only("no store is used")

# From the bottom up. A room uses only those before it.
ROOMS = ["base", "counters", "stores", "token", "scope", "response", "request", "flow", "status", "policy", "gateway", "setup"]
HOUSE = pathlib.Path(ROOT, "nginx").resolve()


def symbols(source, which):
    built = f"{MODULE}.p/{source.parent.name}_{source.name}.o"
    return subprocess.check_output(["nm", "--extern-only", "--just-symbols", which, built], text=True).split()


@pytest.fixture(scope="module")
def uses():
    """For each file, the files that it includes and those whose functions or data it names."""
    home = {symbol: source for source in HOUSE.glob("*/*.c") for symbol in symbols(source, "--defined-only")}
    del home["ngx_http_idempotency_module"], home["ngx_http_idem_serve_module"]  # nginx finds contexts and configurations by them
    graph = {}
    for path in HOUSE.glob("*/*.[ch]"):
        included = re.findall(r'^#include "(?!ngx_|\.\./\.\./)(.*)"', path.read_text(encoding="utf-8"), re.M)
        named = symbols(path, "--undefined-only") if path.suffix == ".c" else []
        used = {(path.parent / name).resolve() for name in included} | {home[name] for name in named if name in home}
        graph[str(path.relative_to(HOUSE))] = {str(other.relative_to(HOUSE)) for other in used}
    return graph


def room(file):
    return file.split("/")[0]


def test_no_room_uses_one_above_it(uses):
    assert {room(file) for file in uses} == set(ROOMS)
    assert [f"{file} uses {other}" for file in uses for other in uses[file]
            if ROOMS.index(room(other)) > ROOMS.index(room(file))] == []


def test_no_files_use_each_other_in_a_circle(uses):
    graphlib.TopologicalSorter(uses).prepare()  # its error names the files of the circle


@pytest.mark.parametrize("deed", ["counters/zone.c", "response/problem.c", "response/replay.c", "base/turn.c"])
def test_the_flow_counts_answers_and_goes_on_and_no_step_does(uses, deed):
    assert {room(file) for file in uses if deed in uses[file]} & {"flow", "request", "token"} == {"flow"}


def test_nginx_own_build_gets_every_source_under_a_name_of_its_own(tmp_path):
    """auto/make names an object by its source's last folder and file, and gives all addons one include path."""
    (tmp_path / "auto").mkdir()
    (tmp_path / "auto" / "module").write_text('echo "$ngx_module_srcs"; echo "$ngx_module_incs"; echo "$ngx_module_deps"')
    (tmp_path / "src").symlink_to(packaged("/usr/share/nginx/src/src"))
    said = subprocess.check_output(["sh", "-ec", f"NGX_OBJS=. ngx_addon_dir={HOUSE}; . {HOUSE}/config"], cwd=tmp_path, text=True)
    # One line each: they go into a Makefile.
    stubs, includes, _ = ([tmp_path / word for word in line.split()] for line in said.splitlines())
    assert {stub.parent.name for stub in stubs} == {"idempotency"} and len({stub.name for stub in stubs}) == len(stubs)
    assert {pathlib.Path(stub.read_text().split('"')[1]).resolve() for stub in stubs} >= \
        {*HOUSE.glob("*/*.c"), *HOUSE.parent.glob("src/stores/**/*.c")}
    assert [header for folder in includes if HOUSE.parent in folder.resolve().parents for header in folder.glob("*.h")] == []
