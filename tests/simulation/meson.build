# No fuzzer runs the simulator, and their instrumentation slows its build and its seeds.
simulated_args = ['-DWEIR_PLANTED'] + (get_option('fuzzers') ? ['-fno-sanitize=fuzzer-no-link'] : [])
simulated_args += ['-DFILTER_CACHE_SLOTS=16', '-DSERIES_ACTOR_MIN=25', '-DOWN_ACTOR_STEP=17']

# Under a sanitizer only a few seeds run, so optimising would cost more time than it saves.
# find_planted replaces single object files, which a unity build lacks.
simulated_options = ['unity=off', get_option('b_sanitize') == 'none' ? 'optimization=2' : 'optimization=0']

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
  override_options: simulated_options,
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
    'check_causes.c',
    'check_convergence.c',
    'check_disks.c',
    'check_durability.c',
    'check_group_notices.c',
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
    'departures.c',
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
  override_options: simulated_options,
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
  'waits for a cause and for a leader': '13000158..13000158',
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

test(
  'tail at a retired node during its rescue',
  simulation,
  args: ['--forgetting', '--seed', '9003033'],
  suite: 'simulation',
)

test(
  'Redis group after the loss of the last events of an actor',
  simulation,
  args: ['--seed', '9100845'],
  suite: 'simulation',
)

test(
  'expired events around an unfinished one',
  simulation,
  args: ['--forgetting', '--seed', '13000456'],
  suite: 'simulation',
)

test(
  'Redis write acknowledged by a stopping node that holds it back',
  simulation,
  args: ['--forgetting', '--seed', '24000120'],
  suite: 'simulation',
)

# The checkers can fail. Most changes to the server make seeds stale. A search for a cheap bug is
# then short and sure to succeed. A search for a costly bug is neither, so it has a time limit.
foreach part : ['1', '2']
  test(
    'planted, cheap ' + part,
    files('find_planted'),
    args: [simulation, '--cost', 'cheap', '--part', part, '2'],
    protocol: 'tap',
    suite: ['simulation', 'planted'],
    timeout: 900,
  )
endforeach
foreach part : ['1', '2', '3', '4']
  test(
    'planted, costly ' + part,
    files('find_planted'),
    args: [simulation, '--cost', 'costly', '--part', part, '4', '--seconds', '90'],
    protocol: 'tap',
    suite: ['slow', 'planted'],
    timeout: 900,
  )
endforeach
