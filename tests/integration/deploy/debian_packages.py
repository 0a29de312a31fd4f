"""Makes the Debian packages of this build, without compiling it again."""

import json
import os
import pathlib
import shutil
import subprocess

from harness.weir_test import BUILD, ENVIRONMENT, ROOT, Skip, expect_equal


def call(*arguments, **options):
    result = subprocess.run(
        arguments, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        text=True, timeout=300, check=False, **{"env": ENVIRONMENT, **options},
    )  # fmt: skip
    expect_equal(result.returncode, 0, f"exit of {arguments[0]}: {result.stdout[-3000:]}")
    return result.stdout


def install_build(target):
    """Into a folder, below /usr, wherever this build would be installed."""
    with open(os.path.join(BUILD, "meson-info", "intro-buildoptions.json"), encoding="utf-8") as f:
        options = {option["name"]: option["value"] for option in json.load(f)}
    if options["b_sanitize"] != "none":
        raise Skip("packages have no sanitizers")
    call("meson", "install", "-C", BUILD, "--no-rebuild", "--quiet", "--destdir", target)
    prefix = target + options["prefix"]
    if os.path.isdir(os.path.join(prefix, "etc")):
        os.rename(os.path.join(prefix, "etc"), os.path.join(target, "etc"))
    if options["prefix"] != "/usr":
        os.rename(prefix, os.path.join(target, "new"))
        shutil.rmtree(os.path.join(target, "usr"), ignore_errors=True)
        os.rename(os.path.join(target, "new"), os.path.join(target, "usr"))
        for unit in pathlib.Path(target, "usr/lib/systemd/system").iterdir():
            text = unit.read_text("utf-8").replace(options["prefix"] + "/etc/", "/etc/")
            unit.write_text(text.replace(options["prefix"] + "/", "/usr/"), "utf-8")


def make_packages(folder):
    """What debian/rules does, but for compiling."""
    source = os.path.join(folder, "source")
    shutil.copytree(os.path.join(ROOT, "debian"), os.path.join(source, "debian"))
    env = {**ENVIRONMENT, "DEB_BUILD_OPTIONS": "noautodbgsym"}
    steps = call("dh", "binary", "--no-act", cwd=source).splitlines()
    for step in steps[steps.index("   dh_prep") :]:
        if "dh_auto_install" in step:
            install_build(os.path.join(source, "debian", "tmp"))
        elif "dh_dwz" not in step:
            call(*step.split(), cwd=source, env=env)
    return folder
