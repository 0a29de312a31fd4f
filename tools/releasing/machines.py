"""The processors that a release has programs for."""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Machine:
    name: str  # as `uname -m` prints it
    debian: str
    conda: str
    npm: str
    elf_number: int
    loader: str
    emulator: tuple[str, ...]
    spdx_suffix: str

    @property
    def triplet(self) -> str:
        return f"{self.name}-linux-gnu"

    def tool(self, name: str) -> str:
        return f"{self.triplet}-{name}"

    def loader_command(self, folders: Iterable[Path]) -> list[str]:
        """Runs a program with the loader and libraries in `folders`, whatever its RPATH says."""
        folders = list(folders)
        loader = next(path / self.loader for path in folders if (path / self.loader).exists())
        search = ["--inhibit-rpath", "", "--library-path", ":".join(map(str, folders))]
        return [*self.emulator, str(loader), "--inhibit-cache", *search]


X86 = Machine(
    name="x86_64",
    debian="amd64",
    conda="linux-64",
    npm="x64",
    elf_number=62,
    loader="ld-linux-x86-64.so.2",
    emulator=(),
    spdx_suffix="",
)
ARM = Machine(
    name="aarch64",
    debian="arm64",
    conda="linux-aarch64",
    npm="arm64",
    elf_number=183,
    loader="ld-linux-aarch64.so.1",
    emulator=("qemu-aarch64",),
    spdx_suffix="-aarch64",
)
