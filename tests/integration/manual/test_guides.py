#!/usr/bin/env python3
"""Runs the examples of the guides that need only one node, in the order of each page."""

import os
import re

from harness.alerts import expect_alerts_later, watched_node
from harness.pages import Section, examples, expect_printed, read_page
from harness.weir_test import ROOT, expect, main, test


def run_page(folder: str, page: str, *alerts: tuple[str, str]) -> None:
    """Only the failures that the page shows may raise alerts."""
    node = watched_node(folder)
    ports = {3000: node.port}
    env = {
        "PYTHONPATH": os.path.join(ROOT, "clients", "python"),
        "PYTHONDONTWRITEBYTECODE": "1",
        "XDG_STATE_HOME": folder,
    }
    count = 0
    for heading in re.findall(r"^## (.*)", read_page(page), re.M):
        with Section(page, heading, folder, ports, env) as section:
            for shown, expected in section.examples:
                command = shown.replace("run serve", "run serve --as-root")  # tests may be root
                expect_printed(command, section.run(command), expected)
                count += 1
            # A killed worker can leave a job open whose reply the page has already shown.
            section.run("jobs -p | xargs -r kill; wait")
    expect(0 < count == len(examples(page)), f"only {count} examples have run")
    expect_alerts_later(node, *alerts)


@test
def the_application_of_jobs_prints_what_the_page_shows(folder: str) -> None:
    run_page(folder, "jobs.md", ("WeirEventsParked", "mail"))


@test
def the_examples_of_subscriptions_print_what_the_page_shows(folder: str) -> None:
    run_page(folder, "subscriptions.md", ("WeirEventsParked", "bill"))


@test
def the_examples_of_programs_print_what_the_page_shows(folder: str) -> None:
    run_page(folder, "programs.md")


@test
def the_examples_of_signed_programs_print_what_the_page_shows(folder: str) -> None:
    run_page(folder, "signed-programs.md")


@test
def the_examples_of_redis_print_what_the_page_shows(folder: str) -> None:
    run_page(folder, "redis.md")


if __name__ == "__main__":
    main()
