"""The examples of docs/helpers.md, and the declared types, match the services that the stories run."""
import re

import pytest

from installers import HERE, ROOT, node_all, run

EXAMPLES = re.findall(r"^```(\S[^\n]*)\n(.*?)^```", (ROOT / "docs/helpers.md").read_text("utf-8"), re.M | re.S)


def unindented(text):
    return "\n" + "".join(line.strip() + "\n" for line in text.splitlines())


@pytest.mark.parametrize("info, text", EXAMPLES, ids=[info for info, _ in EXAMPLES])
def test_an_example_is_part_of_a_service(info, text):
    service = unindented((HERE / "services" / info.split()[2]).read_text("utf-8"))
    for paragraph in text.split("\n\n"):
        assert unindented(paragraph) in service


@pytest.mark.sweep
def test_typescript_infers_the_transaction(installed):
    run(installed(node_all), "node_modules/.bin/tsc", "--noEmit", "--strict", "--skipLibCheck", "--module", "node16", "types.ts")
