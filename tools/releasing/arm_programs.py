"""Compiles the last commit for ARM, with the options of debian/rules."""

import shutil
import tempfile
from pathlib import Path

import sysroot

from .commands import run, write_tarball
from .machines import ARM

FOLDER = "weir-aarch64-unstripped"
ARCHIVE = f"debug/{FOLDER}.tar.gz"
PROGRAMS = ("client-cli/weir", "server/weir-server")
SPDX = "deploy/weir.spdx.json"
OPTIONS = (
    "--buildtype=plain", "--prefix=/usr", "--sysconfdir=/etc",
    "-Db_lto=true", "-Dtests=false", "-Djson=enabled", "-Dconnectors=enabled",
)  # fmt: skip


def debian_flags(name: str, place: Path) -> str:
    """They remove `place` from the paths of the sources and of the headers."""
    settings = (f"DEB_HOST_ARCH={ARM.debian}", f"DEB_BUILD_PATH={place}")
    hardening = "DEB_BUILD_MAINT_OPTIONS=hardening=+all,-fortify"
    return run("env", *settings, hardening, "dpkg-buildflags", "--get", name).strip()


def build(files: Path, seconds: int) -> None:
    """Writes ARCHIVE into `files`: the programs with their symbols, and their SPDX document."""
    with tempfile.TemporaryDirectory() as folder:
        place = Path(folder).resolve()
        cross_file, _ = sysroot.prepare_cross(place)
        run("git", "archive", "--prefix=weir/", "--output", place / "weir.tar", "HEAD")
        run("tar", "--extract", "--file", "weir.tar", cwd=place)
        c_flags, link_flags = debian_flags("CFLAGS", place), debian_flags("LDFLAGS", place)
        flags = (f"-Dc_args={c_flags}", f"-Dc_link_args={c_flags} {link_flags}")
        env = ("env", f"SOURCE_DATE_EPOCH={seconds}", "LC_ALL=C.UTF-8")
        source = place / "weir"
        run(*env, "meson", "setup", "obj", "--cross-file", cross_file, *OPTIONS, *flags, cwd=source)
        run(*env, "ninja", "-C", "obj", *PROGRAMS, SPDX, cwd=source)
        (place / FOLDER).mkdir()
        for name in (*PROGRAMS, SPDX):
            shutil.copy(source / "obj" / name, place / FOLDER)
        (files / ARCHIVE).parent.mkdir(parents=True, exist_ok=True)
        write_tarball(place / FOLDER, files / ARCHIVE, seconds)


def unpack(files: Path, programs: Path, spdx: Path, work: Path) -> None:
    """Replaces the programs in that folder, and the SPDX document."""
    run("tar", "--extract", "--file", files / ARCHIVE, cwd=work)
    for name in (Path(path).name for path in PROGRAMS):
        run(ARM.tool("strip"), "-o", programs / name, work / FOLDER / name)
    shutil.copyfile(work / FOLDER / Path(SPDX).name, spdx)
