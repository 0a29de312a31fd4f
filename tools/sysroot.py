"""Unpacks Debian's packages into a folder: libraries for another processor, or an image's base.

apt runs with this machine's sources, but with its own lists and as if nothing were installed.
For another release of Debian, it takes that release from the same mirrors.
So this needs no root rights, and changes nothing outside that folder and build-sysroot/.
"""

from __future__ import annotations

import contextlib
import dataclasses
import email
import fcntl
import json
import os
import platform
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
CACHE = ROOT / "build-sysroot"
TRIPLET = "aarch64-linux-gnu"
EMULATOR = "qemu-aarch64"
CHOSEN_PACKAGE = re.compile(r"^Inst ([^\s:]+)\S* \((\S+) .*?\[(\w+)\]\)", re.MULTILINE)

APT_CONFIG = """\
#clear APT::Architectures;
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear Acquire::IndexTargets::deb::DEP-11;
APT::Architecture "{architecture}";
APT::Architectures {{ "{architecture}"; }};
APT::Install-Recommends "false";
Acquire::Languages "none";
Acquire::Retries "3";
Debug::NoLocking "true";
Dir::State "{folder}";
Dir::State::status "{folder}/status";
Dir::Cache "{folder}";
Dir::Cache::pkgcache "pkgcache.bin";
Dir::Cache::srcpkgcache "srcpkgcache.bin";
"""
OWN_SOURCES_CONFIG = """\
Dir::Etc::sourcelist "{folder}/sources.list";
Dir::Etc::sourceparts "-";
APT::Default-Release "";
"""
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
TARGET_FORMAT = "$(REPO_URI) $(RELEASE) $(COMPONENT)"

# --sysroot is part of the compiler's command, because -Dc_args would replace it as an option.
CROSS_FILE = """\
[binaries]
c = {c}
cpp = {cpp}
ar = '{triplet}-gcc-ar'
strip = '{triplet}-strip'
pkgconfig = 'pkg-config'
exe_wrapper = {emulator}

[properties]
sys_root = '{root}'
pkg_config_libdir = ['{root}/usr/lib/{triplet}/pkgconfig', '{root}/usr/share/pkgconfig']

[host_machine]
system = 'linux'
cpu_family = 'aarch64'
cpu = 'aarch64'
endian = 'little'
"""


@dataclasses.dataclass(frozen=True)
class Package:
    name: str
    version: str
    architecture: str
    source: str
    source_version: str
    control: str  # the text of its control file
    paths: tuple[Path, ...]  # its files and links, relative to the folder


def output_of(*command: str | Path, stdin: bytes = b"") -> bytes:
    """Raises CalledProcessError. The command's messages go to stderr, but only if it fails."""
    words = [str(word) for word in command]
    env = {**os.environ, "LC_ALL": "C"}
    ended = subprocess.run(words, input=stdin, env=env, capture_output=True, check=False)
    if ended.returncode != 0:
        os.write(2, ended.stderr)
        raise subprocess.CalledProcessError(ended.returncode, words)
    return ended.stdout


def sources_of(release: str) -> str:
    """Returns a sources.list for a release, at the mirrors from which this machine has its own."""
    own = platform.freedesktop_os_release()["VERSION_CODENAME"]
    listed = output_of("apt-get", "indextargets", "--no-release-info", "--format", TARGET_FORMAT)
    suites = {own + suffix: release + suffix for suffix in ("", "-updates", "-security")}
    targets = {tuple(line.split()) for line in listed.decode().splitlines()}
    return "".join(
        f"deb [signed-by={KEYRING}] {target[0]} {suites[target[1]]} main\n"
        for target in sorted(targets)
        if target[2:] == ("main",) and target[1] in suites
    )


@contextlib.contextmanager
def downloaded(
    architecture: str, packages: Iterable[str], release: str | None = None
) -> Iterator[list[Path]]:
    """The archives of the newest versions, with their dependencies, sorted by name."""
    folder = CACHE / "apt" / (f"{release}-{architecture}" if release else architecture)
    for name in ("lists", "archives"):
        (folder / name / "partial").mkdir(parents=True, exist_ok=True)
    with (folder / "in-use").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        (folder / "status").touch()
        config = folder / "apt.conf"
        if release:
            (folder / "sources.list").write_text(sources_of(release))
        text = APT_CONFIG + (OWN_SOURCES_CONFIG if release else "")
        config.write_text(text.format(architecture=architecture, folder=folder))
        apt_get = ("apt-get", "--config-file", str(config), "--quiet", "--yes")
        # A broken source of other software must not stop this. The next steps fail without lists.
        with contextlib.suppress(subprocess.CalledProcessError):
            output_of(*apt_get, "update")
        install = (*apt_get, "install", *packages)
        plan = output_of(*install, "--simulate").decode()
        output_of(*install, "--download-only")
        output_of(*apt_get, "autoclean")
        yield [
            folder / "archives" / f"{'_'.join(fields).replace(':', '%3a')}.deb"
            for fields in sorted(CHOSEN_PACKAGE.findall(plan))
        ]


