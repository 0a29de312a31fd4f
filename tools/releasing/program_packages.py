"""Lays out weir-bin for pip and npm: the programs and libraries of a release's tarball.

Neither format can hold symbolic links, so every file is a copy.
"""

import json
import shutil
from pathlib import Path

from .commands import ROOT
from .libfyaml import NOT_BUNDLED_NOTE
from .machines import Machine
from .old_systems import GLIBC

SOURCES = ROOT / "tools/weir_bin"
LICENSE_FILE = ROOT / "LICENSE"
SUMMARY = "The programs of the weir event stream server: weir-server and weir"
LICENSE = "Apache-2.0 for weir; share/doc has the licences of the bundled libraries"
NOTICES = ("*/copyright", "*/LICENSE", "*/weir.spdx.json", "common-licenses/*")


def copy_programs(top: Path, target: Path) -> None:
    """Keeps the tarball's layout, because the programs find their libraries by a relative path."""
    patterns = ("bin/*", "lib/weir/**/*.so*", *(f"share/doc/{pattern}" for pattern in NOTICES))
    for path in (path for pattern in patterns for path in top.glob(pattern)):
        copy = target / path.relative_to(top)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, copy)
        copy.chmod(0o755 if path.parent.name == "bin" else 0o644)


def readme(version: str, has_libfyaml: bool) -> str:
    text = (SOURCES / "README.md").read_text(encoding="utf-8").replace("VERSION", version)
    return text if has_libfyaml else text.replace("```sh", f"{NOT_BUNDLED_NOTE}\n```sh", 1)


def lay_out_wheel(top: Path, target: Path, version: str, machine: Machine, readme: str) -> None:
    """For `wheel pack`.

    The programs lie inside the module, and the commands are entry points. The path from an
    installer's directory of commands to the libraries differs among installers and their options.
    """
    copy_programs(top, target / "weir_bin")
    shutil.copyfile(SOURCES / "__init__.py", target / "weir_bin/__init__.py")
    files = {
        "METADATA": [
            "Metadata-Version: 2.1",
            "Name: weir-bin",
            f"Version: {version}",
            f"Summary: {SUMMARY}",
            f"License: {LICENSE}",
            "Description-Content-Type: text/markdown",
            "",
            *readme.splitlines(),
        ],
        "WHEEL": [
            "Wheel-Version: 1.0",
            "Generator: tools/release",
            "Root-Is-Purelib: false",
            f"Tag: py3-none-manylinux_{GLIBC[0]}_{GLIBC[1]}_{machine.name}",
        ],
        "entry_points.txt": [
            "[console_scripts]",
            "weir = weir_bin:weir",
            "weir-server = weir_bin:weir_server",
        ],
    }
    info = target / f"weir_bin-{version}.dist-info"
    info.mkdir()
    shutil.copyfile(LICENSE_FILE, info / "LICENSE")
    for name, lines in files.items():
        (info / name).write_text("\n".join(lines) + "\n", encoding="utf-8")


def lay_out_npm_package(
    top: Path, target: Path, version: str, machine: Machine, readme: str
) -> None:
    """npm links the commands to the programs themselves, so no script runs at installation."""
    copy_programs(top, target)
    shutil.copyfile(SOURCES / "index.js", target / "index.js")
    (target / "README.md").write_text(readme, encoding="utf-8")
    text = LICENSE_FILE.read_text(encoding="utf-8")
    (target / "LICENSE").write_text(f"{LICENSE}.\n{text}", encoding="utf-8")
    description = {
        "name": "weir-bin",
        "version": version,
        "description": SUMMARY,
        "license": "SEE LICENSE IN LICENSE",
        "type": "module",
        "exports": "./index.js",
        "bin": {"weir": "bin/weir", "weir-server": "bin/weir-server"},
        "os": ["linux"],
        "cpu": [machine.npm],
        "libc": ["glibc"],
        "preferUnplugged": True,  # Yarn would keep the programs in a zip file
    }
    (target / "package.json").write_text(json.dumps(description, indent=2) + "\n", encoding="utf-8")
