#!/usr/bin/env python3
"""What `meson install` installs is enough for programs against libweir: C, C++, static, JSON."""

import json
import os
import re
import shutil
import subprocess

from harness.weir_test import BUILD, CLI, ENVIRONMENT, ROOT, SERVER, Server, Skip
from harness.weir_test import expect, expect_equal, main, test

CLIENT = os.path.join(ROOT, "client")
PARTS = sorted(os.listdir(os.path.join(CLIENT, "weir")))
HAS_JSON = os.path.exists(os.path.join(BUILD, "client", "libweir-json.so"))
FLAGS = ["-Wall", "-Wextra", "-Wpedantic", "-Werror"]


def call(*arguments, env=None, seconds=120):
    result = subprocess.run(
        arguments, env={**ENVIRONMENT, **(env or {})}, stdin=subprocess.DEVNULL,
        capture_output=True, text=True, timeout=seconds, check=False,
    )  # fmt: skip
    output = result.stdout[-1000:] + result.stderr[-3000:]
    expect_equal(result.returncode, 0, f"exit of {' '.join(arguments)}: {output}")
    return result.stdout


class Installed:
    """The build, installed below a folder; only what is there is used, through pkg-config."""

    def __init__(self, folder):
        self.root = os.path.join(folder, "root")
        command = ("meson", "install", "-C", BUILD, "--no-rebuild", "--quiet")
        call(*command, "--destdir", self.root)
        found = self.find("weir.pc")
        expect_equal(len(found), 1, "weir.pc")
        self.folder = os.path.dirname(found[0])
        self.libraries = os.path.dirname(self.folder)

    def flags(self, *options, package="weir"):
        # Behind what is installed come the packages of the system: weir-json needs jansson.
        others = call("pkg-config", "--variable", "pc_path", "pkg-config").strip()
        path = f"{self.folder}:{others}" if package != "weir" else self.folder
        env = {"PKG_CONFIG_LIBDIR": path, "PKG_CONFIG_SYSROOT_DIR": self.root}
        return call("pkg-config", *options, package, env=env).split()

    def find(self, name):
        places = os.walk(self.root)
        return [os.path.join(place, name) for place, _, names in places if name in names]


def is_sanitized():
    with open(os.path.join(BUILD, "meson-info", "intro-buildoptions.json"), encoding="utf-8") as f:
        return not re.search(r'"name": "b_sanitize", "value": "none"', f.read())


def check_consumer(program, server, env=None):
    arguments = (program, "/a", "1", "-", f"127.0.0.1:{server.port}")
    expect(" /a hello" in call(*arguments, env=env), "the event was not consumed")


def install(folder):
    if is_sanitized():
        raise Skip("the installed library would need the sanitizer's runtime")
    return Installed(folder)


def need_json():
    if not HAS_JSON:
        raise Skip("libweir-json was not built: there is no jansson")


def declared(*path):
    """Names of the public functions of a header, in its order."""
    return re.findall(r"WEIR_API [^;]*?\b(weir_\w+)\(", read(os.path.join(CLIENT, *path)))


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def write(path, text):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    return path


@test
def an_application_with_a_node_is_built_with_what_is_installed(folder):
    installed = install(folder)
    source, program = os.path.join(ROOT, "examples", "embed.c"), os.path.join(folder, "embed")
    flags = installed.flags("--cflags", "--libs", package="weir-server")
    call("cc", "-std=gnu17", *FLAGS, source, "-o", program, *flags)
    env = {"LD_LIBRARY_PATH": installed.libraries}
    expect(call(program, os.path.join(folder, "data"), "x", env=env), "no ID was printed")


