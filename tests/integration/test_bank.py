#!/usr/bin/env python3
"""examples/bank: its transfers, its audit, and a short run under faults (see also bank_loop)."""

import os

from bank_faults import Bank, run_bank, succeed
from weir_test import Server, expect, expect_equal, main, slow_test, test, test_seed

SEED = test_seed(3)  # its first faults include kills, a pause and an isolation
SECONDS = 15  # of faults


def open_bank(folder):
    os.makedirs(folder, exist_ok=True)
    server = Server(folder)
    bank = Bank(folder, [server.port])
    succeed(bank.run(0))
    return server, bank


def append(server, account, text):
    server.weir("produce", "-n", f"/bank/{account}", "-d", text, "--expect", "any")


def expect_finding(audit, words):
    expect_equal(audit.wait(), 1, f"exit of the audit that should say {words!r}")
    expect(words in audit.stderr.text(), f"the audit does not say {words!r}", audit.stderr.text())


@test
def ten_clients_move_money_and_the_sum_stays(folder):
    _, bank = open_bank(folder)
    succeed(bank.run(20))
    count = bank.receipts_count()
    expect(count > 50, f"only {count} receipts")
    expect_equal(succeed(bank.audit()), f"{count} events, 800 in accounts, 0 in transit\n")


@test
def an_unfinished_transfer_is_credited_once(folder):
    server, bank = open_bank(folder)
    append(server, 0, "debit 30 to 1")
    expect_equal(succeed(bank.audit()), "9 events, 770 in accounts, 30 in transit\n")
    for run in [bank.run(0) for _ in range(4)]:
        succeed(run)
    expect_equal(succeed(bank.audit()), "10 events, 800 in accounts, 0 in transit\n")


@test
def the_audit_finds_wrong_events(folder):
    credit = (1, "credit 30 from 0 number 2")
    cases = [
        ("the sum is 805, not 800", [(0, "open 5")]),
        ("/bank/0 is overdrawn at number 2", [(0, "debit 101 to 1")]),
        ("without a debit of its own at number 2", [credit]),
        ("without a debit of its own at number 3", [(0, "debit 30 to 1"), credit, credit]),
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
    for receipt in (f"0 2 {other_id} debit 30 to 1\n", f"0 1 {other_id} open 100\n"):
        expect_finding(bank.audit(more_receipts=receipt), f"event is lost: {receipt}")
    server.produce("/bank/0", "debit 30 to 1")
    expect_finding(bank.audit(), "/bank/0 has number 0 after 1")


@slow_test
def no_money_is_lost_while_nodes_are_killed_paused_and_partitioned(folder):
    print(f"# seed {SEED}", flush=True)
    run_bank(folder, SEED, SECONDS, lambda text: print(f"# {text}", flush=True))


if __name__ == "__main__":
    main()
