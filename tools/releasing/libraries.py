"""Bundles the libraries of the programs, and sets the order in which the loader searches them."""

import re
import shutil
from pathlib import Path

import sysroot

from . import conda
from .commands import Refusal, run
from .machines import Machine

# The licences of the code in the library files of these Debian packages. Their copyright files
# cannot be used as they are: they also cover tools and manuals, and some are free text.
LICENSES = {
    "libbz2-1.0": "bzip2-1.0.6",
    "libev4": "BSD-2-Clause OR GPL-2.0-or-later",
    "libgflags2.2": "BSD-3-Clause",
    "libhttp-parser2.9": "MIT",
    "libjansson4": "MIT",
    "liblz4-1": "BSD-2-Clause",
    "librocksdb7.8": "(Apache-2.0 OR GPL-2.0-only) AND BSD-3-Clause",  # BSD for LevelDB's code
    "libsnappy1v5": "BSD-3-Clause",
    "libssl3": "Apache-2.0",
    "libzstd1": "(BSD-3-Clause OR GPL-2.0-only) AND MIT",
    "zlib1g": "Zlib",
}
FYAML = "libfyaml.so.0"
LIBSTDCXX = "libstdc++.so.6"
# Every system has these.
NOT_BUNDLED = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread|gcc_s))\.so\.\d+")

# The loader takes the first library of the right name, even if that one lacks a symbol.
# RocksDB and its needs must fit each other. `weir` must not see our libstdc++, because the
# libraries of its connectors can need a newer one.
SERVER = "lib/weir/server"
# Distributions name jansson's symbol versions differently, and most have an older libfyaml.
FIRST = "lib/weir/first"
# For the rest, the system's library comes first. It gets security updates, and the system's libcurl
# can need a newer OpenSSL than ours.
FALLBACK = "lib/weir"
FOLDERS = {
    "libbz2": SERVER,
    "libgflags": SERVER,
    "librocksdb": SERVER,
    "libsnappy": SERVER,
    "libstdc++": SERVER,
    "libzstd": SERVER,
    "libfyaml": FIRST,
    "libjansson": FIRST,
}


class DebianLibraries:
    """The packages of LICENSES for one processor, unpacked into `root`.

    Debian's libfyaml is there too, only to run programs for which none is bundled.
    """

    def __init__(self, machine: Machine, root: Path) -> None:
        self.machine = machine
        self.root = root
        self.folders = [root / "lib" / machine.triplet, root / "usr/lib" / machine.triplet]
        self.packages = sysroot.unpack(machine.debian, [*LICENSES, "libfyaml0"], root)

    def find(self, name: str) -> tuple[Path, sysroot.Package]:
        for package in self.packages:
            for path in map(self.root.joinpath, package.paths):
                if path.name == name and path.parent in self.folders and package.name in LICENSES:
                    return path, package
        raise Refusal(
            f"the licence of {name} is unknown: read the copyright file of its Debian package, "
            "and add the licence of the library to LICENSES in tools/releasing/libraries.py"
        )


def needs_of(path: Path) -> list[str]:
    return re.findall(r"\(NEEDED\).*\[(.+)\]", run("readelf", "--dynamic", path))


def add_notice(top: Path, name: str, notice: Path) -> None:
    (top / "share/doc" / name).mkdir(exist_ok=True)
    shutil.copyfile(notice, top / "share/doc" / name / "copyright")


def add_library(top: Path, name: str, source: Path) -> Path:
    copy = top / FOLDERS.get(name.partition(".")[0], FALLBACK) / name
    copy.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, copy)
    return copy


def bundle_debian(top: Path, debian: DebianLibraries) -> list[sysroot.Package]:
    """Returns the packages that the libraries are from."""
    packages = {}
    seen = {FYAML, LIBSTDCXX}
    files = sorted((top / "bin").iterdir())
    while files:
        for name in needs_of(files.pop()):
            if name not in seen and not NOT_BUNDLED.fullmatch(name):
                seen.add(name)
                path, package = debian.find(name)
                files.append(add_library(top, name, path))
                notice = debian.root / "usr/share/doc" / package.name / "copyright"
                add_notice(top, package.name, notice)
                packages[package.name] = package
    add_notice(top, "xxhash", Path("/usr/share/doc/libxxhash-dev/copyright"))  # it is compiled in
    # Debian's copyright files refer to these texts, and so does the notice of libstdc++.
    shutil.copytree("/usr/share/common-licenses", top / "share/doc/common-licenses")
    return [packages[name] for name in sorted(packages)]


def bundle_libstdcxx(top: Path, machine: Machine) -> None:
    """RocksDB needs a newer one than RHEL 9 has, and Debian's needs a newer glibc."""
    package = conda.fetch(machine, "libstdcxx")
    copy = add_library(top, LIBSTDCXX, package / "lib" / LIBSTDCXX)
    run(machine.tool("strip"), "--strip-unneeded", copy)
    exception = (package / "share/licenses/libstdc++/RUNTIME.LIBRARY.EXCEPTION").read_text("utf-8")
    (top / "share/doc/libstdc++").mkdir()
    (top / "share/doc/libstdc++/copyright").write_text(
        f"libstdc++ of GCC {conda.GCC_VERSION}, as built by conda-forge.\n"
        "Copyright (C) Free Software Foundation, Inc.\n"
        f"Source: {conda.GCC_SOURCE}\n"
        "Licence: the GPL 3 or later (../common-licenses/GPL-3), with this exception.\n\n"
        + exception,
        "utf-8",
    )


def set_search_paths(top: Path, machine: Machine) -> None:
    """RPATH also applies to the libraries' needs, but comes before LD_LIBRARY_PATH.

    So `weir` gets a RUNPATH, which lets users choose the libraries of connectors. It must itself
    need every bundled library that it loads.
    """
    system = [f"/usr/lib/{machine.triplet}", "/usr/lib64", "/usr/lib"]  # Debian, Red Hat, Arch
    both = [f"$ORIGIN/../{FIRST}", *system, f"$ORIGIN/../{FALLBACK}"]
    run("patchelf", "--set-rpath", ":".join(both), top / "bin/weir")
    server = ":".join([f"$ORIGIN/../{SERVER}", *both])
    run("patchelf", "--force-rpath", "--set-rpath", server, top / "bin/weir-server")
