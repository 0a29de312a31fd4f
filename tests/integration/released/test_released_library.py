#!/usr/bin/env python3
"""Programs that were built with the libweir of the last release, and with today's, at both."""

import glob
import os
import re
import subprocess

from harness.released import Programs
from harness.weir_test import BUILD, ENVIRONMENT, ROOT, Process, Server, expect, expect_equal, main
from harness.weir_test import slow_test

COUNT = 500
LIBRARY = os.path.join(BUILD, "client")
NEW_PROGRAM = """
#include <weir.h>
int main(int count, const char **words)
{
    struct weir *weir;
    struct weir_options options = {
        .size = sizeof options, .addresses = words + 1, .addresses_count = count - 1};
    if (FUNCTION(&options, 30000, &weir, NULL) != 0) {
        return 1;
    }
    weir_free(weir);
}
"""


def run(program, *arguments, env, stdin=""):
    """Its output, line by line."""
    process = Process([program, *map(str, arguments)], env=env, stdin=subprocess.PIPE)
    process.popen.stdin.write(stdin.encode())
    process.popen.stdin.close()
    expect_equal(process.wait(30), 0, f"exit of {program}: {process.stderr.text()}")
    return process.stdout.lines()


def check_programs(folder, programs, env):
    server = Server(folder)
    address = f"127.0.0.1:{server.port}"
    lines = [f"line {i}" for i in range(COUNT)]
    text = "".join(line + "\n" for line in lines)
    ids = run(programs.example("produce"), "/questions/a", address, env=env, stdin=text)
    half = COUNT // 2
    consume = programs.example("consume")
    first = run(consume, "/quest*/*", half, "-", address, env=env)
    second = run(consume, "/quest*/*", COUNT - half, first[-1], address, env=env)
    expected = [f"{id} /questions/a {line}" for id, line in zip(ids, lines)]
    expect_equal(first[:-1] + second[:-1], expected, "events")
    run(programs.example("respond"), COUNT, address, env=env)
    answers = server.events("-n", "/answers")
    expect_equal([event["parent"] for event in answers], ids, "parents of answers")
    worker = programs.example("worker")
    done = [
        line.split(" ", 2)[2]
        for _ in range(2)
        for line in run(worker, "work", "/questions/*", half, address, env=env)
    ]
    expect_equal(done, lines, "work done")


@slow_test
def programs_with_their_own_library_work_with_a_new_server(folder):
    check_programs(folder, Programs(), {})


@slow_test
def programs_work_with_the_new_library(folder):
    programs, env = Programs(), {"LD_LIBRARY_PATH": LIBRARY}
    loaded = subprocess.run(
        ["ldd", programs.example("consume")], env={**ENVIRONMENT, **env},
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=10, check=True,
    )  # fmt: skip
    expect(f" {LIBRARY}/libweir.so.0 " in loaded.stdout, "another library", loaded.stdout)
    check_programs(folder, programs, env)


@slow_test
def a_new_program_does_not_run_with_the_old_library(folder):
    """It would read and write beyond that library's structs and buffers."""
    old_library = os.path.join(Programs().build, "client")
    source, program = os.path.join(folder, "new.c"), os.path.join(folder, "new")
    server = Server(folder)
    for function in "weir_new", "weir_open":
        with open(source, "w", encoding="utf-8") as file:
            file.write(NEW_PROGRAM.replace("FUNCTION", function))
        command = ["cc", "-I", os.path.join(ROOT, "client"), source, "-L", LIBRARY, "-lweir"]
        subprocess.run([*command, "-o", program], timeout=60, check=True)
        address = f"127.0.0.1:{server.port}"
        run(program, address, env={"LD_LIBRARY_PATH": LIBRARY})
        process = Process([program, address], env={"LD_LIBRARY_PATH": old_library})
        expect_equal(process.wait(30), 127, f"exit of {function} with the old library")
        process.stderr.wait_line(f"undefined symbol: {function}_v2")


# --- the header ----------------------------------------------------------------------------------


class Header:
    """The public header of a version: its functions, and how its types lie in memory."""

    def __init__(self, root):
        self.folder = os.path.join(root, "client")
        self.text = ""
        for path in sorted(glob.glob(os.path.join(self.folder, "weir", "*.h"))):
            with open(path, encoding="utf-8") as file:
                self.text += re.sub(r"//.*", "", file.read())
        self.structs = dict(re.findall(r"struct (\w+) \{(.*?)\n\}", self.text, re.DOTALL))

    def functions(self):
        """Name: types of its result and its parameters, without their names."""
        found = {}
        for text in re.findall(r"(?<!#define )WEIR_API (.*?);", self.text, re.DOTALL):
            text = re.sub(r"\s+", " ", text.replace("WEIR_MUST_CHECK", "")).strip()
            name = re.search(r"(\w+)\(", text)[1]
            found[name] = re.sub(r"\w+(?=[,)])(?<!void)", "", text)
        return found

    def may_grow(self, name):
        """Programs say how large it is, or get it by a pointer and never have two in a row."""
        says_size = self.structs[name].lstrip().startswith("size_t size;")
        holders = "".join(self.structs[n] for n in ("weir_notice", "weir_result", "weir_mark"))
        is_held = f"const struct {name} *" in holders
        return says_size or is_held or f"const struct {name} **" in self.text

    def layout(self, folder, names):
        """Values of constants, places of members and sizes of structs, as the compiler has them."""
        lines = []
        for name in re.findall(r"^    (WEIR_\w+) =", self.text, re.MULTILINE):
            lines.append(f'printf("{name} = %lld\\n", (long long){name});')
        for name, body in self.structs.items():
            if name not in names:
                continue
            for member in re.findall(r"(\w+)(?:\[\w+\])?;", body):
                place = f"offsetof(struct {name}, {member}), sizeof(((struct {name} *)0)->{member})"
                lines.append(f'printf("{name}.{member}: %zu, %zu\\n", {place});')
            if not self.may_grow(name):
                lines.append(f'printf("size of {name}: %zu\\n", sizeof(struct {name}));')
        source, program = os.path.join(folder, "layout.c"), os.path.join(folder, "layout")
        with open(source, "w", encoding="utf-8") as file:
            file.write("#include <stddef.h>\n#include <stdio.h>\n#include <weir.h>\n")
            file.write("int main(void)\n{\n" + "\n".join(lines) + "\n}\n")
        subprocess.run(["cc", "-I", self.folder, source, "-o", program], timeout=60, check=True)
        return subprocess.check_output([program], text=True, timeout=10).splitlines()


@slow_test
def the_header_has_the_same_functions_and_types(folder):
    old, new = Header(Programs().source), Header(ROOT)
    functions, now = old.functions(), new.functions()
    expect(len(functions) > 50 and len(old.structs) > 20, "the header was not understood")
    for name, text in functions.items():
        expect_equal(now.get(name), text, f"function {name}")
    before = old.layout(folder, old.structs)
    after = set(new.layout(folder, old.structs))
    gone = [line for line in before if line not in after]
    expect(not gone, "constants, members or sizes that are not as they were", *gone)


if __name__ == "__main__":
    main()
