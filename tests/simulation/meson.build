# No fuzzer runs the simulator, and their instrumentation slows its build and its seeds.
simulated_args = ['-DWEIR_PLANTED'] + (get_option('fuzzers') ? ['-fno-sanitize=fuzzer-no-link'] : [])
simulated_args += ['-DFILTER_CACHE_SLOTS=16', '-DSERIES_ACTOR_MIN=25']

# Production code once more, with the planted bugs of proto/base/planted.h, which a run can switch
# on; they are in no other build.
simulated_library = static_library(
  'weir-simulated',
  base_sources,
  model_sources,
  wire_sources,
  files('../../proto/text/event_text.c'), # it depends on SERIES_ACTOR_MIN
  storage_sources,
  memory_disk_sources,
  replication_sources,
  group_sources,
  node_sources,
  frontend_sources,
  console_table,
  intake_sources,
  client_core_sources,
  c_args: simulated_args,
  include_directories: root_include,
  dependencies: [text, http_parser, zlib, xxhash, lz4, libcrypto, msgpack, rocksdb, threads],
  build_by_default: false,
)

simulation = executable(
  'simulation',
  files(
    'access_book.c',
    'admin.c',
    'ambush.c',
    'ambush_plots.c',
    'backup.c',
    'branch.c',
    'check_availability.c',
    'check_convergence.c',
    'check_disks.c',
    'check_durability.c',
    'check_groups.c',
    'check_notices.c',
    'check_numbered.c',
    'check_reading.c',
    'check_redundancy.c',
    'check_removals.c',
    'check_rescue.c',
    'check_rest.c',
    'check_subscription.c',
    'clean_stop.c',
    'consumer.c',
    'dial.c',
    'dialogue.c',
    'dialogue_groups.c',
    'dialogue_log.c',
    'dialogue_queue.c',
    'dialogue_retry.c',
    'dialogue_streams.c',
    'dialogue_transactions.c',
    'disk_copy.c',
    'exceptions.c',
    'faults.c',
    'group_consumer.c',
    'group_operator.c',
    'group_words.c',
    'history.c',
    'hostile.c',
    'http_calls.c',
    'http_gateway.c',
    'http_reads.c',
    'http_text.c',
    'http_transactions.c',
    'large.c',
    'latest_reader.c',
    'lease_worker.c',
    'ledger.c',
    'ledger_attempts.c',
    'ledger_judge.c',
    'ledger_written.c',
    'linearizable.c',
    'long_faults.c',
    'lost_range.c',
    'machine.c',
    'main.c',
    'memory.c',
    'narration.c',
    'narration_peers.c',
    'network.c',
    'number_reader.c',
    'numbered_client.c',
    'observer.c',
    'operations.c',
    'options.c',
    'parts.c',
    'pauses.c',
    'plain_client.c',
    'plants.c',
    'producer.c',
    'question.c',
    'question_answer.c',
    'question_stream.c',
    'rare.c',
    'reader.c',
    'redis_clients.c',
    'redis_connection.c',
    'redis_groups.c',
    'redis_reads.c',
    'removal_book.c',
    'removal_causes.c',
    'remover.c',
    'restores.c',
    'reverts.c',
    'run.c',
    'scan.c',
    'scenario.c',
    'schedule.c',
    'sealed_off.c',
    'seeds.c',
    'series_book.c',
    'socket.c',
    'stream.c',
    'sweeping.c',
    'tap.c',
    'tokens.c',
    'upgrade.c',
    'upkeep.c',
    'voting_watch.c',
    'wanted.c',
    'world.c',
    'world_run.c',
  ),
  c_args: simulated_args,
  include_directories: root_include,
  link_with: simulated_library,
  dependencies: dependency('jansson'),
)

simulated_seeds = {
  'seeds 1': '1..49',
  'seeds 2': '101..149',
  'numbered produce after a refusal': '58..58',
  'leader with a broken clock': '315..315',
  'new source during a large produce': '826..826',
}
foreach name, seeds : simulated_seeds
  test(name, simulation, args: ['--seeds', seeds], suite: 'simulation', timeout: 900)
endforeach

