#!/usr/bin/env python3
"""The parser accepts and refuses the same options, abbreviations and values as that of 1.0.0."""

import re
import socket
import subprocess
from collections.abc import Iterator

from harness.released import Programs
from harness.weir_test import CLI, ENVIRONMENT, expect, main, run_weir, slow_test

VERSION = "c074c96"
USAGE = 2
WORDS = "none json raw stable manual fail skip return any end now /a a=b a/b 1.1 @1.1 1h 1"
VALUES = {"DURATION": "0s 1ms 25d 50d", "AGE": "0s 1ms 50d now", "N": "0 1", "FILE": "", "DIR": ""}
VALUES |= dict.fromkeys(("FILE|-", "CMD", "DATA", "LOCATION", "BYTES", "EVENTS", "S"), "0 1")
VALUES |= dict.fromkeys(("NAME", "NAMES", "NS", "PATTERN", "PREFIX", "KEY=VALUE"), "/a a=b 1")
VALUES |= dict.fromkeys(("ID", "CURSOR", "ID|CURSOR"), "end 1.1 @1.1")
VALUES |= {"FORMAT": "json raw", "ORDER": "stable", "TIME": "now 1h 1"}
REMOTE = "l --remote {} --send /a"
# A valid line for each action.
ACTIONS = {
    "access": "list,add t --admin,change t --admin,remove t,on,off,derive --consume /a",
    "bench": "produce,replay,latency,subscription,replicate --to {},failover --to {}",
    "blob": "put f,get sha256-" + "0" * 64,
    "cluster": "status,verify,retire 1,leave,rescue,lost 1 1,forgive 1,upgrade",
    "link": f"list,run {REMOTE},reset {REMOTE}",
    "retention": "list,set /a --age 1d,delete /a",
    "run": "add p f --sign-key k,add p f --sign-key k --on /b,remove p --sign-key k,serve p --tr k",
    "subscriptions": "list,show s,create s,reset s --from end,replay s,delete s,retry s,discard s",
}
# 1.0.0 refused these.
NEW_LINES = {
    "cluster rescue --force",
    "run --from 1.1 --version",
    "subscriptions create s --dry-run",
    "subscriptions create s --yes",
    "subscriptions reset s --from end --dry-run",
    "subscriptions reset s --from end --yes",
    "subscriptions delete s --dry-run",
}


class Parsers:
    """Runs both programs. The missing token file stops a command before it connects."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        self.old = Programs(VERSION).weir
        self.commands = re.findall(r"(?m)^  weir (\w+) ", run_weir("help", program=self.old).stdout)
        self.common = self.all_options()

    def all_options(self, *command: str) -> dict[str, str]:
        text = run_weir(*command, "--usage", program=self.old).stdout
        return dict(re.findall(r"\[(--[a-z-]+)(?:=([^]\s]+))?[][]", text))

    def own_options(self, command: str) -> Iterator[tuple[str, str]]:
        return (pair for pair in self.all_options(command).items() if pair[0] not in self.common)

    def refusal(self, program: str, words: list[str]) -> str:
        """The parser's error, or nothing."""
        env = {**ENVIRONMENT, "LC_ALL": "C", "WEIR_SOCKET": self.folder + "/missing"}
        words = [program, "--token-file", "missing", *words]
        ended = subprocess.run(
            words, cwd=self.folder, env=env, input="", capture_output=True, text=True, timeout=30
        )
        expect(ended.returncode >= 0, f"{words} has crashed", ended.stderr)
        return ended.stderr if ended.returncode == USAGE and "--usage" in ended.stderr else ""

    def compare(self, words: list[str]) -> Iterator[str]:
        old = self.refusal(self.old, words)
        if "ambiguous" in old:
            return
        new = self.refusal(CLI, words)
        if " ".join(words) in NEW_LINES:
            old = ""
        has_bounds = "not a number from" in old
        if old != new if has_bounds else bool(old) != bool(new):
            yield f"{' '.join(words)}: {old[:100]!r}, but now {new[:100]!r}"


@slow_test
def abbreviations_stay_valid(folder: str) -> None:
    parsers = Parsers(folder)
    changes: list[str] = []
    for command in parsers.commands:
        names = parsers.all_options(command)
        now = re.findall(r"\[(--[a-z-]+)", run_weir(command, "--usage").stdout)
        for prefix in {name[:end] for name in names for end in range(3, len(name) + 1)}:
            if sum(name.startswith(prefix) for name in now) != 1:
                changes += parsers.compare([command, prefix, "1", "--version"])
                changes += parsers.compare([command, prefix, "--version", "--version"])
    expect(not changes, "changed abbreviations", "\n".join(changes))


@slow_test
def values_keep_their_bounds(folder: str) -> None:
    parsers = Parsers(folder)
    changes: list[str] = []
    for command in parsers.commands:
        for name, kind in parsers.own_options(command):
            for value in ["", *VALUES.get(kind, WORDS).split()] if kind else []:
                changes += parsers.compare([command, name, value, "--version"])
                if value in ("", "1", "1ms", "1.1"):
                    changes += parsers.compare([command, name, value, name, value, "--version"])
    expect(not changes, "changed values", "\n".join(changes))


@slow_test
def actions_keep_their_options_and_operands(folder: str) -> None:
    parsers = Parsers(folder)
    changes: list[str] = []
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{held.getsockname()[1]}"
        for command, lines in ACTIONS.items():
            additions = [[], ["extra"]]
            for name, kind in parsers.own_options(command):
                values = [address] if "HOST" in kind else WORDS.split()
                tries = [[name, value] for value in values] if kind else [[name]]
                valid = (t for t in tries if not parsers.refusal(parsers.old, [command, *t, "-V"]))
                additions.append(next(valid, []))
                expect(additions[-1], f"no valid value for {command} {name}")
            for line in lines.split(","):
                words = [command, *line.format(address).split()]
                expect(not parsers.refusal(CLI, words), f"{words} is refused")
                for variant in [words[:-1], *(words + addition for addition in additions)]:
                    changes += parsers.compare(variant)
    expect(not changes, "changed actions", "\n".join(changes))


if __name__ == "__main__":
    main()
