"""The build directories that tests run in."""

from __future__ import annotations

import dataclasses
import json
import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterable
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
CORES = len(os.sched_getaffinity(0))
# -O2 takes much longer to compile, and -g1 has the names and lines that a stack trace needs.
COMMON_OPTIONS = ("-Doptimization=1", "-Ddebug=false", "-Dc_args=-g1")


@dataclasses.dataclass(frozen=True)
class Build:
    name: str
    compiler: str
    options: tuple[str, ...]

    @property
    def directory(self) -> pathlib.Path:
        return ROOT / self.name

    def environment(self) -> dict[str, str]:
        env = {**os.environ, "CC": self.compiler}
        if shutil.which("ccache"):
            env["CC"] = f"ccache {self.compiler}"
        if shutil.which("ld.lld"):  # hundreds of programs are linked
            env["CC_LD"] = "lld"
        return env

    def prepare_tools(self) -> str:
        """Returns a text that changes when the tools do."""
        env = self.environment()
        return repr([env["CC"], env.get("CC_LD")])

    def configure(self) -> None:
        """Starts anew if the options or tools have changed. Raises CalledProcessError."""
        env = self.environment()
        command = ["meson", "setup", self.name, *COMMON_OPTIONS, *self.options]
        stamp = self.directory / "runner-options"
        wanted = repr([str(ROOT), command, self.prepare_tools()])
        if stamp.exists() and stamp.read_text() == wanted:
            command = ["ninja", "-C", self.name, "build.ninja"]
        else:
            print(f"== configure {self.name}")
            shutil.rmtree(self.directory, ignore_errors=True)
        subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, check=True)
        stamp.write_text(wanted)

    def compile(self, targets: Iterable[str]) -> None:
        """Raises CalledProcessError."""
        print(f"== build {self.name}")
        command = [str(ROOT / "tools/ninja-progress"), "-C", self.name, f"-j{CORES}", "-k0"]
        subprocess.run([*command, *targets], cwd=ROOT, check=True)

    def introspect(self, subject: str) -> Any:
        return json.loads((self.directory / f"meson-info/intro-{subject}.json").read_text())


PLAIN = Build("build-test", "gcc", ("-Dwerror=true",))
ASAN = Build(
    "build-asan", "clang", ("-Db_sanitize=address,undefined", "-Db_lundef=false", "-Dfuzzers=true")
)
TSAN = Build("build-tsan", "clang", ("-Db_sanitize=thread", "-Db_lundef=false"))
