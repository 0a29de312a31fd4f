"""Installs programs from conda-forge."""

import shutil
import subprocess

from harness.weir_test import Skip, expect


def conda_install(prefix: str, *packages: str) -> None:
    """Replaces the folder. Raises Skip without micromamba."""
    if not shutil.which("micromamba"):
        raise Skip(f"micromamba is not installed, so there is no {packages[0]}")
    shutil.rmtree(prefix, ignore_errors=True)
    command = ["micromamba", "create", "--yes", "--quiet", "--prefix", prefix]
    command += ["--override-channels", "--channel", "conda-forge", *packages]
    result = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    expect(result.returncode == 0, f"micromamba cannot install {packages}:\n{result.stderr}")
