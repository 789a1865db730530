"""The steps from the C sources to the engine, as WebAssembly, C or Go. Each step returns its result in the cache."""

import functools
import pathlib
import shutil

from . import tools
from .cache import make_once
from .files import ROOT, Files, list_digests, read_matching, write_all
from .programs import run

SOURCES = (
    *(f"{folder}/**/*.[ch]" for folder in ("contracts", "include", "src", "wasm")),
    "contracts/*.conf",
    "src/**/*.def",
    "src/stores/postgres/*.sql",
)
# The engine leaves out the C files whose paths begin with one of these prefixes.
ONLY_NATIVE = (
    "src/calls/",
    "src/engine/content.c",
    "src/engine/rpc.c",
    "src/formats/graphql.c",
    "src/formats/gzip.c",
    "src/formats/jsonrpc.c",
    "src/formats/outline.c",
    "src/libidem0/",
    "src/plugin.c",
    "src/stores/lmdb/",
    "src/stores/offload.c",
    "src/stores/path.c",
    "src/stores/postgres/transaction.c",
    "src/stores/redis/net/stream.c",
    "src/stores/shared_lock.c",
    "src/stores/wake.c",
    "src/tokens/",
    "src/web/",
)
# Zig's C library for WASI lacks <sys/queue.h>, so the build takes glibc's.
QUEUE_HEADER = "lib/libc/include/generic-glibc/sys/queue.h"

# The engine has its own versions of these functions, named engine_NAME. The names must differ, because Zig always links
# its C library too.
REPLACED = "access close fcntl fstat getenv getsockopt open poll pthread_cond_broadcast pthread_cond_timedwait pthread_create read time"
FLAGS = (
    # Overrides Zig's defaults, which would use newer WebAssembly instructions, and define NDEBUG.
    *("--target=wasm32-wasi", "-mcpu=mvp+bulk_memory", "-UNDEBUG"),
    *("-std=gnu23", "-O1", "-g0", "-D_Thread_local="),
    *(f"-D{name}=engine_{name}" for name in REPLACED.split()),
    # Uses -I, because Zig searches its own headers before the folders of -isystem.
    *("-Iinclude", "-Iwasm/include"),
    *("-Werror", "-Wall", "-Wextra", "-Wshadow", "-Wconversion", "-Wstrict-prototypes", "-Wmissing-prototypes"),
    # These warnings are off because the memory store uses 64-bit sizes, although it holds at most 1 GB in the engine.
    *("-Wno-shorten-64-to-32", "-Wno-tautological-constant-out-of-range-compare"),
    # Memory is limited to 2 GB, so that no host sees an address as negative. Zig puts the stack at the start of memory,
    # so a stack overflow traps.
    *("-mexec-model=reactor", "-Wl,-z,stack-size=1048576,--max-memory=2147483648"),
)
# Asyncify lets a thread be suspended (turns.h). Here it follows only direct calls, which keeps requests fast.
# So "asyncify-addlist" names the functions whose indirect calls may wait: those that run offloaded work or close a
# store.
ASYNCIFY = (
    "--asyncify",
    "--pass-arg=asyncify-ignore-imports",
    "--pass-arg=asyncify-ignore-indirect",
    "--pass-arg=asyncify-addlist@run_offloaded,*close*",
)


@functools.cache
def read_recipe() -> Files:
    return read_matching(ROOT, "wasm/recipe/engine.py", "wasm/recipe/tools.py", "wasm/tools/*.json", "wasm/tools/go.*")


@functools.cache
def read_sources() -> Files:
    return {name: data for name, data in read_matching(ROOT, *SOURCES).items() if name.endswith(".h") or not name.startswith(ONLY_NATIVE)}


def list_sources(*more: str) -> bytes:
    """Returns the digests of the engine's sources, and of the files that match the patterns in "more".

    A package in a git clone compares them to notice that its engine is out of date.
    """
    return list_digests({**read_recipe(), **read_sources(), **read_matching(ROOT, *more)})


def build_linked() -> pathlib.Path:
    tools.check()
    compiler = tools.find_zig_cc()
    tools.get_node_modules()  # Downloads now, so that a failure shows before the long compilation.

    def link(into: pathlib.Path) -> None:
        # Compiles a copy of the sources. Otherwise a file that is edited during the build could be cached under its old
        # digest.
        tree = into / "sources"
        write_all(tree, {**read_sources(), "wasm/include/sys/queue.h": (tools.ZIG.get() / QUEUE_HEADER).read_bytes()})
        # Zig compiles in parallel, and keeps the objects of unchanged files.
        advice = "If a new file does not belong in the engine, add it to ONLY_NATIVE in wasm/recipe/engine.py."
        run(*compiler, *FLAGS, *read_matching(tree, "**/*.c"), "-o", "../linked.wasm", cwd=tree, advice=advice)
        shutil.rmtree(tree)

    doing = "step 1 of 2: compiling the engine to WebAssembly, which takes about a minute the first time"
    return make_once("linked.wasm", list_sources(), doing, link) / "linked.wasm"


def convert(source: pathlib.Path, output: str, doing: str, program: str, *options: str) -> pathlib.Path:
    """Runs a program of Binaryen or WABT."""

    def make(into: pathlib.Path) -> None:
        run(tools.find_node(), tools.get_node_modules() / program, source, *options, "-o", output, cwd=into)

    return make_once(output, (read_recipe(), source.read_bytes()), doing, make) / output


@functools.cache
def build_wasm() -> pathlib.Path:
    """Returns the path of idem.wasm, which the Node package runs."""
    doing = "step 2 of 2: letting the engine wait for the network"
    return convert(build_linked(), "idem.wasm", doing, "binaryen/bin/wasm-opt", "--strip-dwarf", *ASYNCIFY)


def build_optimized() -> pathlib.Path:
    return convert(build_wasm(), "optimized.wasm", "optimizing the engine for translation", "binaryen/bin/wasm-opt", "-O2", "--strip-debug")


def build_c() -> pathlib.Path:
    """Returns engine.c, which has engine.h beside it."""
    return convert(build_optimized(), "engine.c", "translating the engine to C", "wabt/bin/wasm2c", "-n", "idem")


def build_go() -> pathlib.Path:
    """Returns engine.go, which has engine.dat beside it."""
    go, source = tools.find_go(), build_optimized()

    def translate(into: pathlib.Path) -> None:
        translator = into / "wasm2go"
        run(go, "build", "-o", translator, "github.com/ncruces/wasm2go", cwd=tools.PINS, **tools.GO_VARIABLES)
        # -unsafe turns each access to the engine's memory into a single instruction. The bounds are still checked.
        run(translator, "-pkg", "translated", "-unsafe", "-embed", "-o", "engine.go", source, cwd=into)
        translator.unlink()

    doing = "translating the engine to Go, with wasm2go from your GOPROXY"
    return make_once("engine.go", (read_recipe(), source.read_bytes()), doing, translate) / "engine.go"


def read_libc_notice() -> bytes:
    """Returns the license notices of Zig's runtime and C library, parts of which are in the engine."""
    notices = read_matching(tools.ZIG.get(), "LICENSE", "lib/libc/musl/COPYRIGHT", "lib/libc/wasi/**/LICENSE*", "lib/libc/wasi/**/COPYRIGHT")
    notices[QUEUE_HEADER] = (tools.ZIG.get() / QUEUE_HEADER).read_bytes().partition(b"#ifndef")[0]
    return b"\n".join(f"==== Zig's {name} ====\n\n".encode() + text for name, text in notices.items())
