#!/usr/bin/env python3
"""The completion scripts for zsh and fish, in those shells."""

import os
import shutil
import subprocess
from pathlib import Path

from harness.weir_test import CLI, ENVIRONMENT, Server, Skip, expect_equal, main, test

# Each line has exactly one completion.
LINES = {
    "weir consu": "consume",
    "weir {node} consu": "consume",
    "weir consume --cursor-f": "--cursor-file",
    "weir consume -o j": "json",
    "weir cluster ve": "verify",
    "weir subscriptions sh": "show",
    "weir link run --sta": "--stale",
    "weir project vid": "video",
    "weir connect c --on-misfit s": "skip",
    "weir import vid": "video",
    "weir blob put vid": "video",
    "weir {node} consume -n /or": "/orders",
    "weir consume {node} --subscription ma": "mail",
    "weir {node} last --namespace=/or": "--namespace=/orders",
    "weir {node} subscriptions show ma": "mail",
}
FISH = """
weir completion fish | source
for line in $argv
    echo (complete -C $line | string split -f1 \\t)
end
"""
# zsh completes only in a terminal. Ctrl-T prints the last word, and clears the line.
ZSH_SETUP = """
autoload compinit; compinit -u -D
. <(weir completion zsh)
report() { print -r -- ${${${=BUFFER}[-1]}%=} >> words; BUFFER=; print REPORTED }
zle -N report; bindkey -e; bindkey '^T' report
PS1=READY
"""
ZSH = """
zmodload zsh/zpty
zpty shell zsh -f -i
zpty -w shell '. ./setup'
zpty -r shell text '*READY*'
for line; do
    zpty -w -n shell "$line"$'\\t\\C-t'
    zpty -r shell text '*REPORTED*'
done
zpty -d shell
cat words
"""


def check_lines(folder: str, *shell: str) -> None:
    if not shutil.which(shell[0]):
        raise Skip(f"{shell[0]} is not installed")
    server = Server(folder)
    server.produce("/orders", "x")
    server.weir("subscriptions", "create", "mail")
    Path(folder, "video").touch()
    env = {**ENVIRONMENT, "HOME": folder, "TERM": "xterm", "WEIR_SOCKET": folder + "/missing"}
    env["PATH"] = os.path.dirname(os.path.abspath(CLI)) + ":" + os.environ["PATH"]
    lines = [line.format(node=f"-H 127.0.0.1:{server.port}") for line in LINES]
    words = subprocess.check_output([*shell, *lines], cwd=folder, env=env, text=True, timeout=30)
    expect_equal(words.splitlines(), list(LINES.values()))


@test
def fish_completes(folder: str) -> None:
    check_lines(folder, "fish", "--no-config", "-c", FISH)


@test
def zsh_completes(folder: str) -> None:
    Path(folder, "setup").write_text(ZSH_SETUP, encoding="utf-8")
    check_lines(folder, "zsh", "-f", "-c", ZSH, "zsh")


if __name__ == "__main__":
    main()
