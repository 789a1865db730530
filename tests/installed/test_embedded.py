"""The lists of embedded files, which are written by hand."""
import re
import subprocess

from prefix import BUILD, ROOT

CONTRACTS = dict(sorted((path.stem, path.read_text("ascii")) for path in ROOT.glob("contracts/*.conf")))


def ask(*words):
    return subprocess.run([BUILD / "cli/idem", "contract", *words], capture_output=True, text=True, check=False)


def test_each_contract_is_built_in_under_its_name_and_summary():
    assert ask().stdout.splitlines() == [f"{name:18} {text.splitlines()[0][2:]}" for name, text in CONTRACTS.items()]
    assert {name: ask(name).stdout for name in CONTRACTS} == CONTRACTS
    assert f"the contracts are {', '.join(CONTRACTS)}\n" in ask("unknown").stderr


def test_a_contract_begins_with_a_comment_and_has_no_backslash():
    """nginx reads a backslash as an escape, but contracts.c does not."""
    assert [name for name, text in CONTRACTS.items() if "\\" in text or not text.startswith("# ")] == []


def test_the_status_page_has_each_script_once():
    embedded = re.findall(r'^#embed "(.*\.js)"', (ROOT / "nginx/status/page.c").read_text("utf-8"), re.M)
    assert sorted(embedded) == sorted(path.name for path in ROOT.glob("nginx/status/*.js"))
