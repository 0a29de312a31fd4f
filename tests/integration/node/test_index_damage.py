#!/usr/bin/env python3
"""Whatever happens to the files of the index, answers stay right and the node goes on."""

import os
import shutil

from index_damage import IndexDamage
from harness.released import extract
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

AGAIN = "the index is being rebuilt"


@slow_test
def answers_stay_right_whatever_happens_to_the_index(folder):
    loop = IndexDamage(folder, 7)
    for number in range(10):
        loop.one_round(number)


@test
def an_index_of_another_format_is_built_again_and_said_so_once(folder):
    extract("6bf7308", folder)
    server = Server(folder, start=False)
    os.rename(os.path.join(folder, "clean"), server.data)
    server.start()
    said = server.process.stderr.text()
    expect_equal(said.count(AGAIN), 1, "warnings")
    expect("format" in said, "it does not say why", said)
    server.restart()
    expect(AGAIN not in server.process.stderr.text(), "it was built again for nothing")
    server.stop()


@test
def a_node_goes_on_without_an_index_until_there_can_be_one(folder):
    server = Server(folder)
    ids = server.produce("/a/b", "1", "2") + server.produce("/a/c", "3")
    server.stop()
    index = os.path.join(server.data, "index")
    shutil.rmtree(index)
    os.mkdir(index + ".aside")
    for path in (index, os.path.join(index + ".aside", "kept")):  # neither to be used nor moved
        with open(path, "w", encoding="utf-8") as file:
            file.write("of somebody")
    server.start()
    expect("the index is missing" in server.process.stderr.text(), "no word of it")
    expect_equal([event["id"] for event in server.events("-n", "/a/b")], ids[:2], "ids")
    ids += server.produce("/a/c", "4")
    os.unlink(index)
    wait_until(lambda: AGAIN in server.process.stderr.text(), "an index", 30)
    rows = server.weir("namespaces", "--output", "json").json_lines()
    expect_equal([(row["namespace"], row["events"]) for row in rows], [("/a/b", 2), ("/a/c", 2)],
                 "namespaces")
    server.stop()


if __name__ == "__main__":
    main()
