"""Prints the data of each job that it gets. Arguments: a subscription, and the nodes' ports."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[4] / "clients" / "python"))
import weir

with weir.Weir(*[f"http://127.0.0.1:{port}" for port in sys.argv[2:]]) as client:
    for job in client.work(sys.argv[1], batch=3):
        print(job.text, flush=True)
        job.ack()
