"""Runs commands in an unpacked image, with chroot instead of an engine."""

import json
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from debian_packages import call
from harness.weir_test import BUILD, ENVIRONMENT, expect_all_passed

# An address of the test's own network. To the node, its clients are outside the container.
OUTSIDE = "192.0.2.1"
# The root, pairs of a source and its place in the root, "--", and the command.
MOUNT = """
root=$1
shift
mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
mount -t tmpfs tmpfs "$root/dev/shm"
while [ "$1" != -- ]; do
    mount --bind "$1" "$root$2"
    shift 2
done
shift
mount -o remount,bind,ro "$root"
exec "$@"
"""


def unpack(archive: str, bundle: Path) -> None:
    """podman loads the file, and umoci unpacks the image that Compose would find."""
    with tempfile.TemporaryDirectory() as folder:  # podman refuses a long path
        podman = ["podman", "--storage-driver=vfs", "--events-backend=none", "--log-level=error"]
        podman += [f"--{name}={folder}/{name}" for name in ("root", "runroot", "tmpdir")]
        # Debian 12's podman cannot load a compressed file.
        call("bash", "-o", "pipefail", "-c", 'zcat "$0" | "$@" load', archive, *podman)
        inspected = call(*podman, "image", "inspect", "weir")
        call(*podman, "push", "--quiet", "weir", f"oci:{folder}/oci:weir")
        call("umoci", "unpack", "--image", f"{folder}/oci:weir", bundle)
    (bundle / "inspected.json").write_text(inspected, "utf-8")


def check_image(archive: str, bundle: Path) -> None:
    """Runs the tests of the image, and the clusters of Compose and Kubernetes in it."""
    unpack(archive, bundle)
    alone = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    alone += ["sh", "-c", f'ip link set lo up && ip address add {OUTSIDE}/32 dev lo && "$@"', "sh"]
    for prefix, name, speed in (
        (alone, "image_checks.py", "quick"),
        ([], "test_manifests.py", "slow"),
    ):
        env = {**ENVIRONMENT, "WEIR_BUILD": BUILD, "WEIR_IMAGE": str(bundle), "WEIR_TESTS": speed}
        output = call(*prefix, sys.executable, Path(__file__).with_name(name), env=env)
        expect_all_passed(output, name)


class Image:
    def __init__(self, bundle: Path) -> None:
        self.root = bundle / "rootfs"
        [self.inspected] = json.loads((bundle / "inspected.json").read_bytes())
        self.process: dict[str, Any] = json.loads((bundle / "config.json").read_bytes())["process"]
        self.entry_point: list[str] = self.process["args"]
        kind, *self.health_check = self.inspected["Healthcheck"]["Test"]
        assert kind == "CMD"

    def arguments(
        self,
        command: Sequence[str],
        env: Mapping[str, str],
        mounts: Mapping[str, str],
        user: tuple[int, int] | None = None,
    ) -> list[str]:
        """The root is read-only. `mounts` has the source of each place."""
        for place, source in mounts.items():
            if Path(source).is_dir():
                (self.root / place.lstrip("/")).mkdir(parents=True, exist_ok=True)
        uid, gid = user or (self.process["user"]["uid"], self.process["user"]["gid"])
        pairs = [word for place, source in mounts.items() for word in (source, place)]
        return [
            "unshare", "--mount", "sh", "-euc", MOUNT, "sh", str(self.root), *pairs, "--",
            "env", "--ignore-environment", *self.process["env"], *map("=".join, env.items()),
            "unshare", f"--root={self.root}", f"--wd={self.process['cwd']}",
            f"--setuid={uid}", f"--setgid={gid}", *command,
        ]  # fmt: skip
