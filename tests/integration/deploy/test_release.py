#!/usr/bin/env python3
"""tools/release: the same bytes twice, and programs that need only glibc 2.34 and libgcc.

The Debian packages are made of this build, without compiling it again.
"""

import glob
import json
import os
import re
import shutil
import subprocess
import tarfile
import zipfile
from pathlib import Path
from urllib.parse import unquote

import release_systems
from container import check_image
from debian_packages import call, make_packages
from harness.weir_test import BUILD, ENVIRONMENT, ROOT, Skip
from harness.weir_test import expect, expect_equal, main, slow_test
from release_systems import ARM, X86

RELEASE = os.path.join(ROOT, "tools", "release")
LIST_CONTENTS = os.path.join(ROOT, "tools", "list-contents")
TOOLS = ("dh", "npm", "patchelf", ARM.tool("g++"), *ARM.emulator)
NOT_BUNDLED = re.compile(r"lib(systemd|gcrypt|gpg-error|gcc_s)\.")

PYTHON_SCRIPT = """
import os, weir
with weir.local_node(settings={"max_memory_mb": 64}) as node:
    node.produce("/a", "apple")
    print(*(event.text for event in node.consume("/a")), os.readlink(f"/proc/{node.pid}/exe"))
"""
JAVASCRIPT_SCRIPT = """
import { readlinkSync } from "node:fs";
import { startNode } from "weir-client";
const node = await startNode({ settings: { max_memory_mb: 64 } });
await node.produce("/a", "apple");
for await (const event of node.consume("/a")) {
  console.log(event.text, readlinkSync(`/proc/${node.pid}/exe`));
}
"""

# A package whose program needs libtinfo, which weir does not use.
PACKAGE_OF_BASH = r"""
umask 022
mkdir -p $1/DEBIAN $1/etc $1/usr/bin $1/usr/share/doc/weir
cp /bin/bash $1/usr/bin/$1
"$2" 1.0 > $1/usr/share/doc/weir/weir.spdx.json
printf 'Package: %s\nVersion: 1.0\nArchitecture: all\n' $1 > $1/DEBIAN/control
dpkg-deb -Znone --build $1 .
"""


def only_file(folder, pattern):
    [path] = glob.glob(os.path.join(folder, pattern))
    return path


def libraries_of(top):
    return glob.glob(f"{top}/lib/weir/**/*.so*", recursive=True)


def check_spdx(path, top, machine, has_libfyaml=True):
    """Each part has a licence and a package URL, and each bundled library belongs to a part."""
    with open(path, encoding="utf-8") as file:
        document = json.load(file)
    parts = document["packages"]
    kinds = {None: "generic", "Organization: Debian": "deb/debian"}
    unlisted = set(map(os.path.basename, libraries_of(top)))
    for part in parts:
        name, [reference] = part["name"], part["externalRefs"]
        kind = kinds.get(part.get("supplier"), "conda")
        url = re.fullmatch(rf"pkg:{kind}/([^+]+)@([^+?]+)(\?.+)?", reference["referenceLocator"])
        expect(url and reference["referenceType"] == "purl", "no package URL", part)
        expect_equal((unquote(url[1]), unquote(url[2])), (name, part["versionInfo"]), "package URL")
        expect(part["licenseDeclared"] not in ("", "NOASSERTION"), "no licence", part)
        if kind == "deb/debian":
            expect(f"arch={machine.debian}&" in url[3], "the processor", part)
            only_file(top, f"share/doc/{name}/copyright")
            unlisted -= set(map(os.path.basename, call("dpkg-query", "--listfiles", name).split()))
    [libstdcxx] = (part for part in parts if part["name"] == "libstdcxx")
    expect("WITH GCC-exception" in libstdcxx["licenseDeclared"], "libstdc++", libstdcxx)
    unlisted.remove("libstdc++.so.6")
    relations = {row["relatedSpdxElement"]: row for row in document["relationships"]}
    relation = relations["SPDXRef-libfyaml"]["relationshipType"]
    if not has_libfyaml:
        expect_equal((unlisted, relation), (set(), "DEPENDS_ON"), "libfyaml for ARM")
        return
    expect_equal((unlisted, relation), ({"libfyaml.so.0"}, "CONTAINS"), "other libraries")
    [fyaml] = (part for part in parts if part["name"] == "libfyaml")
    version = tuple(map(int, fyaml["versionInfo"].split(".")))
    expect(version >= (0, 9, 1) and "GPL" not in fyaml["licenseDeclared"], "libfyaml", fyaml)
    only_file(top, "share/doc/libfyaml/copyright")


