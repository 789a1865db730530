#!/usr/bin/env python3
"""Builds the npm package without its addons, so that it runs as WebAssembly.

Usage: prepare.py               adds what this folder lacks to work in place
       prepare.py --from-git    also copies the client to the top, where imports look for it; an install from git runs this
                                as the script "prepare", or with Yarn 4 as "prepack"
       prepare.py DIRECTORY     writes the whole package there
"""

import json
import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "wasm"))

from recipe import engine, progress
from recipe.files import ROOT, Files, move_into, read_matching, update_directory, write_all

HERE = ROOT / "node"
HELPER = "*.js", "index.d.ts"
CLIENT = "client.mjs", "client.d.mts"


def gather_engine() -> Files:
    return {
        "prebuilds/idem.wasm": engine.build_wasm().read_bytes(),
        "prebuilds/no-addon.txt": b"This package was built without addons, so it runs as WebAssembly without a warning.\n",
        "licenses/wasi-libc.txt": engine.read_libc_notice(),
    }


def gather_helper() -> Files:
    return {**read_matching(ROOT / "helpers/node", *HELPER), "shared.js": b'module.exports = require("../lib/jobs/transaction").shared;\n'}


def gather_package() -> Files:
    files = read_matching(HERE, "index.js", "index.d.ts", *CLIENT, "README.md", "lib/**/*.js") | read_matching(ROOT, "LICENSE")
    files |= {**gather_engine(), **move_into("transaction", gather_helper())}
    manifest = json.loads((HERE / "package.json").read_bytes())
    del manifest["scripts"]
    return {**files, "package.json": (json.dumps(manifest, indent=2) + "\n").encode()}


def build_in_place() -> None:
    sources = engine.list_sources(*(f"helpers/node/{pattern}" for pattern in HELPER))
    update_directory(HERE / "transaction", gather_helper())
    write_all(HERE, {**gather_engine(), "sources.txt": sources})


if __name__ == "__main__":
    if os.environ.get("npm_lifecycle_event") in ("prepare", "prepack"):
        progress.use_terminal()
    if len(sys.argv) == 1:
        build_in_place()
    elif sys.argv[1:] == ["--from-git"]:
        build_in_place()
        write_all(ROOT, read_matching(HERE, *CLIENT))
    elif len(sys.argv) == 2 and not sys.argv[1].startswith("-"):
        write_all(pathlib.Path(sys.argv[1]), gather_package())
    else:
        sys.exit(__doc__)