@test
def programs_are_built_with_what_is_installed(folder):
    installed = install(folder)
    server = Server(folder)
    server.produce("/a", "hello")
    source = os.path.join(ROOT, "examples", "consume.c")
    program = os.path.join(folder, "consume")
    env = {"LD_LIBRARY_PATH": installed.libraries}
    flags = installed.flags("--cflags", "--libs")
    call("cc", "-std=gnu17", *FLAGS, source, "-o", program, *flags)
    check_consumer(program, server, env)
    needed = call("readelf", "-d", program)
    expect("libweir.so.0]" in needed, "another soname", needed)
    # The static library: no libweir at run time, and no name but the public ones.
    archive = os.path.join(installed.libraries, "libweir.a")
    others = [flag for flag in installed.flags("--static", "--libs") if flag != "-lweir"]
    flags = installed.flags("--cflags")
    call("cc", "-std=gnu17", *FLAGS, source, "-o", program, *flags, archive, *others)
    check_consumer(program, server)
    expect("libweir" not in call("readelf", "-d", program), "the library is shared")


@test
def the_program_of_the_page_is_built_and_run_as_it_says(folder):
    if os.getuid() != 0 or not shutil.which("unshare"):
        raise Skip("needs root and unshare, for a port 3000 of its own")
    installed = install(folder)
    with open(os.path.join(ROOT, "docs", "client.md"), encoding="utf-8") as page:
        program, commands = re.findall(r"^```\w+\n(.*?)^```$", page.read(), re.M | re.S)[:2]
    write(os.path.join(folder, "hello.c"), program)
    env = {
        "PKG_CONFIG_LIBDIR": installed.folder,
        "PKG_CONFIG_SYSROOT_DIR": installed.root,
        "LD_LIBRARY_PATH": installed.libraries,
    }
    alone = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
    server = Server(folder, "--port", "3000", prefix=alone)
    inside = ("nsenter", f"--net=/proc/{server.process.pid}/ns/net")
    call(*inside, "sh", "-ec", f'cd "$0"\n{commands}', folder, env=env)
    output = call(*inside, CLI, "consume", "-n", "/greetings", "--output", "raw")
    expect_equal(output, "hello\n", "the event")


# Names every function, so that each must be found by the name that it has in C, and calls one of
# each library.
CPP = """
#include <cstdio>
#include <cstring>
#include <%(header)s>
typedef void (*any)();
static const any all[] = {%(all)s};
int main()
{
    const char *text = "{\\"a\\":[1]}";
    weir_bytes data = weir_text(text);
    %(call)s
    bool is_whole = data.length == std::strlen(text) && all[0] != nullptr;
    std::printf("%%s %%d\\n", weir_version(), (int)is_whole);
    return 0;
}
"""
CPP_JSON = """
    json_t *value;
    weir_reason reason;
    if (weir_json_read(data, &value, &reason) != 0 || weir_json_write(value, &data) != 0) {
        return 1;
    }
    json_decref(value);
    weir_json_free(data);
"""


def check_cpp(installed, folder, package, names, call_text=""):
    pointers = ", ".join(f"reinterpret_cast<any>({name})" for name in names)
    header = package.replace("-", "_") + ".h"
    text = CPP % {"header": header, "all": pointers, "call": call_text}
    source = write(os.path.join(folder, f"{package}.cpp"), text)
    program = os.path.join(folder, package)
    flags = installed.flags("--cflags", "--libs", package=package)
    call("c++", "-std=c++17", "-Wl,--no-as-needed", *FLAGS, source, "-o", program, *flags)
    version = installed.flags("--modversion", package=package)[0]
    printed = call(program, env={"LD_LIBRARY_PATH": installed.libraries})
    expect_equal(printed, f"{version} 1\n", "what the C++ program prints")
    needed = call("readelf", "-d", program)
    expect(f"lib{package}.so.0]" in needed, "another soname", needed)


@test
def cpp_programs_find_every_function(folder):
    names = [name for part in PARTS for name in declared("weir", part)]
    check_cpp(install(folder), folder, "weir", names)