foreach mode, seeds : {'plain': '1..20', 'numbered': '1..300', 'forgetting': '1..100'}
  test(mode, simulation, args: ['--' + mode, '--seeds', seeds], suite: 'simulation', timeout: 900)
endforeach

test('large cluster', simulation, args: ['--nodes', '40'], suite: 'simulation', timeout: 300)

# Its pipeline has 110 commands, each of which is submitted while the previous reply is sent.
test(
  'long pipeline that stores nothing',
  simulation,
  args: ['--dialogue', '--seed', '900336'],
  suite: 'simulation',
)

# The checkers can fail: many seeds find these bugs. tests/simulation/long searches for all others.
test(
  'planted',
  files('find_planted'),
  args: [simulation, 'SKIP_SYNC', 'DROP_LATE_LOW', 'PROMISE_WITHOUT_HEAD', 'CHECKPOINT_AHEAD', 'FLOOD'],
  suite: ['simulation', 'planted'],
  timeout: 900,
)

# The search begins anew in each run, so a change to the product cannot spoil a pinned seed. Each of
# these bugs is found by at least one seed in 50, and a numbered seed takes about 30 ms.
numbered_bugs = [
  'VOTE_BEFORE_SYNC',
  'ACCEPTED_IGNORED',
  'LOWEST_BALLOT_TAKEN',
  'LONGER_LOG_PROMISES',
  'SHORTER_LOG_ACCEPTS',
  'ACCEPT_KEEPS_PROMISE',
  'HASH_NOT_COMPARED',
  'OLD_SERIAL_COUNTS',
  'CONFLICT_AT_ONCE',
  'ANSWER_WHEN_CHOSEN',
  'VOTERS_WITHOUT_PREPARE',
  'TERM_SURVIVES_SLOT',
  'INCARNATION_KEPT',
  'IDS_BELOW_LEASE',
  'PROMISE_PASSES_SLOT',
  'PROMISE_PASSES_LEASE',
  'JUDGE_BEFORE_INDEX',
  'RETRY_IN_BATCH_MISSED',
  'STORED_AFTER_FAILED_CHECK',
  'CHECK_MISSES_SLOT',
  'KEY_AFTER_CONDITIONS',
  'FENCED_VOTES',
]
test(
  'planted in numbered events',
  files('find_planted'),
  args: [simulation, numbered_bugs],
  suite: ['simulation', 'planted'],
  timeout: 900,
)

# One seed in 200 finds REISSUE_KEEPS_GONE, and one in 50 each other bug. A seed takes about 70 ms.
removal_bugs = [
  'REPAIR_IGNORES_MASK',
  'SENDER_KEEPS_GONE',
  'CACHE_KEEPS_GONE',
  'REISSUE_KEEPS_GONE',
  'PARKED_COPY_STAYS',
  'DONE_BY_SKIPS_GAPS',
  'RETRY_UNDELIVERED',
  'SETTLED_AFTER_LOSS',
  'SWEEP_TAKES_NEIGHBOUR',
  'SWEEP_TAKES_CHECKPOINT',
  'HOLE_UNMARKED',
  'DAMAGE_IS_HOLE',
  'OWN_CLOCK_TRUSTED',
  'FULL_NODE_WAITS',
  'ERASURE_UNFLUSHED',
  'NUMBERS_RESTART',
  'NEIGHBOUR_TOLD',
  'UNKNOWN_AS_TRYAGAIN',
  'XREAD_SKIPS',
  'ALWAYS_NOACK',
  'MAXLEN_ONE_SHORT',
  'UNKNOWN_AS_503',
  'LAST_EVENT_ID_IGNORED',
  'GONE_LINE_DROPPED',
  'NACK_ACKNOWLEDGES',
  'LATEST_TRUSTS_INDEX',
]
test(
  'planted in removals and front ends',
  files('find_planted'),
  args: [simulation, removal_bugs],
  suite: ['simulation', 'planted'],
  timeout: 900,
)

# Each commit searches a twentieth of all planted bugs, so that none goes unchecked for long.
test(
  'planted, chosen by the commit',
  files('find_planted'),
  args: [simulation, '--one-in', '20'],
  suite: ['planted', 'slow'],
  timeout: 900,
)
