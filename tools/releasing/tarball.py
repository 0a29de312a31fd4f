"""Gathers the folder of a tarball. The wheel, the npm package and the image are made of it."""

from pathlib import Path

from . import arm_programs, libraries, old_systems, spdx
from .commands import run
from .libfyaml import NOT_BUNDLED_NOTE, Libfyaml
from .machines import ARM


def unpack_packages(top: Path, files: Path) -> None:
    unpacked = top.with_name("unpacked")
    for name in ("weir", "weir-server"):
        [package] = files.glob(f"{name}_*.deb")
        run("dpkg-deb", "--extract", package, unpacked)
    top.mkdir()
    for folder in ("usr/bin", "usr/share", "etc"):
        (unpacked / folder).rename(top / Path(folder).name)
    # The tarball is installed in /usr/local, because it would overwrite licences in /usr.
    units = top / "lib/systemd/system"
    units.mkdir(parents=True)
    for unit in unpacked.glob("**/lib/systemd/system/*.service"):
        text = unit.read_text("utf-8")
        for path in ("bin/weir", "share/weir"):
            text = text.replace(f"/usr/{path}", f"/usr/local/{path}")
        (units / unit.name).write_text(text, "utf-8")


def gather_tarball(
    top: Path, files: Path, debian: libraries.DebianLibraries, libfyaml: Libfyaml | None
) -> Path:
    """Takes the very programs that are in `files`. Returns the path of the SPDX document."""
    machine = debian.machine
    unpack_packages(top, files)
    [document] = top.glob("share/doc/*/weir.spdx.json*")
    if document.suffix == ".gz":
        run("gunzip", document)
        document = document.with_suffix("")
    if machine == ARM:  # the other files are the same for all processors
        arm_programs.unpack(files, top / "bin", document, top.parent)
    packages = libraries.bundle_debian(top, debian)
    libraries.bundle_libstdcxx(top, machine)
    if libfyaml:  # The programs were linked with Debian's, which has the same binary interface.
        libraries.add_library(top, libraries.FYAML, libfyaml.library)
        libraries.add_notice(top, "libfyaml", libfyaml.licence)
    else:
        (top / "README.md").write_text(NOT_BUNDLED_NOTE, "utf-8")
    libraries.set_search_paths(top, machine)
    old_systems.check_symbol_versions(top)
    old_systems.check_programs_start(top, debian, top.parent)
    spdx.add_libraries(document, machine, packages, libfyaml)
    return document