def check_libraries(top):
    files = libraries_of(top)
    expect_equal(list(filter(NOT_BUNDLED.search, files)), [], "libraries that the system has")
    expect("/server" not in call("patchelf", "--print-rpath", top + "/bin/weir"), "weir's RPATH")
    # The programs are compiled and otherwise tested with Debian's libfyaml.
    os.mkdir(top + "/fyaml")
    shutil.copy(top + "/lib/weir/first/libfyaml.so.0", top + "/fyaml")
    for name in ("config", "config_errors", "config_example"):
        program = os.path.join(BUILD, "tests/unit/test_server_config_" + name)
        call("env", f"LD_LIBRARY_PATH={top}/fyaml", program)


def check_installed(place, commands, *script):
    """The client runs the server of weir-bin, although PATH has another."""
    decoy = os.path.join(place, "decoy")
    os.mkdir(decoy)
    os.symlink("/bin/false", os.path.join(decoy, "weir-server"))
    env = {**ENVIRONMENT, "PATH": f"{decoy}:{os.environ['PATH']}"}
    event, server = call(*script, env=env, cwd=place).strip().split(" ", 1)
    expect(event == "apple" and server.startswith(os.path.realpath(place)), "the node", server)
    top = os.path.dirname(os.path.dirname(server))
    for notice in ("weir", "libfyaml", "libssl3", "libstdc++"):
        only_file(top, f"share/doc/{notice}/copyright")
    only_file(top, "share/doc/common-licenses/GPL-3")
    for name in ("weir", "weir-server"):
        said = call(os.path.join(commands, name), "--version")
        expect(said.startswith(name + " "), "the command", said)
    return top


def check_wheel(release, place, tarball):
    call("/usr/bin/python3", "-m", "venv", "--without-pip", place)
    python = os.path.join(place, "bin", "python")
    pip = ("/usr/bin/python3", "-m", "pip", "--python", python)
    wheels = [only_file(release, name) for name in ("*-manylinux_2_34_x86_64.whl", "*-any.whl")]
    call(*pip, "install", "--no-index", "--no-compile", *wheels)
    top = check_installed(place, place + "/bin", python, "-c", PYTHON_SCRIPT)
    for name in ("bin", "lib/weir"):
        call("diff", "--recursive", f"{tarball}/{name}", f"{top}/{name}")
    # The entry point passes on its arguments, and leaves no signal ignored.
    shutil.copy("/bin/grep", top + "/bin/weir")
    ignored = ("SigIgn", "/proc/self/status")
    expect_equal(call(place + "/bin/weir", *ignored), call("grep", *ignored), "ignored signals")


def check_npm_package(release, place, tarball):
    os.mkdir(place)
    options = ("--offline", "--no-audit", "--ignore-scripts", "--cache", place + "/cache")
    packages = [only_file(release, name) for name in ("*-linux-x64.tgz", "weir-client-*.tgz")]
    call("npm", "install", *options, "--prefix", place, *packages)
    script = ("node", "--input-type=module", "-e", JAVASCRIPT_SCRIPT)
    top = check_installed(place, place + "/node_modules/.bin", *script)
    for name in ("bin", "lib/weir"):
        call("diff", "--recursive", f"{tarball}/{name}", f"{top}/{name}")


def check_client_readmes(release: str) -> None:
    """They name pages that the release has, and have no link that leaves the package."""
    with tarfile.open(only_file(release, "weir-manual-*.tar.gz")) as manual:
        pages = {name.partition("/")[2] for name in manual.getnames()}
    with zipfile.ZipFile(only_file(release, "weir_client-*.whl")) as wheel:
        [metadata] = (wheel.read(name) for name in wheel.namelist() if name.endswith("/METADATA"))
    npm_readme = call("tar", "-xOf", only_file(release, "weir-client-*.tgz"), "package/README.md")
    for text in (metadata.decode(), npm_readme):
        named = set(re.findall(r"`(docs/[\w-]+\.md)", text))
        expect(named and named <= pages, "the pages that a README names", named - pages)
        expect("](../" not in text, "a link leaves the package")


