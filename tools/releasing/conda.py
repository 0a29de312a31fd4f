"""Gets single packages from conda-forge."""

import json
import shutil
import tempfile
from pathlib import Path

from .commands import Refusal, run
from .machines import ARM, X86, Machine

GCC_VERSION = "15.2.0"
GCC_SOURCE = f"https://ftp.gnu.org/gnu/gcc/gcc-{GCC_VERSION}/gcc-{GCC_VERSION}.tar.xz"
# Versions and builds, so that each release gets the same bytes. Only libstdcxx is bundled.
PINS = {
    X86: {
        "libstdcxx": (GCC_VERSION, "h934c35e_20"),
        "libgcc": (GCC_VERSION, "he0feb66_20"),
        "sysroot_linux-64": ("2.34", "h087de78_3"),
    },
    ARM: {
        "libstdcxx": (GCC_VERSION, "hef695bb_18"),
        "libgcc": (GCC_VERSION, "h8acb6b2_18"),
        "sysroot_linux-aarch64": ("2.34", "h96c1060_3"),
    },
}


def fetch(machine: Machine, name: str) -> Path:
    """Returns the package's folder in micromamba's cache, which must not be changed."""
    if not shutil.which("micromamba"):
        raise Refusal(f"micromamba is missing: install it, to get {name} from conda-forge")
    with tempfile.TemporaryDirectory() as folder:
        prefix = Path(folder, "prefix")
        options = ("--yes", "--quiet", "--no-deps", "--prefix", prefix, "--platform", machine.conda)
        channel = ("--override-channels", "--channel", "conda-forge")
        run("micromamba", "create", *options, *channel, "=".join((name, *PINS[machine][name])))
        [record] = prefix.glob("conda-meta/*.json")
        return Path(json.loads(record.read_text("utf-8"))["extracted_package_dir"])
