#!/usr/bin/env python3
"""Builds this tree in build-release/, optimised like the packages, and prints that path.

The benchmarks measure this build, unless --build or WEIR_BUILD names another.
"""

import os
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
# As in debian/rules, which gets -g -O2 from dpkg-buildflags.
OPTIONS = ("-Dbuildtype=debugoptimized", "-Db_lto=true", "-Dtests=false")
TARGETS = ("server/weir-server", "client-cli/weir", "client/libweir.a")
HELP = "a finished build to measure (default: WEIR_BUILD, or else build-release/ is built)"


def run(*command: str) -> None:
    if subprocess.run(command, stdout=sys.stderr, check=False).returncode != 0:
        sys.exit(f"{' '.join(command)} failed")


def build(*test_targets: str) -> str:
    folder = os.path.join(ROOT, "build-release")
    if not os.path.exists(os.path.join(folder, "build.ninja")):
        run("meson", "setup", folder, ROOT, *OPTIONS)
    if test_targets:
        run("meson", "setup", "--reconfigure", folder, ROOT, "-Dtests=true")
    run("ninja", "-C", folder, *TARGETS, *test_targets)
    return folder


def choose(named: str | None = None, *test_targets: str) -> str:
    """Returns the build to measure. Sets WEIR_BUILD to it, which weir_test reads on import."""
    folder = os.path.abspath(named or os.environ.get("WEIR_BUILD") or build(*test_targets))
    if not os.path.exists(os.path.join(folder, "server", "weir-server")):
        sys.exit(f"no weir-server in {folder}")
    os.environ["WEIR_BUILD"] = folder
    return folder


def label(version: str) -> str:
    """Between releases, the programs still report the version of the last release."""
    with open(os.path.join(ROOT, "CHANGELOG.md"), encoding="utf-8") as changes:
        return f"{version} with unreleased changes" if "## Unreleased\n" in changes else version


if __name__ == "__main__":
    print(build())
