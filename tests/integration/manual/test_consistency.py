#!/usr/bin/env python3
"""Runs the examples of concepts.md, consistency.md, event-sourcing.md and retention.md: every
`$ command` of a console block, in order, on three nodes. It must print what the page shows, where
`...` stands for anything."""

import os
import re
import subprocess

from harness.cluster import Cluster
from harness.pages import examples, expect_printed, read_page
from harness.weir_test import CLI, ENVIRONMENT, SLOWNESS, Server, expect, expect_equal, main
from harness.weir_test import slow_test, test

PORT = re.compile(r"\b300[012]\b")


def run_links(cluster, words):
    """`deploy/local-cluster partition 1 2,3` and `heal`."""
    if words[0] == "heal":
        cluster.proxy.heal()
    else:
        expect_equal(words[0], "partition", "the command")
        cluster.proxy.part(*[[int(n) for n in side.split(",")] for side in words[1:]])


def run_page(folder, page, stderr):
    """`stderr` is subprocess.STDOUT if the page shows the messages of its commands too."""
    found = examples(page)
    prompts = re.findall(r"(?m)^ *\$ ", read_page(page))
    expect(0 < len(found) == len(prompts), f"only {len(found)} of {len(prompts)} examples")
    script_environment = {**ENVIRONMENT, "PATH": os.path.dirname(CLI) + ":" + os.environ["PATH"]}
    with Cluster(folder, 3) as cluster:
        variables = ""
        for command, expected in found:
            if command.startswith("deploy/local-cluster "):
                run_links(cluster, command.split()[1:])
                continue
            command = PORT.sub(lambda shown: str(cluster[int(shown[0]) - 2999].port), command)
            ended = subprocess.run(
                ["bash", "-euo", "pipefail", "-c", variables + command],
                cwd=folder,
                env=script_environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=stderr,
                timeout=60 * SLOWNESS,
                check=False,
            )
            expect(ended.returncode == 0, f"{command!r} fails", ended)
            if re.match(r"\w+=\$\(", command):
                variables += command + "\n"
            expect_printed(command, "\n".join(ended.stdout.decode().splitlines()), expected)


@slow_test
def the_examples_of_concepts_print_what_the_page_shows(folder):
    run_page(folder, "concepts.md", subprocess.PIPE)


@slow_test
def the_patterns_of_concepts_match_what_the_table_says(folder):
    section = re.search(r"^## Patterns$.*?^## ", read_page("concepts.md"), re.M | re.S)[0]
    rows = [line.split("|")[3:6] for line in section.splitlines() if line.startswith("| `")]
    expect(rows, "the table has no rows")
    server = Server(folder)
    for row in rows:
        (pattern,), matching, others = (re.findall("`(.*?)`", cell) for cell in row)
        for name in matching + others:
            server.weir("produce", "-n", name, "-d", name)
        found = set(server.weir("consume", "-n", pattern, "--output", "raw").lines)
        expect_equal(found & {*matching, *others}, set(matching), pattern)


@test
def the_examples_of_consistency_print_what_the_page_shows(folder):
    run_page(folder, "consistency.md", subprocess.PIPE)


@test
def nodes_agree_on_order_and_converge_after_a_partition(folder):
    run_page(folder, "../tests/integration/manual/consistency_session.txt", subprocess.PIPE)


@test
def the_examples_of_event_sourcing_print_what_the_page_shows(folder):
    run_page(folder, "event-sourcing.md", subprocess.STDOUT)


@test
def the_examples_of_retention_print_what_the_page_shows(folder):
    run_page(folder, "retention.md", subprocess.STDOUT)


if __name__ == "__main__":
    main()
