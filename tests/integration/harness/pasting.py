"""Pastes a page's `sh` blocks into a shell, as a reader does in the checkout's top folder."""

import contextlib
import os
import re
import signal
import subprocess
from pathlib import Path

from harness.cluster import free_base
from harness.weir_test import BUILD, ROOT, Process, expect, expect_equal

SH_BLOCK = re.compile(r"^```sh\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def make_checkout(folder):
    """Links to this tree, with a build/ in which ninja has nothing to do."""
    build = Path(folder, "build")
    build.mkdir()
    for name in ("deploy", "tools", "clients", "LICENSE"):
        Path(folder, name).symlink_to(Path(ROOT, name))
    for name in ("server", "client-cli"):
        (build / name).symlink_to(Path(BUILD, name))
    (build / "build.ninja").write_text("build server/weir-server client-cli/weir: phony\n")


def paste(folder, blocks):
    """Returns each block's output. No command may fail, hang or swallow the lines after it."""
    make_checkout(folder)
    base = free_base()
    script = "printf '\\0'\n".join(blocks)
    script = re.sub(r"\b3(00[012]|100)\b", lambda shown: str(base + int(shown[1])), script)
    script = script.replace("local-cluster up", f"local-cluster up -p {base}")
    Path(folder, "script").write_text(script)
    env = {"WEIR_PORT": str(base), "no_proxy": "*"}
    with open(Path(folder, "script"), "rb") as stdin:
        shell = Process(["setsid", "bash", "-eo", "pipefail"], env, stdin, folder)
    try:
        status = shell.wait(400)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        Process(["deploy/local-cluster", "down"], {}, subprocess.DEVNULL, folder).wait(60)
    outputs = shell.stdout.text().split("\0")
    expect(status == 0, f"exit {status} in this block", blocks[len(outputs) - 1], outputs[-1])
    expect_equal(len(outputs), len(blocks), "the number of blocks that ran")
    return outputs


def expect_shown(block, output):
    """Each run of `#>` lines must be in the output, in order. The page leaves out other output."""
    position = 0
    for run in re.findall(r"(?:^#> .*\n)+", block, re.MULTILINE):
        lines = re.sub(r"(?m)^#> ", "", run)
        pattern = re.compile("^" + ".*".join(map(re.escape, lines.split("..."))), re.MULTILINE)
        found = pattern.search(output, position)
        expect(found, "the output lacks these lines", lines, block, output)
        position = found.end()
