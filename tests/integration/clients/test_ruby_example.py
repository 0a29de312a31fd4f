#!/usr/bin/env python3
"""examples/ruby passes RuboCop and the scenarios of orders_example.py."""

import orders_example
from harness.toolchains import require, run
from harness.weir_test import ROOT, main, test

EXAMPLE = f"{ROOT}/examples/ruby"


def program() -> list[str]:
    require("ruby")
    return [f"{EXAMPLE}/orders.rb"]


@test
def rubocop_finds_nothing(_: str) -> None:
    run("rubocop", "--cache", "false", *program(), cwd=EXAMPLE)


if __name__ == "__main__":
    orders_example.add_tests(program)
    main()
