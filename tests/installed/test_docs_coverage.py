"""What the module has is what the pages tell: directives, variables, codes, log lines. And links lead somewhere."""
import re
import subprocess

import pytest

import sources
from harness.manual import ROOT, anchors, fences, find_table, links, pages, prose, read
from harness.settings_page import ENTRIES, HEADINGS, read_defaults, read_directive, spellings
from machine import BUILD, nginx_test

CONFIGURE = "docs/gateway/settings.md"
INDEX = "docs/README.md"
REFERENCE = [CONFIGURE, "docs/gateway/commands.md", "docs/operate/doubts.md", "docs/operate/monitoring.md", "docs/packages/options.md",
             "docs/reference/errors.md", "docs/reference/warnings.md"]
FIRST_PAGES = [f"docs/{name}.md" for name in ("README", "c", "concepts", "gateway", "go", "node", "python")]
LISTS = {"idempotency_retryable": "not-executed", "idempotency_unknown": "unknown", "idempotency_correctable": "refused"}


def sections():
    """(name, syntax, context) of each directive in the page."""
    return [(name, *read_directive(entry)) for name, entry in ENTRIES.items()]


def told_defaults():
    """Each default, as a directive. Those of the lists of statuses are in outcomes.md."""
    values = read_defaults(in_nginx=True)
    for name, outcome in LISTS.items():
        values[name] = re.search(rf"^\| `{outcome}` \|.*\| ([\d, ]+) \|$", read("docs/reference/outcomes.md"), re.M)[1].replace(",", "")
    values["idempotency_retryable"] = "307 308 " + values["idempotency_retryable"]  # The page has their own rule.
    return {name: f"{name} {value};" for name, value in values.items()}


def test_every_directive_is_documented_and_nothing_else():
    assert sources.directives() == {name: context for name, _, context in sections()}
    assert len(sections()) > 20
    index = read(CONFIGURE).split("\n## Directives\n")[1].split("\n### ")[0]
    assert re.findall(r"\(#([\w-]+)\)", index) == list(HEADINGS.values())


def test_each_entry_is_headed_by_its_name_in_the_file():
    for name, entry in ENTRIES.items():
        assert HEADINGS[name] in [line.split()[0] for line in spellings(entry)[0]]


def test_the_syntax_names_the_directive():
    for name, syntax, _ in sections():
        assert syntax == name + ";" or (syntax.startswith(name + " ") and syntax.endswith(";"))


@pytest.mark.parametrize("default", told_defaults().values())
def test_a_default_is_taken(default, tmp_path):
    code, said = nginx_test("location", default, tmp_path)
    assert code == 0 and "[warn]" not in said, said


def test_the_defaults_are_those_of_the_module():
    told = told_defaults()
    usual = {name: f"{name} {value};" for name, value in sources.usual_defaults().items() if name in told}
    assert len(usual) > 30 and usual == {name: told[name] for name in usual}


@pytest.mark.parametrize("name,rule", [("retryable", "not_executed"), ("unknown", "unknown"), ("correctable", "refused")])
def test_the_default_statuses_are_those_of_the_engine(name, rule):
    assert told_defaults()["idempotency_" + name] == f"idempotency_{name} {sources.default_statuses(rule)};"


@pytest.mark.parametrize("name,expression", [
    ("idempotency_key", "$http_idempotency_key"), ("idempotency_scope", "$http_authorization"),
    ("idempotency_fingerprint", "$request_method $request_uri"),
])
def test_the_default_expressions_are_those_of_the_module(name, expression):
    assert f'ngx_str_set(&text, "{expression}");' in sources.module_source()
    assert told_defaults()[name].replace('"', "") == f"{name} {expression};"


def test_every_variable_is_documented_and_nothing_else():
    cells = re.findall(r"^\| (`\$idempotency_.*?) \|", read(CONFIGURE), re.M)
    told = set(re.findall(r"\w+", " ".join(cells)))
    assert sources.variables() == told and told


def test_every_variable_for_the_log_is_in_an_example():
    names = re.findall(r"ngx_http_idempotency_log_var\((\w+)\),", sources.module_source())
    told = re.findall(r"\$idempotency_log_(\w+)", "".join(fence.text for page in pages() for fence in fences(page)))
    assert names and set(names) - {"defaults"} == set(told)  # That variable is a constant.


