"""TypeScript accepts the manual's examples for Node's helper, with its declared types."""
import shutil

import pytest

from harness.manual import list_recipes
from installers import node_all, run

pytestmark = pytest.mark.release

REQUIRE = 'const { exactlyOnce, finish } = require("idem-transaction");'
TSC = ("node_modules/.bin/tsc", "--noEmit", "--strict", "--module", "nodenext")


@pytest.mark.sweep
def test_typescript_accepts_the_examples_and_infers_the_transaction(installed):
    home = installed(node_all)
    examples = "".join(text for _, name, text in list_recipes() if name == "tests/helpers/services/node/service.js").replace(REQUIRE, "")
    (home / "examples.ts").write_text((home / "types.ts").read_text("utf-8") + examples, "utf-8")
    run(home, *TSC, "--skipLibCheck", "examples.ts", "prisma8.mts")


@pytest.mark.sweep
def test_the_types_do_not_need_those_of_express(installed, tmp_path):
    modules = installed(node_all) / "node_modules"
    for name in ("idem-transaction", "@types/node", "undici-types"):
        shutil.copytree(modules / name, tmp_path / "node_modules" / name)
    (tmp_path / "node_modules/.bin").symlink_to(modules / ".bin")
    (tmp_path / "plain.ts").write_text('import { finish } from "idem-transaction"; finish({}, { headers: {} }, { status: 201 });')
    run(tmp_path, *TSC, "plain.ts")
