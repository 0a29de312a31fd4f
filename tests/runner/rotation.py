"""Divides the jobs of the rotating parts into shares, of which each run of CI takes one.

The machine remembers whose turn it is. So consecutive runs cover all shares, a share that has
failed comes again, and a further commit does not change the choice that a developer has tried.
"""

from __future__ import annotations

import contextlib
import fnmatch
import hashlib
import os
import pathlib
import subprocess

from builds import ROOT
from jobs import Job

SHARES = range(1, 13)
SIMULATOR_SHARE: int = SHARES[0]  # only one share compiles the sanitized simulator
# That share gets a third as many of the other jobs as each other share.
SHARES_BY_HASH: list[int] = [SIMULATOR_SHARE, *SHARES[1:], *SHARES[1:], *SHARES[1:]]
# Only one share installs a language's toolchain and builds its package.
LANGUAGE_SHARES = {"go": 3, "java": 4, "rust": 5, "elixir": 6, "csharp": 7, "ruby": 8}
ARM_SHARE = 2
# Emulation is slow, so CI has only these jobs of the ARM parts.
ARM_JOBS = (
    "arm/beside_x86",
    "arm/same traces",
    "arm/proto/*/*",
    "arm/client-cli/common/*",
    "arm-16k/beside_x86",
    "arm-16k/storage/disk/disk_rocksdb",
)


def share_of(job: Job) -> int | None:
    """Depends on no other job, so that a new test cannot make an old one miss its turn."""
    if job.part.startswith("arm"):
        return ARM_SHARE if any(fnmatch.fnmatchcase(job.name, glob) for glob in ARM_JOBS) else None
    if job.language:
        return LANGUAGE_SHARES[job.language]
    if job.part == "asan" and "tests/simulation/simulation" in job.targets:
        return SIMULATOR_SHARE
    return SHARES_BY_HASH[hashlib.sha256(job.name.encode()).digest()[0] % len(SHARES_BY_HASH)]


def turn_file() -> pathlib.Path:
    cache = os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache"
    return pathlib.Path(cache, "weir", "ci-share")


def set_current_share(number: int) -> int:
    """Wraps the number around, and returns the share."""
    share = SHARES[(number - 1) % len(SHARES)]
    turn_file().parent.mkdir(parents=True, exist_ok=True)
    turn_file().write_text(f"{share}\n")
    return share


def current_share() -> int:
    """On a new machine the commit decides, so that machines which run only once differ too."""
    with contextlib.suppress(FileNotFoundError, ValueError):
        return set_current_share(int(turn_file().read_text()))
    commit = subprocess.run(["git", "rev-parse", "HEAD"], cwd=ROOT, capture_output=True)
    return set_current_share(int(commit.stdout, 16) if commit.returncode == 0 else 1)
