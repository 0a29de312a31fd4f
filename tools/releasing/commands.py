"""Runs the commands of a release."""

import shutil
import subprocess
import tarfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PYTHON = "/usr/bin/python3"  # Debian's, which sees Debian's pip, setuptools and wheel


class Refusal(Exception):
    """Why there is no release, and the remedy."""


def run(*arguments: str | Path, cwd: Path = ROOT) -> str:
    words = list(map(str, arguments))
    ended = subprocess.run(words, cwd=cwd, stdout=subprocess.PIPE, text=True, check=False)
    if ended.returncode != 0:
        raise Refusal(f"`{' '.join(words)}` has failed:\n{ended.stdout[-4000:]}")
    return ended.stdout


def write_tarball(top: Path, path: Path, seconds: int) -> None:
    def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = "root"
        entry.mtime = seconds
        entry.mode = 0o755 if entry.mode & 0o100 else 0o644
        return entry

    plain = top.with_name(top.name + ".tar")
    with tarfile.open(plain, "w") as archive:
        archive.add(top, top.name, filter=normalize)  # in the order of the names
    run("gzip", "--no-name", plain)
    shutil.move(f"{plain}.gz", path)
