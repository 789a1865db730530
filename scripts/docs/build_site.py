#!/usr/bin/python3
"""Builds the manual as a static site in BUILD/site, with MkDocs and its theme Material.

    build_site.py BUILD
"""
import html
import json
import pathlib
import posixpath
import re
import shutil
import subprocess
import sys
import tempfile
from typing import NamedTuple

from source_text import ROOT, Mismatch, find, read

HERE = pathlib.Path(__file__).resolve().parent
THEME_LICENSE = pathlib.Path("/usr/share/doc/mkdocs-material/copyright")
FENCE = re.compile(r"(^```.*?^```$)", re.M | re.S)
LOCAL_LINK = re.compile(r"(?<=\]\()(?![a-z]+:)[^)#\s]+")
INDEX = "docs/README.md"
IMAGES = (".svg", ".png", ".gif", ".jpg")


class Page(NamedTuple):
    name: str
    path: str
    summary: str


def read_row(row: str) -> list[Page]:
    links, _, rest = row.replace("`", "").strip("|").partition("|")
    summary = re.sub(r"\]\([^)]*\)", "", rest)
    return [Page(name, posixpath.normpath(f"docs/{link}"), summary) for name, link in re.findall(r"\[([^]]+)\]\(([^)#]+\.md)\)", links)]


def read_navigation() -> dict[str, list[Page]]:
    """Each section of the index is a part. The links in the first column of its table are the part's pages."""
    parts = {title: [page for row in re.findall(r"^\|.*", text, re.M) for page in read_row(row)]
             for title, text in re.findall(r"^## ([^\n]+)(.*?)(?=^## |\Z)", read(INDEX), re.M | re.S)}
    return {title: pages for title, pages in parts.items() if pages}


def check_all_listed(listed: list[Page]) -> None:
    unlisted = sorted({str(path.relative_to(ROOT)) for path in ROOT.glob("docs/**/*.md")} - {INDEX, *(page.path for page in listed)})
    if unlisted:
        raise Mismatch(f'Add these pages to the first column of a table in {INDEX}: {", ".join(unlisted)}')


def staged_name(path: str) -> str:
    """Other files become pages, because a browser would only download most of them."""
    if (ROOT / path).is_dir():
        return f"{path}/files.md"
    return path if path.endswith((".md", *IMAGES)) else f"{path}.md"


