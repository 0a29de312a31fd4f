"""Single produces from one and from many callers, with the packages that share requests.

The programs in callers/ use only calls that every release has, so they also measure older packages.
"""

import contextlib
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from typing import NamedTuple

from harness.toolchains import ADAPTERS, ROOT, adapter, cache, require, run

PROGRAMS = pathlib.Path(__file__).resolve().with_name("callers")
CALLERS = (1, 200)
TODAY = "this tree"
GO_MODULE = """module callers
go 1.23
require weir.invalid/weir v1.0.0
replace weir.invalid/weir => {package}
"""
# With the features of the adapter, the dependencies are already compiled.
CARGO_MANIFEST = """[package]
name = "callers-{name}"
edition = "2024"
[[bin]]
name = "callers-{name}"
path = "{program}"
[dependencies]
weir-client = {{ path = "{package}" }}
tokio = {{ version = "1", features = ["io-util", "net", "rt-multi-thread", "signal"] }}
"""


def build_go(clients: pathlib.Path, folder: pathlib.Path) -> list[str]:
    require("go")
    shutil.copy(PROGRAMS / "callers.go", folder)
    (folder / "go.mod").write_text(GO_MODULE.format(package=clients / "go"))
    run("go", "build", "-buildvcs=false", cwd=folder)
    return [str(folder / "callers")]


def build_rust(clients: pathlib.Path, folder: pathlib.Path) -> list[str]:
    require("rust")
    name, target = folder.parent.name, cache("rust") / "target"
    paths = {"program": PROGRAMS / "callers.rs", "package": clients / "rust"}
    (folder / "Cargo.toml").write_text(CARGO_MANIFEST.format(name=name, **paths))
    shutil.copy(clients / "rust" / "Cargo.lock", folder)
    profile = ADAPTERS / "rust" / "profile.toml"
    run("cargo", "build", "--release", "--config", profile, "--target-dir", target, cwd=folder)
    return [str(target / "release" / f"callers-{name}")]


def build_java(clients: pathlib.Path, folder: pathlib.Path) -> list[str]:
    libraries = f"{adapter('java').parent}/lib/*"
    sources = [PROGRAMS / "Callers.java", *(clients / "java/src/main").rglob("*.java")]
    run("javac", "-encoding", "UTF-8", "-cp", libraries, "-d", folder, *sources)
    return ["java", "-cp", f"{folder}:{libraries}", "Callers"]


def build_javascript(clients: pathlib.Path, _: pathlib.Path) -> list[str]:
    return ["node", str(PROGRAMS / "callers.mjs"), str(clients / "js")]


BUILDERS: dict[str, Callable[[pathlib.Path, pathlib.Path], list[str]]] = {
    "javascript": build_javascript,
    "go": build_go,
    "java": build_java,
    "rust": build_rust,
}


def build(package: str, version: str) -> list[str]:
    """Returns the command of the package's program. The version is TODAY or a git revision."""
    home, clients = cache("callers") / "tree", pathlib.Path(ROOT, "clients")
    if version != TODAY:
        commit = run("git", "rev-parse", "--short", f"{version}^{{commit}}", cwd=ROOT).strip()
        home = cache("callers") / commit
        clients = home / "clients"
        home.mkdir(exist_ok=True)
        run("git", "archive", "-o", home / "clients.tar", commit, "clients", cwd=ROOT)
        run("tar", "-xf", "clients.tar", cwd=home)
    (home / package).mkdir(parents=True, exist_ok=True)
    return BUILDERS[package](clients, home / package)


class Sample(NamedTuple):
    per_second: float
    microseconds: float  # of the client's processor time, for each event


def processor_seconds(pid: int) -> float:
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(program: subprocess.Popen[str], callers: int, seconds: float, size: int) -> Sample:
    assert program.stdin and program.stdout
    begin, used = time.monotonic(), processor_seconds(program.pid)
    print(callers, round(seconds * 1000), size, file=program.stdin, flush=True)
    count = int(program.stdout.readline() or sys.exit(f"packages: {program.args!r} has failed"))
    used = processor_seconds(program.pid) - used
    return Sample(count / (time.monotonic() - begin), used / count * 1e6)


def medians(
    commands: list[list[str]], rounds: int, seconds: float, size: int
) -> list[list[Sample]]:
    """Returns a sample for each of CALLERS, for each command. The commands take turns."""
    with contextlib.ExitStack() as stack:
        programs = []
        for command in commands:
            program = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
            )
            programs.append(stack.enter_context(program))
            stack.callback(program.kill)
        rows: list[list[Sample]] = [[] for _ in programs]
        for program in programs:
            measure(program, max(CALLERS), 3 * seconds, size)  # for the just-in-time compilers
        for callers in CALLERS:
            turns = [
                [measure(program, callers, seconds, size) for program in programs]
                for _ in range(rounds + 1)
            ]
            for row, samples in zip(rows, zip(*turns[1:])):  # the first turn only warms up
                row.append(Sample(*map(statistics.median, zip(*samples))))
        return rows


def print_table(
    packages: list[str], against: str | None, url: str, rounds: int, seconds: float, size: int
) -> None:
    versions = [TODAY] if against is None else [against, TODAY]
    commands = {
        package: [[*build(package, version), url] for version in versions]
        for package in packages
        if package in BUILDERS
    }
    heads = [f"{count} at once: per second | µs of processor time" for count in CALLERS]
    print(f"| single produces | version | {' | '.join(heads)} |\n|---|---|{'---:|' * 4}")
    for package, each in commands.items():
        rows = medians(each, rounds, seconds, size)
        for version, row in zip(versions, rows):
            cells = " | ".join(f"{s.per_second:,.0f} | {s.microseconds:,.1f}" for s in row)
            print(f"| {package} | {version} | {cells} |", flush=True)
        if against is not None:
            ratios = [f"{new / old:.2f}" for pair in zip(*rows) for old, new in zip(*pair)]
            print(f"| {package} | ratio | {' | '.join(ratios)} |", flush=True)
