"""Lets MkDocs build a site from pages that are written to be read in the repository.

The navigation is taken from the index page, so that there is one list of pages. Each file or folder outside docs/
that a page links to gets a page below source/, so that the site needs no other host. The page of a public header
is its reference, which is generated from its comments.
"""

import json
import os
import re
import tempfile
from pathlib import Path
from typing import Any

DOCS = Path(__file__).resolve().parents[1]
TOP = DOCS.parent
PUBLIC_HEADERS = TOP / "lib/include/litefs"
LINK = re.compile(r"(?<=[^\[&]\]\()(?!https?:)[^)#\s]+")  # not C++'s [](…) or [&](…)
PAGE_SUFFIX = ".md"
SOURCE_PAGES = tempfile.TemporaryDirectory(prefix="litefs-site-")


def place_of(path: Path) -> Path:
    """Returns where the site has a file of the repository. Servers hide names with a leading dot, so dots go."""
    if path.is_relative_to(DOCS):
        return path.relative_to(DOCS)
    return Path("source", str(path.relative_to(TOP)).replace(".", "_") + PAGE_SUFFIX)


def targets_of(text: str, path: Path) -> list[Path]:
    return [(path.parent / link).resolve() for link in LINK.findall(text)]


def with_site_links(text: str, path: Path) -> str:
    """Rewrites the links in the text of `path` for the site."""
    folder = place_of(path).parent
    return LINK.sub(lambda link: os.path.relpath(place_of((path.parent / link[0]).resolve()), folder), text)


def reference_of(header: str) -> str:
    """Each comment that begins a line becomes a section, with the declarations that follow it."""
    page = ""
    for comment, code in re.findall(r"(?ms)^/\*\*(.*?)\*/\n(.*?)(?=^/\*\*|^#endif|^inline |\Z)", header):
        text = re.sub(r"(?m)^ \* ?", "", comment).strip()
        text = re.sub(r"(?m)^@file .*|@brief |@[{}]", "", text)
        text = re.sub(r"(?m)^(?:@param(?:\[\w+\])? (\w+) +)", r"\n`\1`: ", text)
        text = re.sub(r"(?m)^(Errors:|Threads:)", r"\n\1", text).replace("@return", "\nReturns").replace("@name", "##")
        code = "" if "@file" in comment else re.sub(r"(?ms)^ private:.*?(?=^};)|LITEFS_API ", "", code).strip()
        name = re.search(r"(?:class(?: \[\[\w+\]\])?|struct|using) (\w+) [{=:]|(\w+)\)?\(", code)
        page += f"### {name[1] or name[2]}\n\n" if name else ""
        page += text.replace("<", "&lt;") + "\n\n" + (f"```\n{code}\n```\n\n" if code else "")
    return page


def source_page(path: Path) -> tuple[str, list[Path]]:
    """Returns the page that shows a file or folder, and the paths that this page links to."""
    title = f"# {path.relative_to(TOP)}\n\n"
    if path.is_dir():
        names = sorted(entry.name for entry in path.iterdir() if entry.name not in ("__pycache__", "node_modules"))
        text = title + "".join(f"- [`{name}`]({path.name}/{name})\n" for name in names)
    elif path.suffix == PAGE_SUFFIX:
        text = path.read_text(encoding="utf-8")
    elif path.parent == PUBLIC_HEADERS:
        return f"# {path.name}\n\n{reference_of(path.read_text(encoding='utf-8'))}", []
    else:
        fence = "`" * 8
        return f"{title}{fence}\n{path.read_text(encoding='utf-8', errors='replace')}\n{fence}\n", []
    return with_site_links(text, path), targets_of(text, path)


def on_config(config: Any) -> None:
    """Makes a section of the navigation from each heading of the index page."""
    config["nav"] = []
    for section in (TOP / "docs/index.md").read_text(encoding="utf-8").split("\n## ")[1:]:
        pages = re.findall(r"(?m)^- \[(.*?)\]\((.*?)\)", section)
        config["nav"].append({section.splitlines()[0]: [{title: page} for title, page in pages]})


def on_files(files: Any, config: Any) -> None:
    """Drops this folder's files, and adds the pages below source/. MkDocs itself reports a link to a missing file."""
    for file in [file for file in files if file.src_uri.startswith("site/")]:
        files.remove(file)
    pages = files.documentation_pages()
    new_file = type(pages[0])
    paths = [DOCS / page.src_uri for page in pages]
    pending = [target for path in paths for target in targets_of(path.read_text(encoding="utf-8"), path)]
    while pending:
        path = pending.pop()
        place = str(place_of(path))
        if path.is_relative_to(DOCS) or not path.exists() or place in files:
            continue
        text, targets = source_page(path)
        pending += targets
        written = Path(SOURCE_PAGES.name, place)
        written.parent.mkdir(parents=True, exist_ok=True)
        written.write_text(text, encoding="utf-8")
        files.append(new_file(place, SOURCE_PAGES.name, config["site_dir"], config["use_directory_urls"]))


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    place = page.file.src_uri
    return markdown if place.startswith("source/") else with_site_links(markdown, DOCS / place)


def on_post_build(config: Any) -> None:
    """Leaves only the manual's sections in the search, where source files and whole pages would crowd them out."""
    path = Path(config["site_dir"], "search/search_index.json")
    index = json.loads(path.read_text(encoding="utf-8"))
    index["docs"] = [entry for entry in index["docs"]
                     if "#" in entry["location"] and not entry["location"].startswith("source/")]
    path.write_text(json.dumps(index), encoding="utf-8")
