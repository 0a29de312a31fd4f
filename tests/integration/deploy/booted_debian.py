"""A Debian system with a running systemd, in a container without a network."""

import contextlib
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

from debian_packages import call
from harness.pages import OUTPUT_AND_STATUS
from harness.weir_test import ROOT, Failure, Process, expect, wait_until

PATIENCE = 120
BASE = Path(ROOT, "build-drill", "debian")
TOOLS = ["dbus", "e2fsprogs", "libnss-systemd", "python3", "systemd", "systemd-sysv"]


def make_base(packages: list[Path]) -> None:
    """Makes a system of this machine's release with the packages' dependencies, and keeps it."""
    needed = set(TOOLS)
    for package in packages:
        for field in ("Depends", "Recommends"):  # apt installs both, and cannot download here
            choices = call("dpkg-deb", "--field", package, field).strip()
            needed.update(choice.split()[0] for choice in choices.split(",") if choice)
    needed -= {package.name.split("_")[0] for package in packages}
    names = ",".join(sorted(needed))
    record = BASE.with_name("included")
    if record.exists() and needed <= set(record.read_text("utf-8").split(",")):
        return
    record.unlink(missing_ok=True)
    call("rm", "-rf", "--one-file-system", BASE)
    BASE.mkdir(parents=True)
    release = call("sh", "-c", '. /etc/os-release; echo "$VERSION_CODENAME"').strip()
    command = ["debootstrap", "--variant=minbase", f"--include={names}", release, str(BASE)]
    expect(Process(["unshare", "--mount", *command]).wait(1800) == 0, "debootstrap has failed")
    shutil.rmtree(BASE / "var/cache/apt/archives")
    record.write_text(names, "utf-8")


def find_init(container: Process) -> str | None:
    """Returns the pid of the container's systemd, once it takes commands."""
    expect(container.is_running(), "the container has ended", container.stdout.text())
    children = Path(f"/proc/{container.pid}/task/{container.pid}/children")
    for pid in children.read_text("ascii").split():
        with contextlib.suppress(OSError):
            is_systemd = Path(f"/proc/{pid}/comm").read_text("ascii") == "systemd\n"
            if is_systemd and Path(f"/proc/{pid}/root/run/systemd/private").exists():
                return pid
    return None


class Debian:
    """Root's shell in the container. `root` is the container's file system, seen from outside."""

    def __init__(self, root: Path, init: str) -> None:
        self.root = root
        enter = ["nsenter", "--all", "--target", init, "env", "-i", "-C", "/root"]
        self.shell = Process([*enter, "PATH=/usr/sbin:/usr/bin", "bash"], stdin=subprocess.PIPE)
        self.attempt("systemctl is-system-running --wait")

    def attempt(self, command: str) -> tuple[int, str]:
        """Returns the exit status, and the output without its last newlines."""
        output = self.shell.stdout
        start = len(output.text())
        script = f"{{ {command}\n}} </dev/null; printf '\\0%d\\0' $?\n"
        self.shell.popen.stdin.write(script.encode())
        end = output.wait(lambda: OUTPUT_AND_STATUS.match(output.text(), start), command, PATIENCE)
        return int(end[2]), end[1].rstrip("\n")

    def run(self, *commands: str) -> str:
        """Runs commands that must succeed, and returns the output of the last."""
        for command in commands:
            status, output = self.attempt(command)
            expect(status == 0, f"{command!r} exits with {status}", output)
        return output

    def wait_for(self, command: str, expected: str) -> None:
        """Repeats a command until it succeeds with this output; `...` stands for any text."""
        pattern = re.compile(".*".join(map(re.escape, expected.split("..."))), re.DOTALL)

        def matches() -> bool:
            status, output = self.attempt(command)
            return status == 0 and pattern.fullmatch(output) is not None

        try:
            wait_until(matches, f"{command!r} prints {expected!r}", PATIENCE)
        except Failure as failure:
            raise Failure(f"{failure}; it gives {self.attempt(command)}") from None


@contextlib.contextmanager
def booted_debian(folder: str, packages: list[Path]) -> Iterator[Debian]:
    """Boots a new system, with the packages in /root and an empty disk at /dev/spare."""
    make_base(packages)
    root, image = Path(folder, "root"), Path(folder, "disk")
    call("cp", "--archive", BASE, root)
    call("cp", *packages, root / "root")
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n", "ascii")
    call("truncate", "--size=2G", image)
    with contextlib.ExitStack() as cleanup:
        disk = call("losetup", "--find", "--show", image).strip()
        cleanup.callback(call, "losetup", "--detach", disk)
        options = ["--boot", "--private-network", "--register=no", "--keep-unit"]
        options += ["--link-journal=no", f"--directory={root}", f"--bind={disk}:/dev/spare"]
        container = Process(["systemd-nspawn", "--machine=weir-drill", *options])
        cleanup.callback(container.wait, PATIENCE)
        cleanup.callback(container.signal, signal.SIGTERM)
        debian = Debian(root, wait_until(lambda: find_init(container), "systemd runs", PATIENCE))
        cleanup.callback(debian.shell.popen.stdin.close)
        try:
            yield debian
        except Failure as failure:
            journal = call("journalctl", f"--root={root}", "--lines=40", "--output=cat")
            raise Failure(f"{failure}\n{journal}") from failure
