#!/usr/bin/env python3
"""go-redis passes the scenarios of redis_failover.py."""

import functools

from redis_failover import Library, add_tests
from harness.toolchains import cache, require, run
from harness.weir_test import ROOT, expect_equal, main

SOURCE = f"{ROOT}/tests/integration/redis/redis_clients/go"


@functools.cache
def program() -> list[str]:
    require("go")
    expect_equal(run("gofmt", "-d", SOURCE), "", "the changes of gofmt")
    built = cache("go") / "redis_client"
    run("go", "build", "-buildvcs=false", "-o", built, cwd=SOURCE)
    return [str(built)]


if __name__ == "__main__":
    add_tests(Library("go_redis", program, resends_by_default=True))
    main()
