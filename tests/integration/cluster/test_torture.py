#!/usr/bin/env python3
"""The cluster's torture for half a minute; tests/integration/cluster/torture goes on for longer."""

from torturer import Torturer
from harness.weir_test import REDUCED, main, slow_test, test_seed

SEED = test_seed(1)
SECONDS = 12 if REDUCED else 20


def say(text):
    print(f"# {text}", flush=True)


@slow_test
def cluster_under_load_and_faults_loses_and_repeats_nothing(folder):
    say(f"seed {SEED}")
    torturer = Torturer(folder, SEED, 3, say, freeze_seconds_max=4)
    try:
        for name, value in torturer.run(SECONDS).items():
            say(f"{name}: {value}")
    finally:
        torturer.close()


if __name__ == "__main__":
    main()