def extract(archive: Path, folder: Path) -> Package:
    """Makes absolute links relative, so that they do not lead to this machine's files."""
    folder.mkdir(parents=True, exist_ok=True)
    listing = output_of(
        *("tar", "--extract", "--verbose", "--quoting-style=literal", "--directory", folder),
        *("--keep-directory-symlink", "--no-same-owner", "--preserve-permissions"),
        stdin=output_of("dpkg-deb", "--fsys-tarfile", archive),
    )
    paths = [Path(os.fsdecode(line)) for line in listing.splitlines() if not line.endswith(b"/")]
    for link in (folder / path for path in paths):
        if link.is_symlink() and (target := link.readlink()).is_absolute():
            link.unlink()
            inside = folder.resolve() / target.relative_to("/")
            link.symlink_to(os.path.relpath(inside, link.parent.resolve()))
    control = output_of("dpkg-deb", "--field", archive).decode()
    fields = email.message_from_string(control)
    source, _, source_version = fields.get("Source", fields["Package"]).partition(" ")
    return Package(
        name=fields["Package"],
        version=fields["Version"],
        architecture=fields["Architecture"],
        source=source,
        source_version=source_version.strip("()") or fields["Version"],
        control=control,
        paths=tuple(sorted(paths)),
    )


def unpack(
    architecture: str, packages: Iterable[str], folder: Path, release: str | None = None
) -> list[Package]:
    """Unpacks packages for "amd64" or "arm64", with their dependencies. Runs none of their scripts.

    `release` is a name such as "trixie"; None means this machine's. Raises CalledProcessError.
    """
    with downloaded(architecture, packages, release) as archives:
        return [extract(archive, folder) for archive in archives]


def refresh_root(archives: list[Path], root: Path, record: Path) -> list[Package]:
    """Unpacks the archives into an empty root, unless the record says that it has just these."""
    names = [archive.name for archive in archives]
    if root.exists() and record.exists() and list(rows := json.loads(record.read_text())) == names:
        return [Package(**row | {"paths": tuple(map(Path, row["paths"]))}) for row in rows.values()]
    record.unlink(missing_ok=True)
    shutil.rmtree(root, ignore_errors=True)
    packages = [extract(archive, root) for archive in archives]
    if not (root / "lib").exists():  # since Debian 13
        (root / "lib").symlink_to("usr/lib")
    rows = dict(zip(names, map(dataclasses.asdict, packages), strict=True))
    record.write_text(json.dumps(rows, default=str))
    return packages


def emulator(folder: Path) -> list[str]:
    """The words before an ARM program, in a command that runs it with that folder's libraries."""
    return [EMULATOR, "-L", str(folder.resolve() / "root")]


def prepare_cross(folder: Path) -> tuple[Path, list[Package]]:
    """Unpacks the arm64 libraries for weir and its tests into folder/root, or brings it up to date.

    Returns a cross file for meson, and the packages. The file's text changes with their versions.
    Raises CalledProcessError, or FileNotFoundError for a tool of `deploy/install-deps --tests`.
    """
    for tool in (f"{TRIPLET}-gcc", f"{TRIPLET}-g++", EMULATOR):
        output_of(tool, "--version")
    root = folder.resolve() / "root"
    needs = output_of(ROOT / "deploy/install-deps", "--connectors", "--list").decode().split()
    libraries = ["libc6-dev", "check", *(name for name in needs if name.endswith("-dev"))]
    with downloaded("arm64", libraries) as archives:
        packages = refresh_root(archives, root, folder / "packages.json")
    ccache = ["ccache"] if shutil.which("ccache") else []
    text = CROSS_FILE.format(
        c=[*ccache, f"{TRIPLET}-gcc", f"--sysroot={root}"],
        cpp=[f"{TRIPLET}-g++", f"--sysroot={root}"],  # only reads the versions in headers
        emulator=emulator(folder),
        triplet=TRIPLET,
        root=root,
    )
    text += "\n" + "".join(f"# {package.name} {package.version}\n" for package in packages)
    cross_file = folder.resolve() / "cross.ini"
    if not cross_file.exists() or cross_file.read_text() != text:  # or meson configures again
        cross_file.write_text(text)
    return cross_file, packages
