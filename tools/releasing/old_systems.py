"""Checks that the programs of a tarball run on RHEL 9 and Ubuntu 22.04."""

import re
from pathlib import Path

from . import conda
from .commands import Refusal, run
from .libraries import FALLBACK, FIRST, FYAML, SERVER, DebianLibraries
from .machines import Machine

GLIBC = (2, 34)
# The newest symbol versions that those systems have, in libraries that are taken from them.
NEWEST = {"GLIBC": GLIBC, "GCC": (7, 0, 0), "OPENSSL": (3, 0, 0), "ZLIB": (1, 2, 9)}


def check_symbol_versions(top: Path) -> None:
    for path in sorted([*top.glob("bin/*"), *top.glob("lib/weir/**/*.so*")]):
        needs = run("readelf", "--wide", "--version-info", path).partition("Version needs")[2]
        for family, version in re.findall(r"Name: ([A-Z]+)_(\S+)", needs):
            # libssl and libcrypto come as a pair.
            if family not in NEWEST or (family == "OPENSSL" and path.name.startswith("libssl.")):
                continue
            is_number = re.fullmatch(r"[\d.]+", version)  # unlike GLIBC_ABI_DT_RELR
            if not is_number or tuple(map(int, version.split("."))) > NEWEST[family]:
                symbols = run("readelf", "--wide", "--dyn-syms", path)
                names = re.findall(rf"(\w+)@{family}_{re.escape(version)} ", symbols)
                newest = ".".join(map(str, NEWEST[family]))
                raise Refusal(
                    f"{path.name} needs {family}_{version}, and old systems have only {newest}: "
                    f"build it without {', '.join(names) or 'that version'}"
                )


def glibc_folder(machine: Machine) -> Path:
    [folder] = conda.fetch(machine, f"sysroot_{machine.conda}").glob("*/sysroot/lib64")
    return folder


def check_programs_start(top: Path, debian: DebianLibraries, work: Path) -> None:
    """The old glibc's loader must find every symbol, without any library of this system."""
    machine = debian.machine
    others = work / "system"
    others.mkdir()
    # Debian's libgcc needs a newer glibc.
    (others / "libgcc_s.so.1").symlink_to(conda.fetch(machine, "libgcc") / "lib/libgcc_s.so.1")
    (others / FYAML).symlink_to(debian.root / "usr/lib" / machine.triplet / FYAML)
    both = [top / FIRST, top / FALLBACK, others, glibc_folder(machine)]
    for name, folders in (("weir", both), ("weir-server", [top / SERVER, *both])):
        loader = ["env", "LD_BIND_NOW=1", *machine.loader_command(folders)]
        for library in re.findall(r"=> (/.*) \(", run(*loader, "--list", top / "bin" / name)):
            if Path(library).parent not in folders:
                raise Refusal(f"{name} takes {library} from this system: bundle it")
        run(*loader, top / "bin" / name, "--version")
