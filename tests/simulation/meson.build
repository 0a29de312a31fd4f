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
  dependencies: [text, login, http_parser, zlib, xxhash, lz4, libcrypto, msgpack, rocksdb, threads],
  build_by_default: false,
)

simulation = executable(
  'simulation',
  files(
    'checks/access_book.c',
    'checks/branch.c',
    'checks/check_availability.c',
    'checks/check_causes.c',
    'checks/check_convergence.c',
    'checks/check_devices.c',
    'checks/check_disks.c',
    'checks/check_dots.c',
    'checks/check_durability.c',
    'checks/check_gaps.c',
    'checks/check_group_notices.c',
    'checks/check_groups.c',
    'checks/check_newest.c',
    'checks/check_notices.c',
    'checks/check_numbered.c',
    'checks/check_once.c',
    'checks/check_reading.c',
    'checks/check_redundancy.c',
    'checks/check_removals.c',
    'checks/check_rescue.c',
    'checks/check_rest.c',
    'checks/check_second_copy.c',
    'checks/check_serving.c',
    'checks/check_session.c',
    'checks/check_subscription.c',
    'checks/check_ticks.c',
    'checks/check_timers.c',
    'checks/device_book.c',
    'checks/exceptions.c',
    'checks/health_watch.c',
    'checks/history.c',
    'checks/ledger.c',
    'checks/ledger_attempts.c',
    'checks/ledger_judge.c',
    'checks/ledger_written.c',
    'checks/linearizable.c',
    'checks/names.c',
    'checks/observer.c',
    'checks/operations.c',
    'checks/question.c',
    'checks/question_answer.c',
    'checks/question_stream.c',
    'checks/removal_book.c',
    'checks/removal_causes.c',
    'checks/scan.c',
    'checks/series_book.c',
    'checks/stream.c',
    'checks/tap.c',
    'checks/timer_book.c',
    'checks/voting_watch.c',
    'checks/wanted.c',
    'clients/consumer.c',
    'clients/devices.c',
    'clients/group_consumer.c',
    'clients/group_operator.c',
    'clients/group_words.c',
    'clients/http_calls.c',
    'clients/http_gateway.c',
    'clients/http_reads.c',
    'clients/http_text.c',
    'clients/http_transactions.c',
    'clients/latest_reader.c',
    'clients/lease_worker.c',
    'clients/mqtt_connection.c',
    'clients/number_reader.c',
    'clients/numbered_client.c',
    'clients/parts.c',
    'clients/plain_client.c',
    'clients/probe.c',
    'clients/producer.c',
    'clients/producer_answers.c',
    'clients/reader.c',
    'clients/redis_clients.c',
    'clients/redis_connection.c',
    'clients/redis_groups.c',
    'clients/redis_reads.c',
    'clients/remover.c',
    'clients/stragglers.c',
    'clients/timer_client.c',
    'clients/tokens.c',
    'dialogue/dialogue.c',
    'dialogue/dialogue_groups.c',
    'dialogue/dialogue_log.c',
    'dialogue/dialogue_queue.c',
    'dialogue/dialogue_retry.c',
    'dialogue/dialogue_streams.c',
    'dialogue/dialogue_transactions.c',
    'faults/admin.c',
    'faults/ambush.c',
    'faults/ambush_plots.c',
    'faults/backup.c',
    'faults/departures.c',
    'faults/faults.c',
    'faults/hostile.c',
    'faults/large.c',
    'faults/layout.c',
    'faults/layout_account.c',
    'faults/long_faults.c',
    'faults/lost_range.c',
    'faults/pauses.c',
    'faults/restores.c',
    'faults/reverts.c',
    'faults/scenario.c',
    'faults/sealed_off.c',
    'faults/sick_member.c',
    'faults/sites.c',
    'faults/upgrade.c',
    'faults/upkeep.c',
    'harness/clean_stop.c',
    'harness/code_probes.c',
    'harness/dial.c',
    'harness/disk_copy.c',
    'harness/machine.c',
    'harness/machine_resources.c',
    'harness/memory.c',
    'harness/narration.c',
    'harness/narration_peers.c',
    'harness/network.c',
    'harness/options.c',
    'harness/plants.c',
    'harness/rare.c',
    'harness/run.c',
    'harness/schedule.c',
    'harness/socket.c',
    'harness/sweeping.c',
    'harness/world.c',
    'harness/world_run.c',
    'main.c',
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
}
foreach name, seeds : simulated_seeds
  test(name, simulation, args: ['--seeds', seeds], suite: 'simulation', timeout: 900)
endforeach

simulated_modes = {
  'plain': '1..20',
  'numbered': '1..300',
  'forgetting': '1..100',
  'timers': '1..80',
  'loads': '1..60',
  'sick': '1..64',
  'devices': '1..70',
}
foreach mode, seeds : simulated_modes
  test(mode, simulation, args: ['--' + mode, '--seeds', seeds], suite: 'simulation', timeout: 900)
endforeach

test('large cluster', simulation, args: ['--nodes', '40'], suite: 'simulation', timeout: 300)

# This seed draws members that are three links apart, with a slow line in the middle.
test(
  'chain of members',
  simulation,
  args: ['--sick', '--condition', 'drawn', '--seed', '7000173'],
  suite: 'simulation',
  timeout: 300,
)

# This seed cuts a node off for an hour.
test('devices in a long cut', simulation, args: ['--devices', '--seed', '163'], suite: 'simulation', timeout: 300)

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

# `tests/run arm` compares the traces of its build with those of this machine's. CI runs the first.
compared_seeds = {
  'same traces': ['1..2', '--numbered 1..1', '--forgetting 1..1', '--timers 1..1', '--loads 1..1'],
  'same traces of more seeds': ['3..20'],
  'same traces of more modes': ['--plain 1..2', '--numbered 2..10', '--forgetting 2..5', '--timers 2..5', '--loads 2..5', '--sick 1..2'],
}
foreach name, seeds : compared_seeds
  test(
    name,
    files('same_traces'),
    args: seeds,
    env: {'WEIR_BUILD': meson.project_build_root(), 'WEIR_NATIVE_TARGETS': 'tests/simulation/simulation'},
    protocol: 'tap',
    suite: 'arm',
    depends: simulation,
    timeout: 300,
  )
endforeach
