"""The parts of the test suite: which of meson's tests each runs, in which build, and how."""

from __future__ import annotations

import dataclasses
import os
import random
import shutil
import subprocess
from collections.abc import Iterator

from arm import ARM, emulate
from builds import ASAN, PLAIN, ROOT, TSAN, Build
from jobs import Job

BACKGROUND_SUITES = {"simulation", "planted", "background"}
BACKGROUND_TIMEOUT_SECONDS = 1800  # for all background jobs together, after the last other job
MEMORY_DISK_BYTES_MIN = 6 << 30
ARM_SUITES = "unit fuzz arm -faults"


@dataclasses.dataclass(frozen=True)
class Part:
    summary: str
    build: Build
    suites: str  # it has the tests of these suites, except the tests of a -suite
    patience: int = 2  # multiplies the timeouts
    speed: str = ""  # chooses the quick or the slow tests of an integration file
    page_bytes: int = 0  # of the emulated processor

    def includes(self, suites: set[str]) -> bool:
        words = self.suites.split()
        return not suites.isdisjoint(words) and all(f"-{suite}" not in words for suite in suites)


QUICK = {
    "tidy": Part("static checks", PLAIN, "tidy"),
    "unit": Part("unit tests", PLAIN, "unit purity fuzz -faults"),
    "smoke": Part("the main features, with real processes", PLAIN, "smoke", speed="quick"),
}
REGULAR = {
    "simulation": Part("the simulator, and failing calls", PLAIN, "simulation faults"),
    "integration": Part(
        "all other features, and released data", PLAIN, "integration -smoke", 3, speed="quick"
    ),
    "lint": Part("the linters and type checkers", PLAIN, "lint"),
}
ROTATING = {
    "slow": Part(
        "browsers, kill loops and the last release", PLAIN, "integration slow", 4, speed="slow"
    ),
    "asan": Part(
        "tests again, with the address and undefined behaviour sanitizers",
        ASAN,
        "unit simulation sanitize -faults -planted",
        patience=6,
    ),
    "tsan": Part("tests again, with the thread sanitizer", TSAN, "threads", patience=10),
    "fuzz": Part("a short run of each fuzzer", ASAN, "fuzz", patience=3),
    "languages": Part("clients in Go, Java, Rust, Elixir, C# and Ruby", PLAIN, "languages", 3),
    "arm": Part("tests on an emulated ARM processor", ARM, ARM_SUITES, 10, page_bytes=4 << 10),
    "arm-16k": Part("the same, with pages of 16 KiB", ARM, ARM_SUITES, 10, page_bytes=16 << 10),
}
PARTS = {**QUICK, **REGULAR, **ROTATING}


def sanitizer_environment() -> dict[str, str]:
    """Each finding ends the process, with a stack trace."""
    symbolizer = shutil.which("llvm-symbolizer")
    common = "halt_on_error=1" + (f":external_symbolizer_path={symbolizer}" if symbolizer else "")
    return {
        "ASAN_OPTIONS": f"{common}:abort_on_error=1:detect_stack_use_after_return=1",
        "UBSAN_OPTIONS": f"{common}:abort_on_error=1:print_stacktrace=1",
        "TSAN_OPTIONS": f"{common}:exitcode=66:second_deadlock_stack=1"
        f":suppressions='{ROOT}/tests/tsan.suppressions'",
        "WEIR_TEST_REDUCED": "1",
    }


def memory_disk_environment() -> dict[str, str]:
    """Keeps the data of heavy tests off the disk, where it would stall the other tests' syncs."""
    if "TMPDIR" in os.environ or not os.access("/dev/shm", os.W_OK):
        return {}
    disk = os.statvfs("/dev/shm")
    has_room = disk.f_bavail * disk.f_frsize >= MEMORY_DISK_BYTES_MIN
    return {"TMPDIR": "/dev/shm"} if has_room and not disk.f_flag & os.ST_NOEXEC else {}


def command_prefix(build: Build) -> list[str]:
    """The thread sanitizer cannot cope with a fully randomised address space."""
    prefix = ["setarch", "-R"]
    if build == TSAN and subprocess.run([*prefix, "true"], capture_output=True).returncode == 0:
        return prefix
    return []


def jobs_of(name: str) -> Iterator[Job]:
    """The part's build must be configured."""
    part = PARTS[name]
    build = part.build
    env = {"LC_ALL": "C.UTF-8", "CK_TIMEOUT_MULTIPLIER": str(part.patience)}
    env.update({"WEIR_TESTS": part.speed} if part.speed else {})
    env.update(sanitizer_environment() if build in (ASAN, TSAN) else {})
    memory_disk = memory_disk_environment() if name in ROTATING else {}
    prefix = command_prefix(build)
    paths = {
        target["id"]: os.path.relpath(target["filename"][0], build.directory)
        for target in build.introspect("targets")
    }
    installed = [paths[t["id"]] for t in build.introspect("targets") if t["installed"]]
    for test in build.introspect("tests"):
        suites = {suite.partition(":")[2] for suite in test["suite"]}
        assert any(p.includes(suites) for p in PARTS.values()), f"no part runs {test['name']}"
        if not part.includes(suites):
            continue
        job = Job(
            name,
            test["name"],
            prefix + test["cmd"],
            timeout_seconds=test["timeout"] * part.patience,
            # glibc fills new and freed memory with this byte.
            env={"MALLOC_PERTURB_": str(random.randint(1, 255)), **env, **test["env"]},
            directory=test["workdir"] or str(build.directory),
            targets=[paths[target] for target in test["depends"]],
            prints_tap=test["protocol"] == "tap",
        )
        if "integration" in suites:
            job.env.update(memory_disk)
            job.targets += installed
            job.cores = 1 / 2 if name in ROTATING else 1 / 3  # it often waits
        elif suites & BACKGROUND_SUITES:
            job.is_background = True
            job.timeout_seconds = BACKGROUND_TIMEOUT_SECONDS
        if build == ARM:
            job.env.update(memory_disk)
            emulate(job, part.page_bytes)
        yield job