def test_the_refused_types_of_tokens_are_those_of_the_module():
    assert re.findall(r"`([\w-]+\+jwt)`", read(CONFIGURE)) == re.findall(r'"([\w-]+\+jwt)"', read("src/tokens/jwt.c"))


def test_the_metrics_and_directives_that_are_named_exist():
    told = set(re.findall(r"`(idempotency_\w+)`", "".join(map(prose, [*REFERENCE, "docs/operate/troubleshooting.md"]))))
    assert told - set(sources.directives()) - sources.metrics() == {"idempotency_keyless_requests_total"}  # only packages have it


def test_every_alert_is_listed_with_its_severity():
    rules = re.findall(r"- alert: (\w+).*?severity: (\w+)", read("packaging/prometheus-alerts.yml"), re.S)
    rows = re.findall(r"^\| (\w+) \| (`.*)", find_table("| severity | alerts |"), re.M)
    assert sorted((alert, severity) for severity, alerts in rows for alert in re.findall(r"\w+", alerts)) == sorted(rules)


def test_every_result_is_documented_and_nothing_else():
    table = re.search(r"^\| result \|.*?\n\n", read(CONFIGURE), re.M | re.S)[0]
    assert sources.results() == re.findall(r"^\| `(\w+)` \|", table, re.M)