class Stage:
    """Copies pages, and everything that they link to, in the form that MkDocs needs."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self.added: set[str] = set()

    def add(self, path: str) -> None:
        if path in self.added:
            return
        self.added.add(path)
        source, target = ROOT / path, self.directory / staged_name(path)
        target.parent.mkdir(parents=True, exist_ok=True)
        if source.is_dir():
            names = sorted(each.name for each in source.iterdir() if not each.name.startswith((".", "__pycache__", "node_modules")))
            listing = "".join(f"* [`{name}`]({name})\n" for name in names)
            target.write_text(self.convert(staged_name(path), f"# {path}/\n\n{listing}"), "utf-8")
        elif source.suffix == ".md":
            target.write_text(self.convert(path, read(path)), "utf-8")
        else:
            shutil.copyfile(source, self.directory / path)
            if source.suffix not in IMAGES:
                language = {".conf": "nginx", ".h": "c", ".yml": "yaml", ".mjs": "js"}.get(source.suffix, source.suffix[1:])
                target.write_text(f'# {path}\n\n<a href="{source.name}" download>Download</a>\n\n````{language}\n{read(path)}\n````\n', "utf-8")

    def convert(self, page: str, text: str) -> str:
        parts = FENCE.split(text)
        parts[::2] = [LOCAL_LINK.sub(lambda link: self.follow(page, link[0]), prose) for prose in parts[::2]]
        # The words after a fence's language are for the tests.
        parts[1::2] = [re.sub(r"^(```\w*).*", r"\1", fence) for fence in parts[1::2]]
        return "".join(parts)

    def follow(self, page: str, link: str) -> str:
        folder = posixpath.dirname(page)
        path = posixpath.normpath(posixpath.join(folder, link))
        if path.startswith(("..", "/")) or not (ROOT / path).exists():
            raise Mismatch(f"{page} links to {link}, which is not in the repository")
        self.add(path)
        return posixpath.relpath(staged_name(path), folder or ".")


def list_sections(entries: list[dict[str, str]], page: Page) -> list[dict[str, str]]:
    """MkDocs lists a page as a whole, and then by sections. Here the first section stands for the page."""
    address = re.sub(r"\bREADME$", "index", page.path.removesuffix(".md")) + ".html"
    sections = [{**entry, "title": html.unescape(entry["title"]), "text": entry["text"].split("¶", 1)[-1].strip(), "summary": ""}
                for entry in entries if entry["location"].startswith(f"{address}#")]
    if not sections:
        raise Mismatch(f"{page.path} has no heading")
    sections[0].update(location=address, summary=f"{page.name} {page.summary} {pathlib.Path(page.path).stem}")
    return sections


def embed_search(site: pathlib.Path, pages: list[Page]) -> None:
    """A page from the disk can neither fetch the index nor start a worker from a file, so one script holds both."""
    index_file = site / "search/search_index.json"
    index = json.loads(index_file.read_text("utf-8"))
    searched = {page.path: page for page in [Page("Overview", "README.md", ""), *pages]}
    index["docs"] = [section for page in searched.values() for section in list_sections(index["docs"], page)]
    index_file.write_text(json.dumps(index), "utf-8")
    (site / "search/embedded.js").write_text(
        f"var __search = {{index: Promise.resolve({json.dumps(index)}),\n"
        "  transform: (query) => query.trim(),\n"
        f"  worker: URL.createObjectURL(new Blob([{json.dumps((HERE / 'search.js').read_text('utf-8'))}]))}};\n", "utf-8")


def mark_names(site: pathlib.Path) -> None:
    """A style sheet cannot tell a name, which must not break, from longer code, which must."""
    for page in site.rglob("*.html"):
        text = page.read_text("utf-8")
        page.write_text(re.sub(r"<code>(?=[^<\s]+</code>)", '<code class="name">', text), "utf-8")


def build(work: pathlib.Path) -> None:
    parts = read_navigation()
    pages = [page for part in parts.values() for page in part]
    check_all_listed(pages)
    stage = Stage(work / "pages")
    for path in ["README.md", INDEX]:
        stage.add(path)
    shutil.copytree(HERE / "theme", work / "theme")
    version = find(r"\bversion\s*: '([^']+)'", read("meson.build"))[1]
    navigation = [{"Overview": "README.md"}, {"Contents": INDEX},
                  *({title: [{page.name: page.path} for page in part]} for title, part in parts.items())]
    settings = (HERE / "mkdocs.yml").read_text("utf-8")
    (work / "mkdocs.yml").write_text(f"{settings}site_name: Idem {version}\nnav: {json.dumps(navigation)}\n", "utf-8")
    # With --quiet, MkDocs would not count its warnings.
    done = subprocess.run([sys.executable, "-m", "mkdocs", "build"], cwd=work, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Mismatch(done.stderr + done.stdout)
    embed_search(work / "site", pages)
    mark_names(work / "site")
    if THEME_LICENSE.exists():
        shutil.copyfile(THEME_LICENSE, work / "site/assets/copyright.txt")


def main() -> None:
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    site = pathlib.Path(sys.argv[1], "site")
    site.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=site.parent) as work:
        build(pathlib.Path(work))
        shutil.rmtree(site, ignore_errors=True)
        pathlib.Path(work, "site").rename(site)
    print(site / "index.html")


if __name__ == "__main__":
    try:
        main()
    except (Mismatch, OSError) as error:
        sys.exit(str(error))
