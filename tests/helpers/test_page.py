"""The examples of docs/helpers.md, and the declared types, match the services that the stories run."""
import re
import shutil

import pytest

from installers import HERE, ROOT, node_all, run

EXAMPLES = re.findall(r"^```(\S[^\n]*)\n(.*?)^```", (ROOT / "docs/helpers.md").read_text("utf-8"), re.M | re.S)
REQUIRE = 'const { exactlyOnce, finish } = require("idem-transaction");'
TSC = ("node_modules/.bin/tsc", "--noEmit", "--strict", "--module", "node16")


def unindented(text):
    return "\n" + "".join(line.strip() + "\n" for line in text.splitlines())


@pytest.mark.parametrize("info, text", EXAMPLES, ids=[info for info, _ in EXAMPLES])
def test_an_example_is_part_of_a_service(info, text):
    service = unindented((HERE / "services" / info.split()[2]).read_text("utf-8"))
    for paragraph in text.split("\n\n"):
        assert unindented(paragraph) in service


@pytest.mark.sweep
def test_typescript_accepts_the_examples_and_infers_the_transaction(installed):
    home = installed(node_all)
    examples = "".join(text for info, text in EXAMPLES if info.startswith("js ")).replace(REQUIRE, "")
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
