"""Hooks for mkdocs.yml. They make pages that are written for the repository work on the site.

A link may leave docs/. Its target then joins the site below repository/: Markdown as a page, a
folder as its README or a list of its files, and any other file as plain text. The hooks also bridge
the differences between GitHub's Markdown and Python's, and make the search serve users first.
"""

import json
import posixpath
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parent.parent
CODE = r"^ *```.*?^ *```$|`[^`\n]*`"
CODE_OR_LINK = re.compile(CODE + r"|\]\((?![a-z]+:)(?P<path>[^)#\s]+)", re.MULTILINE | re.DOTALL)
WORDS_AFTER_LANGUAGE = re.compile(r"^(```[\w-]+) .*", re.MULTILINE)
TABLE_ROW = re.compile(r"^\|.*", re.MULTILINE)
# Debian's version of the theme cannot lower a page's rank, so these are found by their title only.
FOUND_BY_TITLE = re.compile(r"internals/|(protocol|details)\.html|repository/(?!clients/|README)")
# The search ranks a section above all others for these words.
SEARCH_WORDS = {
    "alarms.html#disk_full": ["disk", "full"],
    "command-line.html#exit-statuses": ["exit"],
    "event-sourcing.html#transactions": ["transaction", "transactions"],
    "operations.html#a-lost-majority": ["majority", "quorum"],
    "retention.html#erasing-a-customer": ["gdpr", "erase"],
    "subscriptions.html#putting-parked-events-back": ["dead", "letter", "dlq"],
}


def site_path(source: Path) -> str:
    if source.is_relative_to(ROOT / "docs") and not source.is_dir():
        return source.relative_to(ROOT / "docs").as_posix()
    path = "repository/" + source.relative_to(ROOT).as_posix()
    if source.is_dir():
        return path + "/README.md"
    return path if source.suffix in (".md", ".png", ".svg") else path + ".txt"


def read_markdown(source: Path) -> str:
    if not source.is_dir():
        return source.read_text(encoding="utf-8")
    names = sorted(path.name for path in source.iterdir() if path.is_file())
    return f"# {source.relative_to(ROOT)}\n\n" + "".join(f"- [`{n}`]({n})\n" for n in names)


def replace_links(text: str, source: Path, replace: Callable[[Path], str]) -> str:
    """Calls `replace` with the target of each relative link. mkdocs reports missing targets."""

    def replace_match(match: re.Match[str]) -> str:
        if not match["path"]:
            return match[0]
        target = ((source if source.is_dir() else source.parent) / match["path"]).resolve()
        if (target / "README.md").exists():
            target /= "README.md"
        return "](" + replace(target) if target.exists() else match[0]

    return CODE_OR_LINK.sub(replace_match, text)


def github_anchor(title: str, separator: str) -> str:
    return re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", separator)


def on_config(config: MkDocsConfig) -> None:
    config.mdx_configs["toc"]["slugify"] = github_anchor


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Adds the files that pages link to, and those that the added pages link to."""
    unread = [Path(file.abs_src_path) for file in files.documentation_pages()]

    def add(source: Path) -> str:
        path = site_path(source)
        if path not in files:
            file = File(path, config.docs_dir, config.site_dir, config.use_directory_urls)
            file.abs_src_path = str(source)
            files.append(file)
            if file.is_documentation_page():
                unread.append(source)
        return path

    while unread:
        source = unread.pop()
        replace_links(read_markdown(source), source, add)


def on_page_read_source(page: Page, **_: Any) -> str:
    source = Path(page.file.abs_src_path)
    folder = posixpath.dirname(page.file.src_uri) or "."
    text = replace_links(
        read_markdown(source), source, lambda target: posixpath.relpath(site_path(target), folder)
    )
    # Python's Markdown allows only a language after ```, and keeps the \ of a \| in a table's code.
    text = WORDS_AFTER_LANGUAGE.sub(r"\1", text)
    return TABLE_ROW.sub(
        lambda row: re.sub(r"`[^`]*`", lambda code: code[0].replace(r"\|", "|"), row[0]), text
    )


def on_post_build(config: MkDocsConfig) -> None:
    path = Path(config.site_dir, "search", "search_index.json")
    index = json.loads(path.read_text(encoding="utf-8"))
    entries = {entry["location"]: entry for entry in index["docs"]}
    for location, words in SEARCH_WORDS.items():
        entries[location]["tags"] = words
    index["docs"] = [
        {**entry, "text": ""} if FOUND_BY_TITLE.match(location) else entry
        for location, entry in entries.items()
        if "#" not in location or not FOUND_BY_TITLE.match(location)
    ]
    path.write_text(json.dumps(index, separators=(",", ":")), encoding="utf-8")
