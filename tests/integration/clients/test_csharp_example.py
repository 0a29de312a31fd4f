#!/usr/bin/env python3
"""examples/csharp passes the analysers, the formatter and the scenarios of orders_example.py."""

import functools

import orders_example
from harness.toolchains import cache, require, run
from harness.weir_test import ROOT, main, test

EXAMPLE = f"{ROOT}/examples/csharp"


def dotnet(*arguments: str) -> None:
    require("csharp")
    env = {
        "DOTNET_CLI_HOME": str(cache("csharp")),
        "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE": "true",
        "DOTNET_GENERATE_ASPNET_CERTIFICATE": "false",
        "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT": "1",
    }
    run("dotnet", *arguments, cwd=EXAMPLE, env=env)


@functools.cache
def program() -> list[str]:
    without_nuget = ("--source", EXAMPLE, "-p:NuGetAudit=false")
    output = ("--artifacts-path", str(cache("csharp")))
    dotnet("build", "-warnaserror", "--disable-build-servers", *without_nuget, *output)
    return ["dotnet", f"{cache('csharp')}/bin/Orders/debug/Orders.dll"]


@test
def the_formatter_changes_nothing(_: str) -> None:
    dotnet("format", "whitespace", "--folder", "--verify-no-changes")


if __name__ == "__main__":
    orders_example.add_tests(program)
    main()