def check_manual(release: str, folder: str) -> None:
    call("tar", "-xf", only_file(release, "weir-manual-*.tar.gz"), "-C", folder)
    top = Path(only_file(folder, "weir-manual-*"))
    pages = ("README.md", "CHANGELOG.md", "docs/**/*.md", "examples/**/*.md", "clients/*/README.md")
    dead = [
        (page, target)
        for pattern in pages
        for page in top.glob(pattern)
        for target in re.findall(r"\]\(([^):#\s]+)[)#]", page.read_text("utf-8"))
        if not (page.parent / target).exists()
    ]
    expect_equal(dead, [], "dead links")


def check_program_readmes(release: str, machine) -> None:
    """Both packages of weir-bin name the manual, and have the text of the licence."""
    manual = os.path.basename(only_file(release, "weir-manual-*.tar.gz"))
    licence = Path(ROOT, "LICENSE").read_text("utf-8")
    with zipfile.ZipFile(only_file(release, f"weir_bin-*_2_34_{machine.name}.whl")) as wheel:
        info = {Path(name).name: name for name in wheel.namelist() if ".dist-info/" in name}
        pip = [wheel.read(info[name]).decode() for name in ("METADATA", "LICENSE")]
    package = only_file(release, f"weir-bin-*-{machine.npm}.tgz")
    npm = [call("tar", "-xOf", package, f"package/{name}") for name in ("README.md", "LICENSE")]
    for readme, text in (pip, npm):
        expect(manual in readme, "the manual is not named", readme)
        expect(licence in text, "the licence is missing", text)
        expect_equal("libfyaml0" in readme, machine == ARM, "the README asks for libfyaml")
    description = json.loads(call("tar", "-xOf", package, "package/package.json"))
    expect_equal(description["cpu"], [machine.npm], "npm's processor")


def make_libfyaml(folder, version, machine=X86):
    """A library that only reports its version."""
    prefix = Path(folder, f"libfyaml-{version}-{machine.name}")
    source = f'const char *fy_library_version(void) {{ return "{version}"; }}'
    release_systems.make_library(prefix / "lib/libfyaml.so.0", source, compiler=machine.tool("gcc"))
    (prefix / "LICENSE").touch()
    return prefix


@slow_test
def a_release_is_reproducible_and_its_programs_run_once_installed(folder):
    if os.getuid() != 0 or not all(map(shutil.which, (*TOOLS, "ip", "podman", "umoci"))):
        raise Skip("needs root, and the packages of deploy/install-deps --tests")
    if not os.path.exists(os.path.join(ROOT, ".git")):
        raise Skip("needs a clone of the repository")
    if not shutil.which("micromamba"):
        raise Skip("micromamba is not installed, so there is no libfyaml")
    packages = make_packages(folder)
    release_systems.build_for_arm(packages)
    first, second = os.path.join(folder, "first"), os.path.join(folder, "deeper", "second")
    call(RELEASE, "--packages", packages, first)
    call("env", "TZ=Asia/Tokyo", RELEASE, "--packages", packages, second, umask=0o077)
    checked = call("sha256sum", "--check", os.path.join(first, "SHA256SUMS"), cwd=second)
    files = [path for path in Path(second).rglob("*") if path.is_file()]
    expect_equal(checked.count(": OK\n"), len(files) - 1, "files with a checksum")

    again = subprocess.run([RELEASE, first], capture_output=True, text=True, check=False)
    expect(again.returncode == 1 and "not an empty" in again.stderr, "files are replaced", again)

    with zipfile.ZipFile(only_file(first, "weir_client-*.whl")) as wheel:
        expect("weir/py.typed" in wheel.namelist(), "the wheel", wheel.namelist())
    with tarfile.open(only_file(first, "weir-client-*.tgz")) as package:
        expect("package/src/index.js" in package.getnames(), "npm's package", package.getnames())
    check_client_readmes(first)
    check_program_readmes(first, X86)
    check_program_readmes(first, ARM)
    check_manual(first, folder)

    arm_top = release_systems.check_arm(first, Path(folder, "arm"))
    check_spdx(only_file(first, "*-aarch64.spdx.json"), arm_top, ARM, has_libfyaml=False)
    top = str(release_systems.check_old_system(first, Path(folder, "x86")))
    check_spdx(only_file(first, f"{os.path.basename(top)}.spdx.json"), top, X86)
    release_systems.check_logins(Path(top), Path(folder, "logins"))
    release_systems.check_newer_libcurl(Path(top), Path(folder))
    release_systems.check_library_path(Path(top), Path(folder, "own library"))
    release_systems.check_units(first, Path(folder, "view"))
    check_libraries(top)
    check_wheel(first, os.path.join(folder, "with pip"), top)
    check_npm_package(first, os.path.join(folder, "with npm"), top)
    check_image(only_file(first, "weir-image-*-amd64.tar.gz"), Path(folder, "image"))

    third = os.path.join(folder, "third")
    libfyaml = release_systems.make_arm_libfyaml(Path(folder, "libfyaml for ARM"))
    call(RELEASE, "--packages", packages, "--libfyaml", libfyaml, third)
    arm_top = release_systems.check_arm_with_libfyaml(third, Path(folder, "whole-arm"))
    check_spdx(only_file(third, "*-aarch64.spdx.json"), arm_top, ARM)


