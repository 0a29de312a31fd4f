#!/usr/bin/env python3
"""deploy/release: the same bytes twice, and programs that need only the C and C++ runtimes.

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

from debian_packages import call, make_packages
from harness.weir_test import BUILD, ENVIRONMENT, ROOT, Skip
from harness.weir_test import expect, expect_equal, main, slow_test

RELEASE = os.path.join(ROOT, "deploy", "release")
LIST_CONTENTS = os.path.join(ROOT, "deploy", "list-contents")
RUNTIMES = re.compile(r"/(ld-linux[^/]*|lib(c|m|pthread|dl|rt|gcc_s|stdc\+\+))\.so\.\d+$")
NOT_BUNDLED = re.compile(r"lib(systemd|gcrypt|gpg-error|stdc\+\+|gcc_s)\.")

# In namespaces of its own: a root that has only those runtimes and the unpacked tarball.
USE = """
root=$1 bin=$2
ip link set lo up
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
echo "max_memory_mb: 64" > "$root/weir.yaml"
chroot "$root" "$bin/weir-server" --data-dir /data --config /weir.yaml &
chroot "$root" "$bin/weir" produce --connect-timeout 60s --quiet -n /a -d apple
chroot "$root" "$bin/weir" consume -n /a --output raw
kill $!
wait $!
"""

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


def make_bare_root(root):
    listed = call("dpkg-query", "--listfiles", "libc6", "libgcc-s1", "libstdc++6")
    for path in filter(RUNTIMES.search, listed.splitlines()):
        os.makedirs(root + os.path.dirname(path), exist_ok=True)
        shutil.copy(path, root + path)
    for name in ("proc", "dev", "etc"):
        os.mkdir(os.path.join(root, name))
    with open(os.path.join(root, "etc", "hosts"), "w", encoding="utf-8") as file:
        file.write("127.0.0.1 localhost\n")


def only_file(folder, pattern):
    [path] = glob.glob(os.path.join(folder, pattern))
    return path


def check_spdx(path, top):
    """Each part has a licence and a package URL, and each bundled library belongs to a part."""
    with open(path, encoding="utf-8") as file:
        parts = json.load(file)["packages"]
    unlisted = set(os.listdir(os.path.join(top, "lib", "weir")))
    for part in parts:
        name, [reference] = part["name"], part["externalRefs"]
        kind = "deb/debian" if "supplier" in part else "generic"
        url = re.fullmatch(rf"pkg:{kind}/([^+]+)@([^+?]+)(\?.+)?", reference["referenceLocator"])
        expect(url and reference["referenceType"] == "purl", "no package URL", part)
        expect_equal((unquote(url[1]), unquote(url[2])), (name, part["versionInfo"]), "package URL")
        expect(part["licenseDeclared"] not in ("", "NOASSERTION"), "no licence", part)
        if "supplier" in part:
            only_file(top, f"share/doc/{name}/copyright")
            unlisted -= set(map(os.path.basename, call("dpkg-query", "--listfiles", name).split()))
    expect_equal(unlisted, {"libfyaml.so.0"}, "libraries that are not Debian's")
    [fyaml] = (part for part in parts if part["name"] == "libfyaml")
    version = tuple(map(int, fyaml["versionInfo"].split(".")))
    expect(version >= (0, 9, 1) and "GPL" not in fyaml["licenseDeclared"], "libfyaml", fyaml)
    only_file(top, "share/doc/libfyaml/copyright")


def check_libraries(top, wheel):
    files = glob.glob(top + "/bin/*") + glob.glob(top + "/lib/weir/*")
    expect_equal(list(filter(NOT_BUNDLED.search, files)), [], "libraries that the system has")
    needed = max(map(int, re.findall(r"GLIBC_2\.(\d+)", call("objdump", "-p", *files))))
    promised = int(re.search(r"-py3-none-manylinux_2_(\d+)_", wheel)[1])
    expect(needed <= promised, f"the programs need glibc 2.{needed}", wheel)
    # The programs are compiled and otherwise tested with Debian's libfyaml.
    os.mkdir(top + "/fyaml")
    shutil.copy(top + "/lib/weir/libfyaml.so.0", top + "/fyaml")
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
    for notice in ("weir", "libfyaml", "libssl3"):
        only_file(top, f"share/doc/{notice}/copyright")
    for name in ("weir", "weir-server"):
        said = call(os.path.join(commands, name), "--version")
        expect(said.startswith(name + " "), "the command", said)
    return top


def check_wheel(release, place, tarball):
    call("/usr/bin/python3", "-m", "venv", "--without-pip", place)
    python = os.path.join(place, "bin", "python")
    pip = ("/usr/bin/python3", "-m", "pip", "--python", python)
    call(*pip, "install", "--no-index", "--no-compile", *glob.glob(release + "/*.whl"))
    top = check_installed(place, place + "/bin", python, "-c", PYTHON_SCRIPT)
    for name in ("bin", "lib"):
        call("diff", "--recursive", f"{tarball}/{name}", f"{top}/{name}")
    # The entry point passes on its arguments, and leaves no signal ignored.
    shutil.copy("/bin/grep", top + "/bin/weir")
    ignored = ("SigIgn", "/proc/self/status")
    expect_equal(call(place + "/bin/weir", *ignored), call("grep", *ignored), "ignored signals")


def check_npm_package(release, place, tarball):
    os.mkdir(place)
    options = ("--offline", "--no-audit", "--ignore-scripts", "--cache", place + "/cache")
    call("npm", "install", *options, "--prefix", place, *glob.glob(release + "/*.tgz"))
    script = ("node", "--input-type=module", "-e", JAVASCRIPT_SCRIPT)
    top = check_installed(place, place + "/node_modules/.bin", *script)
    for name in ("bin", "lib"):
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


def check_program_readmes(release: str) -> None:
    """Both packages of weir-bin name the manual, and have the text of the licence."""
    manual = os.path.basename(only_file(release, "weir-manual-*.tar.gz"))
    licence = Path(ROOT, "LICENSE").read_text("utf-8")
    with zipfile.ZipFile(only_file(release, "weir_bin-*.whl")) as wheel:
        info = {Path(name).name: name for name in wheel.namelist() if ".dist-info/" in name}
        pip = [wheel.read(info[name]).decode() for name in ("METADATA", "LICENSE")]
    package = only_file(release, "weir-bin-*.tgz")
    npm = [call("tar", "-xOf", package, f"package/{name}") for name in ("README.md", "LICENSE")]
    for readme, text in (pip, npm):
        expect(manual in readme, "the manual is not named", readme)
        expect(licence in text, "the licence is missing", text)


def make_libfyaml(folder, version):
    """A library that only reports its version."""
    prefix = os.path.join(folder, "libfyaml-" + version)
    os.makedirs(prefix + "/lib")
    with open(prefix + "/version.c", "w", encoding="ascii") as file:
        file.write(f'const char *fy_library_version(void) {{ return "{version}"; }}')
    call("cc", "-shared", "-fPIC", "-o", "lib/libfyaml.so.0", "version.c", cwd=prefix)
    call("touch", "LICENSE", cwd=prefix)
    return prefix


@slow_test
def a_release_is_reproducible_and_its_programs_run_once_installed(folder):
    if os.getuid() != 0 or not all(map(shutil.which, ("dh", "ip", "npm", "patchelf", "unshare"))):
        raise Skip("needs root, debhelper, ip, npm, patchelf and unshare")
    if not os.path.exists(os.path.join(ROOT, ".git")):
        raise Skip("needs a clone of the repository")
    if not shutil.which("micromamba"):
        raise Skip("micromamba is not installed, so there is no libfyaml")
    packages = make_packages(folder)
    first, second = os.path.join(folder, "first"), os.path.join(folder, "deeper", "second")
    call(RELEASE, "--packages", packages, first)
    call("env", "TZ=Asia/Tokyo", RELEASE, "--packages", packages, second, umask=0o077)
    checked = call("sha256sum", "--check", os.path.join(first, "SHA256SUMS"), cwd=second)
    expect_equal(checked.count(": OK\n"), len(os.listdir(second)) - 1, "files with a checksum")

    again = subprocess.run([RELEASE, first], capture_output=True, text=True, check=False)
    expect(again.returncode == 1 and "not an empty" in again.stderr, "files are replaced", again)

    with zipfile.ZipFile(only_file(first, "weir_client-*.whl")) as wheel:
        expect("weir/py.typed" in wheel.namelist(), "the wheel", wheel.namelist())
    with tarfile.open(only_file(first, "weir-client-*.tgz")) as package:
        expect("package/src/index.js" in package.getnames(), "npm's package", package.getnames())
    check_client_readmes(first)
    check_program_readmes(first)
    check_manual(first, folder)

    root = os.path.join(folder, "root")
    make_bare_root(root)
    call("tar", "-xf", only_file(first, "weir-*-linux-*.tar.gz"), "-C", root)
    top = only_file(root, "weir-*")
    alone = ("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child")
    output = call(*alone, "sh", "-euc", USE, "sh", root, top.removeprefix(root) + "/bin")
    expect("apple" in output.splitlines(), "the event was not read", output)

    check_spdx(only_file(first, "*.spdx.json"), top)
    check_libraries(top, only_file(first, "weir_bin-*.whl"))
    check_wheel(first, os.path.join(folder, "with pip"), top)
    check_npm_package(first, os.path.join(folder, "with npm"), top)


@slow_test
def an_old_libfyaml_and_a_library_without_a_known_licence_are_refused(folder):
    if not all(map(shutil.which, ("dh", "npm", "patchelf"))):
        raise Skip("needs debhelper, npm and patchelf")
    if not os.path.exists(os.path.join(ROOT, ".git")):
        raise Skip("needs a clone of the repository")
    for name in ("weir", "weir-server"):
        call("sh", "-euc", PACKAGE_OF_BASH, "sh", name, LIST_CONTENTS, cwd=folder)
    output = os.path.join(folder, "release")
    release = [RELEASE, "--packages", folder, output, "--libfyaml"]
    unknown = "libtinfo6/copyright, and add the licence"
    for command, remedy in (
        ([*release, make_libfyaml(folder, "0.9.1")], unknown),
        ([*release, make_libfyaml(folder, "0.10.0-rc1")], unknown),
        ([*release, make_libfyaml(folder, "0.9")], "has libfyaml 0.9, and versions before 0.9.1"),
        ([*release, make_libfyaml(folder, "0.7.12")], "get a later one"),
        ([*release, make_libfyaml(folder, "UNKNOWN")], "get a later one"),
        ([*release, folder], "libfyaml.so.0 is missing"),
        ([LIST_CONTENTS, "1.0", "new", "", "2.0"], "new has no licence: add"),
    ):
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
        expect(ended.returncode == 1 and remedy in ended.stderr, "no refusal", ended)
    expect(not os.path.exists(output), "the refused release has left files")


if __name__ == "__main__":
    main()
