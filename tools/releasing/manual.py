"""Packs the manual, and the clients whose READMEs name its pages."""

import os
import re
import shutil
from pathlib import Path

from .commands import PYTHON, run

# The manual's tarball also has whatever these pages link to. Kubernetes' files name each other.
MANUAL = ("docs", "examples", "README.md", "CHANGELOG.md", "LICENSE", "clients/*/README.md",
          "deploy/kubernetes")  # fmt: skip


def linked_paths(paths: tuple[str, ...]) -> list[str]:
    """The files and folders of the last commit that the Markdown pages in `paths` link to."""
    tracked = run("git", "ls-tree", "-r", "-t", "--name-only", "HEAD").splitlines()
    linked = set()
    for line in run("git", "grep", "-IoP", r"\]\(\K[^)# ]+", "HEAD", "--", *paths).splitlines():
        _, page, target = line.split(":", 2)
        if page.endswith(".md"):
            linked.add(os.path.normpath(Path(page).parent / target))
    return sorted(linked.intersection(tracked))


def make_manual(output: Path, version: str) -> str:
    """Returns the name of the tarball's folder."""
    name = f"weir-manual-{version}"
    paths = [*MANUAL, *linked_paths(MANUAL), ":!tests/*/harness"]  # those links would dangle
    archive = output / f"{name}.tar.gz"
    run("git", "archive", f"--prefix={name}/", "--output", archive, "HEAD", *paths)
    return name


def name_manual_pages(readme: str, manual: str) -> str:
    """An installed package has no checkout around it, so links into that become paths."""
    text = re.sub(r"\[([^]]+)\]\(\.\./\.\./([^)]+)\)", r"\1 (`\2`)", readme)
    return f"{text}\nThe pages in `docs/` are in `{manual}.tar.gz`, a file of the same release.\n"


def make_client_packages(output: Path, work: Path, manual: str) -> None:
    run("git", "archive", "--output", work / "clients.tar", "HEAD", "clients", "LICENSE")
    run("tar", "--extract", "--no-same-permissions", "--file", "clients.tar", cwd=work)
    for path in (work / "clients").glob("*/LICENSE"):
        path.unlink()  # npm leaves out symbolic links
        shutil.copyfile(work / "LICENSE", path)
    for path in (work / "clients").glob("*/README.md"):
        path.write_text(name_manual_pages(path.read_text("utf-8"), manual), "utf-8")
    offline = ("--quiet", "--no-index", "--no-build-isolation", "--no-cache-dir")
    run(PYTHON, "-m", "pip", "wheel", *offline, "--wheel-dir", output, work / "clients/python")
    run("npm", "pack", "--offline", "--silent", "--pack-destination", output,
        cwd=work / "clients/js")  # fmt: skip
