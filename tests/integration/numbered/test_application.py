#!/usr/bin/env python3
"""A short run of the application that uses versions and retention (see also application_loop)."""

from application import run_application
from harness.weir_test import main, slow_test, test_seed

SEED = test_seed(1)
SECONDS = 15  # of restarts


@slow_test
def an_application_sees_no_error_while_events_expire_and_nodes_restart(folder):
    print(f"# seed {SEED}", flush=True)
    run_application(folder, SEED, SECONDS, lambda text: print(f"# {text}", flush=True))


if __name__ == "__main__":
    main()
