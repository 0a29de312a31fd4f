#!/usr/bin/env python3
"""examples/bank: its transfers, its audit, and a short run under faults (see also bank_loop)."""

import os

from bank_faults import SUM, Bank, read_sum, run_bank, succeed
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, test_seed

SEED = test_seed(3)  # its first faults include kills, a pause and an isolation
SECONDS = 15  # of faults


def open_bank(folder):
    os.makedirs(folder, exist_ok=True)
    server = Server(folder)
    bank = Bank(folder, [server.port])
    succeed(bank.run(0))
    return server, bank


def append(server, account, text):
    server.weir("produce", "-n", f"/accounts/{account}", "-d", text, "--expect", "any")


def expect_finding(audit, words):
    expect_equal(audit.wait(), 1, f"exit of the audit that should say {words!r}")
    expect(words in audit.stderr.text(), f"the audit does not say {words!r}", audit.stderr.text())


@test
def ten_clients_move_money_and_the_sum_stays(folder):
    _, bank = open_bank(folder)
    succeed(bank.run(20))
    count = bank.receipts_count()
    expect(count > 25, f"only {count} receipts")
    expect_equal(succeed(bank.audit()), f"{count - 1} transfers, and the sum is 800\n")


@test
def half_a_transfer_is_noticed_by_every_reader(folder):
    server, bank = open_bank(folder)
    expect_equal(read_sum(server.port), SUM)
    append(server, 0, "-30")
    expect_equal(read_sum(server.port), SUM - 30)
    expect_finding(bank.run(1), "the sum is 770, not 800")


@test
def the_audit_finds_wrong_events(folder):
    cases = [
        ("the sum is 805, not 800", [(0, "+5")]),
        ("/accounts/0 is overdrawn at number 2", [(0, "-101"), (1, "+101")]),
    ]
    for index, (words, events) in enumerate(cases):
        server, bank = open_bank(os.path.join(folder, str(index)))
        for account, text in events:
            append(server, account, text)
        expect_finding(bank.audit(), words)
        server.kill()


@test
def the_audit_finds_lost_events_and_wrong_numbers(folder):
    server, bank = open_bank(folder)
    other_id = "0" * 19 + "160002"
    for receipt in (f"0 2 {other_id} -30\n", f"0 1 {other_id} +100\n"):
        expect_finding(bank.audit(more_receipts=receipt), f"event is lost: {receipt}")
    server.produce("/accounts/0", "-30")
    expect_finding(bank.audit(), "/accounts/0 has number 0 after 1")


@slow_test
def every_read_has_the_exact_sum_while_nodes_are_killed_paused_and_partitioned(folder):
    print(f"# seed {SEED}", flush=True)
    run_bank(folder, SEED, SECONDS, lambda text: print(f"# {text}", flush=True))


if __name__ == "__main__":
    main()
