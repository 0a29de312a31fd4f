"""Writes a release's container image as a file for `docker load`, without an engine.

Its one layer has the tarball below /usr, and the files of some Debian packages. Their scripts do
not run, so the few files that they would make are written here. The user, entry point and other
settings are those of Containerfile.
"""

import gzip
import hashlib
import io
import json
import os
import re
import shutil
import tarfile
import tempfile
from datetime import UTC, datetime
from pathlib import Path

import sysroot

ARCHITECTURE = "amd64"
# Debian 13. The librdkafka of 12 cannot log in to Kafka 4 by SCRAM, and its libpq lacks
# sslrootcert=system.
RELEASE = "trixie"
CONTAINERFILE = Path(__file__).resolve().parents[1] / "deploy/Containerfile"
# Debian's libfyaml must stay out: weir would prefer it to the tarball's, and it has GPL code.
PACKAGES = (
    "base-files", "ca-certificates", "dash", "libc6", "libgcc-s1", "libstdc++6", "tzdata",
    "libcurl4t64", "libmicrohttpd12t64", "libpq5", "librabbitmq4", "librdkafka1", "libsqlite3-0",
)  # fmt: skip
# Dependencies that only the packages' scripts or SASL servers need.
UNNEEDED = {"debconf", "debianutils", "dpkg", "libsasl2-modules-db"}
# Manuals and translations. The licences stay.
OMITTED = re.compile(r"usr/share/(doc/[^/]+/(?!copyright$)|(info|lintian|locale|man)/)")
MOUNT_POINTS = ("dev", "proc", "run", "sys")
TEMPORARY_FOLDERS = ("tmp", "var/tmp")
SEARCH_PATH = "PATH=/usr/local/bin:/usr/bin:/bin"
SOURCES_HEADING = """\
Apart from weir's tarball, this image consists of the following packages of Debian. Their licences,
among them the GPL and the LGPL, are in /usr/share/doc/PACKAGE/copyright. These commands fetch their
sources; Debian's snapshot archive keeps the versions that have been replaced.

"""


def read_instructions() -> dict[str, str]:
    """The last of each kind in Containerfile."""
    return dict(re.findall(r"^([A-Z]+) (.*)$", CONTAINERFILE.read_text("utf-8"), re.MULTILINE))


def make_settings(instructions: dict[str, str], version: str) -> dict[str, object]:
    health = re.fullmatch(r"--start-period=(\d+)m CMD (\[.*\])", instructions["HEALTHCHECK"])
    if not health:
        raise ValueError(f"tools/image.py cannot read the HEALTHCHECK of {CONTAINERFILE}")
    return {
        "User": instructions["USER"],
        "WorkingDir": instructions["WORKDIR"],
        "Volumes": {instructions["VOLUME"]: {}},
        "ExposedPorts": {instructions["EXPOSE"] + "/tcp": {}},
        "Env": [SEARCH_PATH, *instructions["ENV"].split()],
        "Entrypoint": json.loads(instructions["ENTRYPOINT"]),
        "Healthcheck": {
            "Test": ["CMD", *json.loads(health[2])],
            "StartPeriod": int(health[1]) * 60 * 10**9,
        },
        "Labels": {
            "org.opencontainers.image.title": "weir",
            "org.opencontainers.image.version": version,
        },
    }


def needed_packages(unpacked: list[sysroot.Package]) -> list[sysroot.Package]:
    available = {package.name: package for package in unpacked}
    needed: set[str] = set()
    waiting = list(PACKAGES)
    while waiting:
        name = waiting.pop()
        if name not in needed:
            needed.add(name)
            for field in re.findall(
                r"^(?:Pre-)?Depends:(.*)", available[name].control, re.MULTILINE
            ):
                names = set(re.findall(r"(?:^|[,|]) *([^ ,:]+)", field))
                waiting += names.intersection(available) - UNNEEDED
    return [available[name] for name in sorted(needed)]


def copy_file(source: Path, target: Path) -> None:
    """Keeps a target that exists: the tarball and Debian have the same licence texts."""
    if (source.is_symlink() or source.is_file()) and not os.path.lexists(target):
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target, follow_symlinks=False)


