#!/usr/bin/env python3
"""deploy/install-deps on made-up systems, whose programs are one-line scripts."""

import pathlib
import shutil
import subprocess
import tempfile

import tidy

WITHOUT_APT = dict.fromkeys(("cc", "meson", "ninja", "pkg-config", "python3"), ":")
DEBIAN = {
    "id": "echo 0",
    "ninja": ":",
    "touch": 'echo "touched $*"',
    "dpkg-query": "echo installed redis-server 7.0",
    "apt-cache": "echo 'Candidate: (none)'",
    "apt-get": 'echo "noise of apt: $*"',
}
FAILING_DEBIAN = {**DEBIAN, "apt-get": DEBIAN["apt-get"] + "; exit 100"}
CASES = [  # the system, the options, the exit status, a text that is printed, and one that is not
    ("without apt, a complete system passes", WITHOUT_APT, [], 0, "", "install"),
    (
        "without apt, only the missing packages are named",
        {**WITHOUT_APT, "pkg-config": 'test "$2" != liblz4'},
        [], 1, "dnf install lz4-devel\n", "rocksdb",
    ),
    ("installing is quiet", DEBIAN, [], 0, "installing", "noise"),
    ("a failure shows apt's output", FAILING_DEBIAN, [], 1, " libhttp-parser-dev ", "llhttp-dev "),
    (
        "llhttp is taken where it exists",
        {**FAILING_DEBIAN, "apt-cache": "echo 'Candidate: 9.2'"},
        [], 1, " libllhttp-dev ", " libhttp-parser-dev",
    ),
    (
        "an llhttp that is too old is not taken",
        {**FAILING_DEBIAN, "apt-cache": "echo 'Candidate: 9.1.3-1'"},
        [], 1, " libhttp-parser-dev ", " libllhttp-dev ",
    ),
    (
        "an installed llhttp that is too old does not count",
        {**FAILING_DEBIAN, "dpkg-query": "echo installed libllhttp-dev 9.1.3-1"},
        [], 1, " libhttp-parser-dev ", " libllhttp-dev ",
    ),
    (
        "an installed llhttp that is new enough counts",
        {**FAILING_DEBIAN, "dpkg-query": "echo installed libllhttp-dev 9.10.0-1"},
        [], 1, " libjansson-dev ", "http-",
    ),
    ("a plain build needs only SQLite", DEBIAN, [], 0, "libsqlite3-dev", "kafka"),
    ("connectors need no servers", DEBIAN, ["--connectors"], 0, "librdkafka-dev", "-server"),
    (
        "builds look again for libraries that the user has installed",
        {**WITHOUT_APT, "touch": DEBIAN["touch"]},
        ["--connectors"], 0, "connect/meson.build", "installing",
    ),
    ("the quick tests need no npm", DEBIAN, ["--quick-tests"], 0, "shellcheck", "npm"),
    (
        "a toolchain on PATH is taken",
        {**DEBIAN, "go": "echo go version go1.100.0 linux/amd64", "gofmt": ":"},
        ["--language", "go"], 0, "", "install",
    ),
    (
        "a toolchain that is too old is not taken",
        {**DEBIAN, "javac": "echo javac 11.0.2", "mvn": ":"},
        ["--language", "java"], 0, "default-jdk-headless", "rocksdb",
    ),
]  # fmt: skip


def install_deps(programs, options):
    with tempfile.TemporaryDirectory() as folder:
        for name in ("bash", "dirname", "env", "grep", "sort"):
            pathlib.Path(folder, name).symlink_to(shutil.which(name))
        for name, script in programs.items():
            pathlib.Path(folder, name).write_text(f"#!/bin/sh\n{script}\n")
            pathlib.Path(folder, name).chmod(0o700)
        return subprocess.run(
            [f"{tidy.ROOT}/deploy/install-deps", *options], env={"PATH": folder}, timeout=60,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )  # fmt: skip


if __name__ == "__main__":
    report = tidy.Report()
    for title, programs, options, status, present, absent in CASES:
        ended = install_deps(programs, options)
        is_said = present in ended.stdout and absent not in ended.stdout
        report.result(ended.returncode == status and is_said, title, [ended])
    report.finish()
