#!/usr/bin/env python3
"""Pastes docs/start.md as a whole into a shell, and runs the README's example."""

import re
from pathlib import Path

from harness.pages import examples_in, expect_printed, read_page
from harness.pasting import SH_BLOCK, expect_shown, paste
from harness.weir_test import ROOT, expect, main, slow_test


@slow_test
def getting_started_can_be_pasted_as_a_whole(folder):
    blocks = SH_BLOCK.findall(read_page("start.md"))
    expect(len(blocks) > 10, f"only {len(blocks)} blocks")
    for block, output in zip(blocks, paste(folder, blocks)):
        expect_shown(block, output)


@slow_test
def the_example_of_the_readme_prints_what_it_shows(folder):
    readme = Path(ROOT, "README.md").read_text(encoding="utf-8")
    start = SH_BLOCK.search(readme)[1].splitlines()[0]
    export = re.search(r"`(export PATH=.*?)`", readme)[1]
    found = examples_in(readme)
    expect(found, "the README has no example")
    outputs = paste(folder, [f"{start}\n{export}\n", *(command + "\n" for command, _ in found)])
    for (command, expected), output in zip(found, outputs[1:]):
        expect_printed(command, output.rstrip("\n"), expected)


if __name__ == "__main__":
    main()