def add_packages(root: Path, unpacked: Path) -> list[sysroot.Package]:
    packages = needed_packages(sysroot.unpack(ARCHITECTURE, PACKAGES, unpacked, RELEASE))
    for package in packages:
        for path in package.paths:
            if not OMITTED.match(str(path)):
                copy_file(unpacked / path, root / path)
    return packages


def add_tarball(root: Path, top: Path) -> None:
    for source in sorted(top.rglob("*")):
        path = source.relative_to(top)
        copy_file(source, root / path if path.parts[0] == "etc" else root / "usr" / path)


def add_generated_files(root: Path, packages: list[sysroot.Package], user: str, home: str) -> None:
    authorities = sorted(root.glob("usr/share/ca-certificates/*/*.crt"))
    sources = sorted({f"apt source {each.source}={each.source_version}\n" for each in packages})
    texts = {
        "etc/passwd": f"root:x:0:0::/:/bin/sh\nweir:x:{user}:{user}::{home}:/bin/sh\n",
        "etc/group": f"root:x:0:\nweir:x:{user}:\n",
        "etc/hosts": "127.0.0.1 localhost\n::1 localhost\n",
        "etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
        "etc/ssl/certs/ca-certificates.crt": "".join(
            path.read_text("ascii").rstrip() + "\n" for path in authorities
        ),
        "usr/share/doc/weir/image-sources": SOURCES_HEADING + "".join(sources),
        # Scanners for vulnerabilities read this list.
        "var/lib/dpkg/status": "".join(
            f"{each.control.strip()}\nStatus: install ok installed\n\n" for each in packages
        ),
    }
    for name, text in texts.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text, "utf-8")
    for name in (*MOUNT_POINTS, *TEMPORARY_FOLDERS, home.lstrip("/")):
        (root / name).mkdir(parents=True, exist_ok=True)


def make_layer(root: Path, user: str, home: str, seconds: int) -> bytes:
    def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = ""
        entry.mtime = seconds
        entry.mode = 0o755 if entry.mode & 0o100 else 0o644
        if entry.name in TEMPORARY_FOLDERS:
            entry.mode = 0o1777
        elif "/" + entry.name == home:
            entry.uid, entry.mode = int(user), 0o770
        return entry

    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        for path in sorted(root.iterdir()):
            archive.add(path, path.name, filter=normalize)  # in the order of the names
    return layer.getvalue()


def write_archive(path: Path, members: dict[str, bytes], seconds: int) -> None:
    plain = io.BytesIO()
    with tarfile.open(fileobj=plain, mode="w") as archive:
        for name, content in members.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mtime = len(content), seconds
            archive.addfile(entry, io.BytesIO(content))
    path.write_bytes(gzip.compress(plain.getbuffer(), compresslevel=6, mtime=0))


def write(top: Path, path: Path, version: str, seconds: int) -> None:
    """Makes the image of the x86 tarball's folder `top`. All its times are `seconds`."""
    instructions = read_instructions()
    user, home = instructions["USER"], instructions["WORKDIR"]
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder, "root")
        packages = add_packages(root, Path(folder, "debian"))
        add_tarball(root, top)
        add_generated_files(root, packages, user, home)
        layer = make_layer(root, user, home, seconds)
    created = datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    layer_hash = hashlib.sha256(layer).hexdigest()
    description = {
        "architecture": ARCHITECTURE,
        "os": "linux",
        "created": created,
        "config": make_settings(instructions, version),
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{layer_hash}"]},
        "history": [{"created": created, "created_by": "tools/release"}],
    }
    config = json.dumps(description).encode()
    config_name, layer_name = hashlib.sha256(config).hexdigest() + ".json", layer_hash + ".tar"
    tags = [f"weir:{version}", "weir:latest"]  # compose.yaml names the second
    manifest = json.dumps([{"Config": config_name, "RepoTags": tags, "Layers": [layer_name]}])
    members = {"manifest.json": manifest.encode(), config_name: config, layer_name: layer}
    write_archive(path, members, seconds)
