#!/usr/bin/env python3
"""A sick leader harms no other node. See sickness.py."""

from sickness import add_tests
from harness.weir_test import main

if __name__ == "__main__":
    add_tests("leader")
    main()
