"""Tools for the tests of the part `languages`, which each need the toolchain of one language.

In tests/integration, `python3 -m harness.toolchains LANGUAGE...` installs toolchains, and builds
their adapters.
"""

import contextlib
import fcntl
import functools
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

from harness.weir_test import ENVIRONMENT, ROOT, Process, Skip, expect

ADAPTERS = pathlib.Path(__file__).resolve().with_name("package_adapters")
BUILDS = pathlib.Path(ROOT, "build-languages")
STATUS_NO_MICROMAMBA = 3

AnyPath = str | pathlib.Path


def run(
    *command: AnyPath,
    cwd: AnyPath | None = None,
    env: dict[str, str] | None = None,
    seconds: float = 900,
) -> str:
    """Returns the standard output of a command, which must succeed."""
    process = Process(map(str, command), env=env, cwd=cwd)
    status = process.wait(seconds)
    outputs = process.stdout.text()[-8000:] + process.stderr.text()[-8000:]
    expect(status == 0, f"{' '.join(process.arguments)} exited with {status}:\n{outputs}")
    return process.stdout.text()


def cache(language: str) -> pathlib.Path:
    """Returns the folder for the language's build products, which lasts between runs."""
    (BUILDS / language).mkdir(parents=True, exist_ok=True)
    return BUILDS / language


@contextlib.contextmanager
def lock(name: str) -> Iterator[None]:
    """Keeps out the other tests that take this lock. It is not reentrant."""
    BUILDS.mkdir(exist_ok=True)
    with open(BUILDS / f"{name}.lock", "wb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


@functools.cache
def require(language: str) -> None:
    """Installs the toolchain if it is missing, and lets the processes of the test find it."""
    with lock("install"):
        installer = Process([f"{ROOT}/deploy/install-deps", "--language", language])
        status = installer.wait(1800)
    if status == STATUS_NO_MICROMAMBA:
        raise Skip(installer.stderr.lines()[-1])
    expect(status == 0, installer.stderr.text())
    prefix = BUILDS / "toolchains" / language
    added = {"DOTNET_CLI_TELEMETRY_OPTOUT": "1", "DOTNET_NOLOGO": "1", "GOTOOLCHAIN": "local"}
    if prefix.exists():
        added |= {"PATH": f"{prefix}/bin:{prefix}/lib/dotnet:{os.environ['PATH']}"}
        added |= {"CC": "cc", "CGO_ENABLED": "1"} if language == "go" else {}  # for -race
        added |= {"DOTNET_ROOT": f"{prefix}/lib/dotnet"} if language == "csharp" else {}
    os.environ.update(added)
    ENVIRONMENT.update(added)


@functools.cache
def adapter(language: str) -> pathlib.Path:
    """Builds the program through which package_client.py uses the language's package."""
    require(language)
    with lock(language):
        run(ADAPTERS / language / "build", cache(language))
    return cache(language) / "adapter"


def examples(page: AnyPath, tag: str) -> list[str]:
    """Returns the code blocks of a Markdown file that are marked with the tag."""
    text = pathlib.Path(page).read_text(encoding="utf-8")
    blocks = re.findall(rf"(?ms)^```{re.escape(tag)}\n(.*?)^```$", text)
    expect(blocks, f"{page} has no examples in {tag}")
    return blocks


def git_url(folder: AnyPath) -> str:
    """Commits the working tree's clients/ to a new repository. Equal files give equal commits."""
    repository = pathlib.Path(folder, "weir")
    identity = {"NAME": "test", "EMAIL": "test@example.org", "DATE": "2020-01-01T00:00:00Z"}
    env = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
    for role in ("AUTHOR", "COMMITTER"):
        env |= {f"GIT_{role}_{name}": value for name, value in identity.items()}
    for arguments in (
        ["init", "-q", "-b", "main", str(repository)],
        [f"--git-dir={repository}/.git", f"--work-tree={ROOT}", "add", "clients"],
        ["-C", str(repository), "commit", "-q", "-m", "Add the packages"],
        ["-C", str(repository), "checkout", "-q", "."],
    ):
        subprocess.run(["git", *arguments], cwd=ROOT, env=env, check=True)
    return repository.as_uri()


if __name__ == "__main__":
    for name in sys.argv[1:]:
        with contextlib.suppress(Skip):  # the tests report it
            (adapter if (ADAPTERS / name).exists() else require)(name)
