#!/usr/bin/env python3
"""docs/command-line.md agrees with the programs: examples, options, variables and exit statuses."""

import json
import pathlib
import re

from harness.pages import Section, documented_fields, read_page
from harness.weir_test import ROOT, Server, expect_equal, free_port, main, run_weir, test

PAGE = "command-line.md"


def section(heading):
    return read_page(PAGE).split(f"\n## {heading}\n")[1].split("\n## ")[0]


def code_in_first_column(heading):
    """For each row of the section's table, the pieces of code in its first cell."""
    cells = re.findall(r"^\| (`.*?) \|", section(heading), re.M)
    return [re.findall(r"`(.*?)`", cell) for cell in cells]


@test
def its_connection_options_and_their_variables_are_in_the_help(_):
    words = set(re.findall(r"[\w-]+", run_weir("help").stdout))
    rows = re.findall(r"^\| `(.*?)` \| `(\w+)", section("Connecting"), re.M)
    expect_equal({option for option, _ in rows} - words, set())
    expect_equal({name for _, name in rows}, {word for word in words if word.startswith("WEIR_")})


@test
def it_lists_every_variable_that_weir_reads(_):
    sources = pathlib.Path(ROOT, "client-cli").rglob("*.c")
    code = "".join(path.read_text(encoding="utf-8") for path in sources)
    read = set(re.findall(r'(?:getenv\(|first_of\([^"\n]*)"([A-Z_]+)"', code))
    listed = re.findall(r"`([A-Z_]+)[`=]", section("Connecting") + section("Environment"))
    expect_equal(set(listed), read | {"NOTIFY_SOCKET"})  # proto/os/service_manager.c reads that


@test
def it_lists_the_variables_that_exec_sets(_):
    text = run_weir("help", "exec").stdout.split("\n\n")[0]
    rows = code_in_first_column("Variables that `weir exec` sets")
    listed = {name for row in rows for name in row}
    expect_equal(listed, set(re.findall(r"WEIR_[A-Z_<>]+", text)))


@test
def it_lists_every_exit_status(_):
    header = pathlib.Path(ROOT, "client-cli/common/command.h").read_text(encoding="utf-8")
    listed = re.findall(r"^\| (\d+) ", section("Exit statuses"), re.M)
    expect_equal(listed, re.findall(r"STATUS_\w+ = (\d+),", header))


@test
def its_examples_run(folder):
    server = Server(folder)
    for heading in ("Commands", "Producing streams"):
        with Section(PAGE, heading, folder, {3000: server.port}) as page:
            page.run_examples()


@test
def the_page_on_scripts_names_the_real_fields(folder):
    server = Server(folder)
    with Section("scripts.md", "JSON output", folder, {3000: server.port}) as page:
        page.run_examples()
        page.run("weir produce -n /orders/7 -d paid && weir backup saved")
        generation = json.loads(page.run("weir backup --list saved --output json"))
        cluster = json.loads(page.run("weir cluster status --output json"))
        page.run("weir subscriptions create mail -n /jobs")
        subscription = json.loads(page.run("weir subscriptions show mail --output json"))
        preview = "weir retention set /jobs --done-by mail --dry-run --output json"
        expect_equal(documented_fields("retention set"), set(json.loads(page.run(preview))))
    expect_equal(documented_fields("subscriptions show") - set(subscription), set())
    expect_equal(documented_fields("backup --list"), set(generation))
    expect_equal(generation["state"], "complete")
    expect_equal(documented_fields("cluster status") - {*cluster, *cluster["members"][0]}, set())


@test
def the_example_of_the_configuration_runs(folder):
    with Section("configuration.md", "Changing a setting", folder, {3000: free_port()}) as page:
        page.run_examples()


if __name__ == "__main__":
    main()
