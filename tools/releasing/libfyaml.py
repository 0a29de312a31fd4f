"""Chooses the libfyaml to bundle. Debian's has a file under the GPL 2."""

import re
from dataclasses import dataclass
from pathlib import Path

from .commands import ROOT, Refusal, run
from .libraries import FYAML, DebianLibraries
from .machines import X86, Machine

VERSION_MIN = (0, 9, 1)
NOT_BUNDLED_NOTE = (
    f"These programs need the system's {FYAML}, which is not bundled for this processor.\n"
    "On Debian and Ubuntu, run `apt install libfyaml0`.\n"
)
# A library without headers, because a cross compiler may have none. It ends any program early.
PRINT_VERSION = """
const char *fy_library_version(void);
int puts(const char *);
void exit(int);
__attribute__((constructor)) static void print(void) { puts(fy_library_version()); exit(0); }
"""


@dataclass(frozen=True)
class Libfyaml:
    library: Path
    licence: Path
    version: str


def ask_version(library: Path, debian: DebianLibraries, work: Path) -> str:
    source, printer = work / "print_version.c", work / "print_version.so"
    source.write_text(PRINT_VERSION, "ascii")
    libc = next(path for folder in debian.folders for path in folder.glob("libc.so.6"))
    run(debian.machine.tool("gcc"), "-shared", "-fPIC", "-nostdlib", "-o", printer, source, libc)
    loader = debian.machine.loader_command(debian.folders)
    # Relative names, because the loader divides this list at spaces.
    (work / FYAML).unlink(missing_ok=True)
    (work / FYAML).symlink_to(library)
    program = libc.with_name("libdl.so.2")  # any will do, as it never starts
    return run(*loader, "--preload", f"./{printer.name} ./{FYAML}", program, cwd=work).strip()


def check(folder: Path, systems: list[DebianLibraries], work: Path) -> tuple[Machine, Libfyaml]:
    library, licence = folder / "lib" / FYAML, folder / "LICENSE"
    for path in (library, licence):
        if not path.is_file():
            raise Refusal(f"{path} is missing: tools/fetch-libfyaml makes such a folder")
    elf_number = int.from_bytes(library.read_bytes()[18:20], "little")
    debian = next((each for each in systems if each.machine.elf_number == elf_number), None)
    if debian is None:
        names = " or ".join(each.machine.name for each in systems)
        raise Refusal(f"{library} is not a library for {names}: leave it out")
    version = ask_version(library, debian, work)
    numbers = re.match(r"\d+(\.\d+)*", version)
    if not numbers or tuple(map(int, numbers[0].split("."))) < VERSION_MIN:
        minimum = ".".join(map(str, VERSION_MIN))
        raise Refusal(
            f"{folder} has libfyaml {version}, and versions before {minimum} have a file under "
            "the GPL 2: get a later one with tools/fetch-libfyaml"
        )
    return debian.machine, Libfyaml(library, licence, version)


def choose_libfyaml(
    folders: list[Path], systems: list[DebianLibraries], work: Path
) -> dict[Machine, Libfyaml]:
    chosen = dict(check(folder, systems, work) for folder in folders)
    if len(chosen) < len(folders):
        raise Refusal("--libfyaml names two libraries for one processor: leave one out")
    if X86 not in chosen:  # conda-forge's is for x86 alone
        run(ROOT / "tools/fetch-libfyaml", work / "libfyaml")
        _, chosen[X86] = check(work / "libfyaml", systems, work)
    return chosen
