#!/usr/bin/env python3
"""A sick member without a role harms no other node. See sickness.py."""

from sickness import add_tests
from harness.weir_test import main

if __name__ == "__main__":
    add_tests("member")
    main()