@test
def json_programs_are_built_with_what_is_installed(folder):
    need_json()
    installed = install(folder)
    names = declared("weir_json.h")
    check_cpp(installed, folder, "weir-json", names, CPP_JSON)
    text = """
#include <stdio.h>
#include <weir_json.h>
int main(void)
{
    struct weir_reason reason = {{0}};
    json_t *value;
    int err = weir_json_read(weir_text("[1"), &value, &reason);
    printf("%s: %s\\n", weir_err_name(err), reason.text);
    return 0;
}
"""
    source = write(os.path.join(folder, "json.c"), text)
    program = os.path.join(folder, "json")
    flags = installed.flags("--cflags", "--libs", package="weir-json")
    call("cc", "-std=c17", *FLAGS, source, "-o", program, *flags)
    printed = call(program, env={"LD_LIBRARY_PATH": installed.libraries})
    expect(printed.startswith("invalid: not JSON, line 1"), "another reason", printed)


@test
def only_public_names_of_json_are_visible(_):
    need_json()
    library = os.path.join(BUILD, "client", "libweir-json.so.0")
    shared = symbols("nm", "-D", "--defined-only", "--format=posix", library)
    expect_equal(sorted(shared), sorted(declared("weir_json.h")), "names that it exports")


@test
def man_pages_are_installed(folder):
    installed = install(folder)
    json_pages = ["libweir-json.3"] if HAS_JSON else []
    for page in ["libweir.3", "weir.1", "weir-server.8", "weir.yaml.5", *json_pages]:
        (path,) = installed.find(page)
        expect_equal(os.path.basename(os.path.dirname(path)), f"man{page[-1]}", f"place of {page}")
        check_page(path)


