#!/usr/bin/env python3
"""Lettuce and Jedis pass the scenarios of redis_failover.py."""

import functools
import pathlib

from redis_failover import Library, add_tests
from harness.toolchains import cache, lock, require, run
from harness.weir_test import ROOT, main

SOURCE = pathlib.Path(ROOT, "tests/integration/redis/redis_clients/java")
LIST_LIBRARIES = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath"


@functools.cache
def driver() -> list[str]:
    require("java")
    built = cache("java") / "redis_clients"
    listed = built / "classpath"
    if not listed.exists() or listed.stat().st_mtime < (SOURCE / "pom.xml").stat().st_mtime:
        listed.unlink(missing_ok=True)
        with lock("java"):
            run("mvn", "-B", "-q", LIST_LIBRARIES, f"-Dmdep.outputFile={listed}", cwd=SOURCE)
    path = ("-cp", f"{built}:{listed.read_text()}")
    run("javac", "-Xlint:all,-classfile", "-Werror", *path, "-d", built, *SOURCE.glob("*.java"))
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", *path, "Driver"]


if __name__ == "__main__":
    add_tests(Library("lettuce", lambda: [*driver(), "lettuce"], resends_by_default=True))
    add_tests(Library("jedis", lambda: [*driver(), "jedis"], resends_by_default=False))
    main()
