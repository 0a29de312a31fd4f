#!/usr/bin/env python3
"""The manual as a site: it builds strictly, has every page, its links work, and so does search."""

import functools
import html.parser
import http.server
import re
import threading
from pathlib import Path
from urllib.parse import unquote, urlsplit

import yaml

from harness.browser import Browser
from harness.pages import read_page
from harness.weir_test import ROOT, Process, expect, expect_equal, main, slow_test, test, wait_until

DOCS = Path(ROOT, "docs")
FIRST_HITS = {
    "disk full": "alarms.html",
    "lost majority": "operations.html",
    "dead letter": "subscriptions.html",
    "exit status 3": "command-line.html",
    "GDPR": "retention.html",
}


def pages_of(entry):
    """The pages of an entry of `nav`, in order."""
    if isinstance(entry, str):
        return [entry]
    children = entry.values() if isinstance(entry, dict) else entry
    return [page for child in children for page in pages_of(child)]


def linked_pages(name):
    """The pages whose links begin a row of a table or an item of a list."""
    return re.findall(r"(?m)^(?:\||-|\d+\.) \[.*?\]\(([\w/-]+\.md)\)", read_page(name))


@test
def every_page_is_in_the_navigation_and_in_the_index(_):
    config = yaml.safe_load(Path(ROOT, "mkdocs.yml").read_text(encoding="utf-8"))
    listed = [page for page in pages_of(config["nav"]) if not page.startswith("repository/")]
    pages = [path.relative_to(DOCS).as_posix() for path in DOCS.rglob("*.md")]
    expect_equal(sorted(listed), sorted(pages), "the navigation")
    indexed = ["README.md", *linked_pages("README.md")]
    decisions = linked_pages("internals/decisions/README.md")
    indexed += [f"internals/decisions/{page}" for page in decisions]
    expect_equal(indexed, listed, "the index, and after it the list of decisions,")


class Page(html.parser.HTMLParser):
    """A built page: its anchors, its links, the files that it loads, and its text outside code."""

    def __init__(self, path):
        super().__init__()
        self.anchors, self.links, self.loads, self.prose, self.code_depth = set(), [], [], "", 0
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag, attrs):
        values = dict(attrs)
        self.anchors.add(values.get("id"))
        self.code_depth += tag in ("code", "script")
        if address := values.get("href") or values.get("src"):
            (self.links if tag == "a" else self.loads).append(address)

    def handle_endtag(self, tag):
        self.code_depth -= tag in ("code", "script")

    def handle_data(self, data):
        self.prose += "code" if self.code_depth else data


def build_site(folder):
    site = Path(folder, "site").resolve()
    build = Process(["mkdocs", "build", "--strict", "--site-dir", str(site)], cwd=ROOT)
    expect_equal(build.wait(150), 0, "the exit status of mkdocs")
    return site


def faults_of(path, pages):
    page = pages[path]
    yield from (f"loads {address}" for address in page.loads if urlsplit(address).netloc)
    for address in page.links + page.loads:
        url = urlsplit(address)
        if url.scheme or url.netloc:
            continue
        target = (path.parent / unquote(url.path)).resolve() if url.path else path
        if not target.exists():
            yield f"{address}: no such file"
        elif url.fragment and target in pages and url.fragment not in pages[target].anchors:
            yield f"{address}: no such anchor"
    # A fence, table, list or link that GitHub's Markdown accepts, but Python's does not.
    for left in re.findall(r"(?m)^.*(?:```|\|---|\]\().*|^ *(?:-|1\.) .*", page.prose):
        yield f"not rendered: {left}"


def expect_sound_pages(site):
    pages = {path: Page(path) for path in site.rglob("*.html") if path.name != "404.html"}
    expect(site / "repository/clients/python/index.html" in pages, "no page of the Python package")
    faults = [f"{p.relative_to(site)}: {fault}" for p in pages for fault in faults_of(p, pages)]
    expect(not faults, "the site has faults", *faults)


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


def expect_first_hits(browser):
    first = "document.querySelector('.md-search-result__link')?.getAttribute('href') ?? ''"
    for words, page in FIRST_HITS.items():
        browser.fill(".md-search__input", words[:-1])
        browser.press(words[-1])
        wait_until(lambda p=page: p in browser.evaluate(first), f"{page} for {words!r}", 60)


def expect_working_search(browser, origin):
    browser.open(f"{origin}/index.html")
    browser.wait_for("h1", "The weir manual", 60)
    wait_until(lambda: browser.evaluate("document.readyState") == "complete", "the scripts", 60)
    browser.click(".md-search__input")
    browser.wait_for(".md-search-result__meta", "Type to start searching", 60)
    expect_first_hits(browser)
    browser.fill(".md-search__input", "wildcard")
    browser.press("s")  # the search starts when a key is released
    result = '.md-search-result__link[href*="concepts.html"]'
    browser.wait_for(result, "Concepts", 60)
    # The list still moves while it unfolds, so a click at coordinates could miss.
    browser.evaluate(f"document.querySelector('{result}').click()")
    browser.wait_for(".md-content h1", "Concepts", 60)
    loaded = browser.evaluate("performance.getEntriesByType('resource').map((e) => e.name)")
    expect(all(url.startswith(origin + "/") for url in loaded), "another host is asked", loaded)
    expect_equal(browser.errors, [], "errors in the browser")


@slow_test
def the_site_builds_strictly_and_its_links_and_search_work(folder):
    site = build_site(folder)
    expect_sound_pages(site)
    handler = functools.partial(QuietHandler, directory=site)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            with Browser(folder) as browser:
                expect_working_search(browser, f"http://127.0.0.1:{server.server_port}")
        finally:
            server.shutdown()


if __name__ == "__main__":
    main()