def test_the_generated_pages_match_the_sources():
    done = subprocess.run([ROOT / "scripts/docs/generate.py", "--check", BUILD], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def entries(page):
    """The text below each heading of the third level."""
    return dict(re.findall(r"^### (\S+)\n(.*?)(?=^#|\Z)", read(page), re.M | re.S))


def test_every_error_code_has_an_entry():
    assert set(entries("docs/reference/errors.md")) == {code for _, code in sources.problems()}


def test_every_error_that_node_throws_is_explained():
    source = "".join(map(read, ["node/index.js", *ROOT.glob("node/lib/**/*.js")]))
    thrown = set(re.findall(r'(?:new IdemError|explain)\(\s*"([a-z-]+)"', source))
    assert thrown and thrown - set(re.findall(r"`([a-z-]+)`", read("docs/reference/errors.md") + read("docs/operate/doubts.md"))) == set()


def test_every_code_of_a_warning_can_be_linked_to():
    codes = set(re.findall(r'(?:WARNING\(\w+,|node_code =) "([a-z-]+)"', read("src/warnings/warnings.def")))
    assert codes == set(re.findall(r'<a id="([^"]+)">', read("docs/reference/warnings.md")))


def test_every_warning_is_listed_under_its_risk():
    told = dict(re.findall(r"^\| `(\w+)` \|(.*)", find_table("| risk | meaning | codes |"), re.M))
    risks = re.findall(r'WARNING\(\w+, "([a-z-]+)", (\w+)', read("src/warnings/warnings.def"))
    assert risks and [code for code, risk in risks if f"`{code}`" not in told[risk.lower()]] == []


@pytest.mark.parametrize("page", [*REFERENCE, "docs/gateway/callers.md", "docs/operate/upgrade.md", "docs/packages/node-frameworks.md"])
def test_the_examples_of_the_reference_fit_80_columns(page):
    assert [line for fence in fences(page) for line in fence.text.splitlines() if len(line) > 80] == []


def test_the_pages_that_sources_and_examples_name_exist():
    folders = "bench cli contracts examples go helpers include microhttpd nginx node packaging python scripts src wasm".split()
    named = subprocess.check_output(["grep", "-rIoE", "--exclude-dir=node_modules", "--exclude-dir=.*", "--exclude-dir=translated",
                                     r"\bdocs/[a-z/-]+\.md(#[a-z0-9_-]+)?", *folders], cwd=ROOT, text=True)
    for line in named.splitlines():
        page, _, anchor = line.partition(":")[2].partition("#")
        assert (ROOT / page).exists() and anchor in {"", *anchors(page)}, line


def test_the_guide_says_how_long_each_contract_keeps_an_event():
    times = {path.stem: re.search(r"(?m)^idempotency_ttl +(\w+);", path.read_text("utf-8"))[1]
             for pattern in ("*-webhooks.conf", "cloudevents.conf") for path in (ROOT / "contracts").glob(pattern)}
    assert (times.pop("stripe-webhooks"), times.pop("shopify-webhooks"), set(times.values())) == ("30d", "2d", {"7d"})
    assert "30 days with Stripe's contract, two days with Shopify's, and seven days with the others" in read("docs/guides/webhooks.md")


def test_the_index_lists_every_page():
    """The site's navigation is made of that list."""
    listed = {f"docs/{name}" for name in re.findall(r"^\| \[.*?\]\(([\w/-]+\.md)\)", read(INDEX), re.M)}
    assert listed == {page for page in pages() if page.startswith("docs/")} - {INDEX}


def test_all_but_the_first_pages_are_in_folders():
    assert sorted(f"docs/{path.name}" for path in ROOT.glob("docs/[!.]*.*")) == FIRST_PAGES


@pytest.mark.parametrize("page", [
    *(f"docs/{name}.md" for name in ("gateway", "go", "node", "python", "guides/jobs", "operate/doubts", "operate/monitoring")),
    *(page for page in pages() if page.startswith("docs/packages/") and page not in REFERENCE),
])
def test_a_page_for_newcomers_needs_no_nginx_variable(page):
    assert re.findall(r"\$(?:[a-z]+_\w+|host|uri)\b|--set\b|Idem\.open", read(page)) == []


@pytest.mark.parametrize("page", [page for page in pages() if page.startswith("docs/")])
def test_no_two_headings_have_one_anchor(page):
    assert len(anchors(page)) == len(re.findall(r"^#+ |<a id=", prose(page), re.M))


def quoted_messages():
    """What stands between backticks in the first column of each table of messages."""
    tables = [table for page in pages() for table in re.findall(r"^\| Message \|.*\n(?:\|.*\n)+", read(page), re.M)]
    return [quote for table in tables for row in table.splitlines() for quote in re.findall(r"`([^`]+)`", row.split("|")[1])]


def test_every_quoted_message_exists():
    texts = "\n".join(sources.texts())
    assert len(quoted_messages()) > 20
    assert [quote for quote in quoted_messages() if not re.search(".*".join(map(re.escape, quote.split("…"))), texts)] == []


@pytest.mark.parametrize("page", pages())
def test_links_lead_somewhere(page):
    for link in links(page):
        if link.startswith(("https://", "http://")):
            continue
        path, _, anchor = link.partition("#")
        target = (ROOT / page).parent / path if path else ROOT / page
        assert target.exists(), f"{page}: {link}"
        if anchor:
            assert anchor in anchors(str(target.resolve().relative_to(ROOT))), f"{page}: {link}"


def scenario(name):
    """The text of the file of that name in any folder of tests/e2e, or "" if there is none."""
    return "".join(path.read_text("utf-8") for path in ROOT.glob(f"tests/e2e/*/{name}"))


def test_each_threat_names_tests_that_exist():
    rows = re.findall(r"^\| .*", read("docs/project/threats.md"), re.M)[1:]
    assert len(rows) > 10
    for row in rows:
        named = re.findall(r"`(test_\w+\.py)::(\w+)`", row)
        assert named and all(f"def {test}(" in scenario(name) for name, test in named), row


def test_each_failure_names_tests_that_exist():
    named = re.findall(r"`(test_\w+\.py)`", read("docs/project/testing.md"))
    assert named and [name for name in named if not scenario(name)] == []


@pytest.mark.parametrize("page", pages())
def test_files_that_are_named_exist(page):
    for name in re.findall(r"`((?:tests|src|include|nginx|examples|docs|scripts)/[\w./-]+)`", prose(page)):
        assert "NAME" in name or (ROOT / name).exists(), f"{page}: {name}"


def test_the_map_has_every_folder():
    house = read("CONTRIBUTING.md").split("```")[1]
    blocks = {block.split("/")[0]: block for block in re.split(r"\n(?=\w)", house)}
    blocks["tests"] = read("tests/README.md")
    folders = {path.parent.relative_to(ROOT).parts for pattern in ("*/*.*", "*/*/*.*", "src/stores/*/*.c") for path in ROOT.glob(pattern)
               if path.suffix in (".c", ".h", ".py", ".md", ".go", ".conf")}
    assert [folder for folder in folders if not folder[0].startswith((".", "build")) and not folder[-1].startswith(".")
            and not (ROOT / folder[0] / "build.ninja").exists() and folder[-1] + "/" not in blocks.get(folder[0], "")] == []