@slow_test
def an_old_libfyaml_and_a_library_without_a_known_licence_are_refused(folder):
    if not all(map(shutil.which, TOOLS)):
        raise Skip("needs debhelper, npm, patchelf, and gcc and qemu for ARM")
    if not os.path.exists(os.path.join(ROOT, ".git")):
        raise Skip("needs a clone of the repository")
    for name in ("weir", "weir-server"):
        call("sh", "-euc", PACKAGE_OF_BASH, "sh", name, LIST_CONTENTS, cwd=folder)
    output = os.path.join(folder, "release")
    release = [RELEASE, "--packages", folder, output, "--libfyaml"]
    unknown = "the licence of libtinfo.so.6 is unknown"
    good = make_libfyaml(folder, "0.9.2")
    # This one is refused before the programs for ARM are read.
    with_arm = Path(folder, "with ARM")
    (with_arm / "debug").mkdir(parents=True)
    (with_arm / release_systems.arm_programs.ARCHIVE).touch()
    shutil.copy(only_file(folder, "weir-server_*.deb"), with_arm)
    release_arm = [RELEASE, "--packages", with_arm, output, "--libfyaml"]
    for command, remedy in (
        ([*release, make_libfyaml(folder, "0.9.1")], unknown),
        ([*release, make_libfyaml(folder, "0.10.0-rc1")], unknown),
        ([*release, make_libfyaml(folder, "0.9")], "has libfyaml 0.9, and versions before 0.9.1"),
        ([*release, make_libfyaml(folder, "0.7.12")], "get a later one"),
        ([*release, make_libfyaml(folder, "UNKNOWN")], "get a later one"),
        ([*release, good, "--libfyaml", good], "two libraries for one processor"),
        ([*release, make_libfyaml(folder, "0.9.1", ARM)], "is not a library for x86_64"),
        ([*release_arm, make_libfyaml(folder, "0.8", ARM)], "has libfyaml 0.8, and"),
        ([*release, folder], "libfyaml.so.0 is missing"),
        ([LIST_CONTENTS, "1.0", "new", "", "2.0"], "new has no licence: add"),
    ):
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
        expect(ended.returncode == 1 and remedy in ended.stderr, "no refusal", ended)
    expect(not os.path.exists(output), "the refused release has left files")


@slow_test
def symbol_versions_that_old_systems_lack_are_refused(folder):
    for version in ("GLIBC_2.35", "GLIBC_ABI_DT_RELR", "OPENSSL_3.2.0", "GCC_12.0.0"):
        said = release_systems.refusal_of_version(Path(folder), version)
        expect(f"needs {version}" in said and "without novelty" in said, "no refusal", said)
    for version in ("GLIBC_2.34", "GLIBC_2.4", "OPENSSL_3.0.0"):
        expect_equal(release_systems.refusal_of_version(Path(folder), version), "", version)


if __name__ == "__main__":
    main()
