#!/usr/bin/env python3
"""The page Logins: its examples, and the console that it mentions."""

import os
import shutil

from harness.browser import Browser
from harness.logins import Authority, Provider
from harness.pages import Section, expect_printed, read_page
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test

MARKUP = '<img src="x" onerror="document.title=1"><b>bold</b>'


@test
def the_page_is_short(_):
    words = len(read_page("logins.md").split())
    expect(words <= 800, f"the page has {words} words")


@test
def people_log_in_as_the_page_says(folder):
    server = Server(folder)
    server.produce("/readings/7", "cold")
    server.weir("access", "on")
    with Provider(folder) as provider:
        env = {"JWT": provider.token(groups=["warehouse"])}
        private = f"{provider.issuer} --issuer-ca {provider.authority.file}"
        with Section("logins.md", "People", folder, {3000: server.port}, env) as section:
            for command, expected in section.examples:
                printed = section.run(command.replace("https://login.example", private))
                expect_printed(command, printed, expected or ["...cold..."])


@test
def devices_log_in_as_the_page_says(folder):
    authority = Authority(folder)
    own = authority.issue("node", "server")
    shutil.copy(authority.file, os.path.join(folder, "ca.pem"))
    server = Server(folder, "--tls-certificate", own.file, "--tls-key", own.key_file)
    server.weir("access", "on")
    with Section("logins.md", "Devices", folder, {3000: server.port}) as section:
        section.run_examples()
    socket = ("--socket", os.path.join(server.data, "socket"))
    stored = server.weir(*socket, "consume", "-n", "/readings/s7/temp", "--output", "raw").lines
    expect_equal(stored, ["4", "5"], "the readings")


@slow_test
def the_console_takes_a_jwt_and_shows_sources_and_rules(folder):
    server = Server(folder)
    with Provider(folder) as provider, Browser(folder) as browser:
        for words in (
            ("trust", "company", *provider.trust_options),
            ("trust", "fleet", "--authority", Authority(folder).file),
            ("add", "ops", "--from", "company", "--claim", "groups=ops", "--admin"),
            ("add", "sensors", "--from", "fleet", "--produce", "/readings/{name}/**"),
            ("block", "company", MARKUP),
            ("on",),
        ):
            server.weir("access", *words)
        browser.open(f"http://127.0.0.1:{server.port}/#tokens")
        browser.fill("[name=token]", provider.token(groups=["ops"], lifetime=-600))
        browser.press("Enter")
        browser.wait_for(".form-error", "expired")
        browser.fill("[name=token]", "Bearer " + provider.token(groups=["ops"]))
        browser.press("Enter")
        browser.wait_for("td", f"JWTs of {provider.issuer} for the audience weir")
        browser.wait_for("td", f"keys: {provider.keys[0].kid}")
        browser.wait_for("td", "logins with groups=ops from company")
        browser.wait_for("td", "produce /readings/{name}/**")
        browser.wait_for("td", MARKUP)
        expect_equal(browser.texts("main :is(img, b)"), [], "elements from a login's name")
        server.weir("access", "block", "company", "alice")
        browser.wait_for(".empty", "has blocked this login")
        expect_equal(browser.errors, [], "exceptions and violations of the security policy")


if __name__ == "__main__":
    main()
