"""The build for ARM, and how its tests run under qemu."""

from __future__ import annotations

import os
import pathlib
import shlex
import sys

from builds import PLAIN, ROOT, Build
from jobs import Job

sys.path.append(str(ROOT))

from tools import sysroot

LIBRARIES = sysroot.CACHE / "tests"

NO_TCP_STATE = "qemu cuts TCP_INFO short, and lacks SIOCOUTQNSD"
NO_EXEC = "qemu cannot follow a program that executes itself"
# For each unit program, the cases that cannot run, and why.
SKIPS = {
    "client-cli/subscriptions/job": {
        "what_cannot_be_run_says_so": "qemu hides the errors of posix_spawn",
    },
    "server/net/net_end": {
        "the_end_of_an_answer_survives_a_pause_and_a_late_request": NO_TCP_STATE,
    },
    "server/net/vanished": {
        "a_machine_that_is_gone_is_noticed_although_data_is_on_its_way": NO_TCP_STATE,
        "a_program_that_does_not_read_is_there": NO_TCP_STATE,
    },
    "storage/disk/disk_rocksdb": {
        "a_flush_that_fails_ends_writing_and_loses_nothing": NO_EXEC,
        "a_full_disk_ends_writing_and_loses_nothing_synced": NO_EXEC,
        "the_index_goes_back_to_a_prefix_of_its_batches": NO_EXEC,
        "the_index_is_durable_by_flushing": NO_EXEC,
    },
}


class ArmBuild(Build):
    @property
    def stand_ins(self) -> pathlib.Path:
        """A folder that looks like the build, and whose programs run on this machine."""
        return self.directory / "emulated"

    def environment(self) -> dict[str, str]:
        """The cross file names the tools."""
        return {key: value for key, value in os.environ.items() if key not in ("CC", "CC_LD")}

    def prepare_tools(self) -> str:
        print("== prepare Debian's libraries for ARM")
        return sysroot.prepare_cross(LIBRARIES)[0].read_text()

    def configure(self) -> None:
        """Writes a script for each program, so that the kernel need not know qemu."""
        super().configure()
        for target in self.introspect("targets"):
            built = pathlib.Path(target["filename"][0])
            stand_in = self.stand_ins / built.relative_to(self.directory)
            stand_in.parent.mkdir(parents=True, exist_ok=True)
            if target["type"] == "executable":
                command = shlex.join([*sysroot.emulator(LIBRARIES), str(built)])
                stand_in.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
                stand_in.chmod(0o755)
            elif target["type"] == "shared library":
                for name in (built.name, built.name.partition(".so")[0] + ".so"):
                    stand_in.with_name(name).unlink(missing_ok=True)
                    stand_in.with_name(name).symlink_to(built)


ARM = ArmBuild(
    "build-arm", sysroot.TRIPLET, ("-Dwerror=true", f"--cross-file={LIBRARIES}/cross.ini")
)


def emulate(job: Job, page_bytes: int) -> None:
    """Makes a job of the ARM build run on this machine."""
    job.env["QEMU_PAGESIZE"] = str(page_bytes)
    if "WEIR_BUILD" in job.env:  # a script, which may also start this machine's programs
        job.env["WEIR_BUILD"] = str(ARM.stand_ins)
        job.env["WEIR_NATIVE_BUILD"] = str(PLAIN.directory)
        job.env["WEIR_TEST_REDUCED"] = "1"
        job.plain_targets = job.env.pop("WEIR_NATIVE_TARGETS", "").split()
    else:
        job.command = [*sysroot.emulator(LIBRARIES), *job.command]
        job.skips = SKIPS.get(job.test, {})
        job.env["CK_EXCLUDE_TAGS"] = " ".join(job.skips)