def check_page(path):
    """It has its sections, also when it is formatted, without warnings."""
    sections = re.findall(r"^\.S[hH] (.*)$", read(path), re.MULTILINE)
    of_libraries = ("SYNOPSIS", "RETURN VALUES") if path.endswith(".3") else ()
    for section in ("NAME", "DESCRIPTION", *of_libraries):
        expect(section in sections, f"{path}: no section {section}")
    if not shutil.which("groff"):
        raise Skip("groff is missing: run deploy/install-deps --tests")
    result = subprocess.run(
        ["groff", "-ww", "-mandoc", "-Tutf8", "-P-cbou", path], env=ENVIRONMENT,
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip
    expect_equal((result.returncode, result.stderr), (0, ""), f"groff {path}")
    expect_equal(re.findall(r"^[A-Z][A-Z ]+$", result.stdout, re.MULTILINE), sections, "sections")


@test
def man_pages_name_every_option_and_setting(folder):
    installed = install(folder)
    pages = {"weir.1": call(CLI, "--usage"), "weir-server.8": call(SERVER, "--usage")}
    for command in re.findall(r"^  weir (\w+) ", call(CLI, "--help"), re.MULTILINE):
        pages["weir.1"] += call(CLI, command, "--usage")
    for page, usage in pages.items():
        text = read(installed.find(page)[0]).replace("\\-", "-")
        options = set(re.findall(r"--[a-z-]+", usage))
        shown = set(re.findall(r"^\.B (?:-., )?(--[a-z-]+)", text, re.MULTILINE))
        expect_equal(shown, options, f"options in {page}")
    keys = re.findall(r"^ *(\w+): ?.* # default$", call(SERVER, "--check-config"), re.MULTILINE)
    text = read(installed.find("weir.yaml.5")[0]).replace("\\&", "")
    shown = re.findall(r"^\.B (?:log\.)?(\w+): ", text, re.MULTILINE)
    expect_equal(shown, keys, "settings in weir.yaml.5")


@test
def what_a_machine_needs_is_in_its_place(folder):
    installed = install(folder)
    with open(os.path.join(BUILD, "meson-info", "intro-buildoptions.json"), encoding="utf-8") as f:
        options = {option["name"]: option["value"] for option in json.load(f)}
    prefix = installed.root + options["prefix"]
    etc = os.path.join(options["prefix"], options["sysconfdir"], "weir")
    for path, line in {
        "lib/systemd/system/weir-server.service":
            f"ExecStart={options['prefix']}/bin/weir-server --config {etc}/weir.yaml",
        "lib/systemd/system/weir-server@.service":
            f"ExecStart={options['prefix']}/bin/weir-server --config {etc}/%i.yaml",
        "lib/systemd/system/weir-link@.service":
            f"ExecStart={options['prefix']}/share/weir/run-link {options['prefix']}/bin/weir %i"
            " $OPTIONS",
        "lib/systemd/system/weir-backup@.service": f"EnvironmentFile={etc}/backup/%i.env",
        "lib/systemd/system/weir-export@.service": f"EnvironmentFile={etc}/export/%i.env",
        "lib/systemd/system/weir-project@.service": f"EnvironmentFile={etc}/project/%i.env",
        "lib/systemd/system/weir-connect@.service": f"EnvironmentFile={etc}/connect/%i.env",
        "share/weir/run-connector": "set -eu",
        "share/weir/run-link": "set -eu",
        "share/bash-completion/completions/weir": "complete -F _weir weir",
        "share/zsh/site-functions/_weir": "#compdef weir",
        "share/fish/vendor_completions.d/weir.fish": "complete -c weir -f",
        "share/doc/weir/LICENSE": "                                 Apache License",
        "share/weir/monitoring/alerts.yml": "      - alert: WeirNodeDown",
        "share/weir/monitoring/dashboard.json": '  "uid": "weir",',
        "share/doc/weir/examples/consume.c": "#include <weir.h>",
    }.items():  # fmt: skip
        expect(line in read(os.path.join(prefix, path)).splitlines(), f"{path}: no {line}")
    # The list of what a build contains has every library that the server links.
    document = json.loads(read(os.path.join(prefix, "share/doc/weir/weir.spdx.json")))
    listed = {package["name"].removeprefix("lib") for package in document["packages"]}
    names = {"crypto": "openssl", "http_parser": "http-parser", "ssl": "openssl", "z": "zlib"}
    for library in re.findall(r"NEEDED.*\[lib(\w+)", call("readelf", "-d", SERVER)):
        expect(names.get(library, library) in listed | {"c"}, f"{library} is not listed")
    for package in document["packages"]:
        expect(package.get("versionInfo"), f"{package['name']} has no version")
    # A second installation keeps the configuration.
    path = installed.root + etc + "/weir.yaml"
    expect_equal(read(path), read(os.path.join(ROOT, "deploy", "weir.yaml")), "weir.yaml")
    write(path, "port: 3001\n")
    install(folder)
    expect_equal(read(path), "port: 3001\n", "weir.yaml after another installation")


PROJECT = """
project('shop', 'c')
weir = dependency('weir', fallback: 'weir', default_options: ['client_only=true'])
executable('shop', 'shop.c', dependencies: [weir])
"""
WRAP = """
[wrap-git]
url = file://%s
revision = HEAD
depth = 1
"""


@test
def other_projects_build_the_library_as_a_subproject(folder):
    """From a repository, where there are only the packages that libweir needs."""
    if not os.path.exists(os.path.join(ROOT, ".git")):
        raise Skip("there is no repository to clone")
    copy, shop, packages = (os.path.join(folder, name) for name in ("copy", "shop", "packages"))
    parts = ("meson*", "proto", "client", "docs/man")
    paths = call("git", "-C", ROOT, "ls-files", "-co", "--exclude-standard", *parts)
    for path in paths.splitlines():
        os.makedirs(os.path.dirname(os.path.join(copy, path)), exist_ok=True)
        shutil.copy(os.path.join(ROOT, path), os.path.join(copy, path))
    identity = ("-c", "user.name=weir", "-c", "user.email=weir@localhost")
    call("git", "init", "--quiet", copy)
    call("git", "-C", copy, "add", ".")
    call("git", "-C", copy, *identity, "commit", "--quiet", "--message", "weir")
    os.makedirs(packages)
    for package in ("libxxhash", "liblz4", "msgpack", "msgpack-c", "libcrypto", "libssl"):
        found = subprocess.run(
            ["pkg-config", "--variable=pcfiledir", package],
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, check=False,
        )  # fmt: skip
        if found.returncode == 0:
            name = f"{package}.pc"
            os.symlink(os.path.join(found.stdout.strip(), name), os.path.join(packages, name))
    os.makedirs(os.path.join(shop, "subprojects"))
    write(os.path.join(shop, "subprojects", "weir.wrap"), WRAP % copy)
    write(os.path.join(shop, "meson.build"), PROJECT)
    headers = "#include <stdio.h>\n#include <weir.h>\n"
    program = headers + "int main(void) { return puts(weir_version()) < 0; }\n"
    write(os.path.join(shop, "shop.c"), program)
    build = os.path.join(shop, "build")
    env = {"PKG_CONFIG_LIBDIR": packages}
    # Without CC, meson uses ccache.
    call("env", "-u", "CC", "meson", "setup", "-Dbuildtype=plain", build, shop, env=env)
    call("ninja", "-C", build, "shop", env=env)
    version = call(CLI, "--version").split()[-1]
    expect_equal(call(os.path.join(build, "shop")), f"{version}\n", "what the program prints")


@test
def the_header_is_clean_c_and_cpp(folder):
    text = '#include "weir.h"\nint main() { weir_options o; o.size = sizeof o; return !o.size; }\n'
    source = os.path.join(folder, "header.cpp")
    with open(source, "w", encoding="utf-8") as file:
        file.write(text)
    include = "-I" + CLIENT
    call("c++", "-std=c++17", *FLAGS, include, source, "-o", os.path.join(folder, "cpp"))
    source = os.path.join(folder, "header.c")
    with open(source, "w", encoding="utf-8") as file:
        file.write('#include "weir.h"\nint main(void) { return 0; }\n')
    call("cc", "-std=c17", *FLAGS, include, source, "-o", os.path.join(folder, "c"))


@test
def the_header_of_json_is_clean_c_and_cpp(folder):
    need_json()
    source = write(os.path.join(folder, "json.c"), '#include "weir_json.h"\n')
    flags = call("pkg-config", "--cflags", "jansson").split()
    for command in (["cc", "-std=c17"], ["c++", "-std=c++17", "-x", "c++"]):
        call(*command, *FLAGS, *flags, "-I" + CLIENT, "-fsyntax-only", source)


@test
def each_part_of_the_header_is_whole(folder):
    with open(os.path.join(CLIENT, "weir.h"), encoding="utf-8") as file:
        included = re.findall(r'#include "weir/(.*)"', file.read())
    expect_equal(included, PARTS, "parts that weir.h includes")
    source = os.path.join(folder, "part.c")
    for part in PARTS:
        with open(source, "w", encoding="utf-8") as file:
            file.write(f'#include "weir/{part}"\n')
        for command in (["cc", "-std=c17"], ["c++", "-std=c++17", "-x", "c++"]):
            call(*command, *FLAGS, "-I" + CLIENT, "-fsyntax-only", source)


@test
def only_public_names_are_visible(_):
    library = os.path.join(BUILD, "client", "libweir.so.0")
    shared = symbols("nm", "-D", "--defined-only", "--format=posix", library)
    archive = os.path.join(BUILD, "client", "libweir.a")
    static = symbols("nm", "-g", "--defined-only", "--format=posix", archive)
    public = sorted(name for part in PARTS for name in declared("weir", part))
    expect_equal(sorted(shared), public, "names that the shared library exports")
    if not is_sanitized():
        expect_equal(sorted(static), public, "global names of the static library")


def symbols(*command):
    rows = (line.split() for line in call(*command).splitlines())
    return {row[0] for row in rows if len(row) > 1}


if __name__ == "__main__":
    main()
