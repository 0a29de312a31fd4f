# The folders mirror the source tree. A block has tests that link the same libraries. The test
# 'sub/noun' of the block 'folder' is the one source <folder>/sub/test_<noun>.c, a Check suite behind
# check_main.h. Optional: 'suites' (such as 'threads'), 'sources' that the block's tests share
# (compiled once; 'optimised' if they run for long), and 'folder' if the block has another name.
unit_tests = {}

unit_tests += {
  'proto/base': {
    'dependencies': [base],
    'names': [
      'base64',
      'bytes',
      'compress',
      'err',
      'hash',
      'hmac',
      'instant',
      'list',
      'random',
      'slab',
      'tree',
    ],
  },
  'proto/base/failing': {
    'folder': 'proto/base',
    'dependencies': [base, declare_dependency(link_args: '-Wl,--wrap=calloc')],
    'names': ['hash_table'],
  },
}

unit_tests += {
  'proto/model': {
    'dependencies': [model],
    'names': [
      'access/access_event',
      'access/access_fold',
      'access/client_row',
      'access/login_terms',
      'access/rights',
      'access/rights_text',
      'access/token',
      'cluster/alarm',
      'cluster/cluster_row',
      'cluster/member_event',
      'cluster/uuid',
      'events/block',
      'events/chunk',
      'events/event',
      'events/event_id',
      'events/namespace',
      'events/slice',
      'events/thin_chunk',
      'events/version_vector',
      'mqtt/session_record',
      'mqtt/session_row',
      'numbered/numbered',
      'numbered/timer',
      'numbered/trimmed',
      'reading/filter',
      'reading/glob',
      'reading/namespace_row',
      'reading/position_resume',
      'reading/resume_cursor',
      'removal/removal',
      'subscriptions/follower',
      'subscriptions/lease',
      'subscriptions/position',
      'subscriptions/subscription_event',
      'subscriptions/subscription_fold',
      'subscriptions/subscription_row',
    ],
  },
}

unit_tests += {
  'proto/wire': {
    'dependencies': [
      wire,
      declare_dependency(
        compile_args: '-DDOCS_DIRECTORY="' + meson.project_source_root() / 'docs"',
      ),
    ],
    'names': [
      'frame',
      'pack',
      'peer',
      'protocol_document',
      'protocol_peers',
      'protocol_values',
      'reply',
      'request',
      'torn_delivery',
      'unpack',
    ],
    'sources': files(
      'proto/wire/broken_message.c',
      'proto/wire/protocol_document.c',
      'proto/wire/protocol_vectors.c',
      'proto/wire/same_peer.c',
      'proto/wire/same_reply.c',
      'proto/wire/same_request.c',
      'proto/wire/sample_message.c',
      'proto/wire/sample_reply.c',
      'proto/wire/sample_peer.c',
    ),
  },
}

unit_tests += {
  'proto/login': {
    'dependencies': [
      login,
      libcrypto,
      threads,
      dependency('jansson'),
      declare_dependency(
        compile_args: '-DVECTORS_FILE="' + meson.project_source_root() / 'tests/data/jwts.json"',
      ),
    ],
    'names': ['authority', 'discovery', 'jwt', 'key_set'],
    'sources': files('proto/login/sample_certificate.c'),
    'suites': ['threads'],
  },
}

unit_tests += {
  'proto/text': {
    'dependencies': [text, dependency('jansson')],
    'names': [
      'access_json',
      'backup_list',
      'backup_object',
      'calendar',
      'event_json',
      'event_json_plain',
      'event_text',
      'json',
      'json_scan',
      'json_string',
      'moment',
      'parse',
    ],
  },
}

unit_tests += {
  'server': {
    'dependencies': [frontend, node, storage, wire, model, base],
    'names': [
      'delivery/filter_table',
      'durable/channel_table',
      'durable/coordinators',
      'frontend/native',
      'frontend/native_bad_input',
      'frontend/output',
      'frontend/piece_table',
      'session/audit',
      'session/cause_wait',
      'session/page_read',
      'session/read_guard',
      'session/service_access',
      'session/service_behind',
      'session/service_causes',
      'session/service_conditions',
      'session/service_interleaving',
      'session/service_gone',
      'session/service_live',
      'session/service_mqtt',
      'session/service_numbers',
      'session/service_patient',
      'session/service_places',
      'session/service_produce',
      'session/service_query',
      'session/service_session',
      'session/service_safe',
      'session/service_stable',
      'session/service_tails',
      'session/service_trims',
      'session/service_subscribe',
      'session/former_clusters',
      'session/timer',
    ],
    'sources': files(
      'server/native_fixture.c',
      'server/node_fixture.c',
      'storage/log_fixture.c',
    ),
  },
}

unit_tests += {
  'server/frontend/http': {
    'dependencies': [frontend, node, storage, wire, text, model, base],
    'names': ['conditions', 'cursor', 'gate', 'http', 'media', 'parser', 'produce', 'read', 'target'],
    'sources': files(
      'server/native_fixture.c',
      'server/node_fixture.c',
      'storage/log_fixture.c',
    ),
  },
}

unit_tests += {
  'server/frontend/http/served': {
    'folder': 'server/frontend/http',
    'dependencies': [frontend, node, storage, replication, wire, text, model, base],
    'names': ['replay'],
    'sources': files('server/cluster_fixture.c'),
  },
}

unit_tests += {
  'server/frontend/mqtt/failing': {
    'dependencies': [
      frontend,
      node,
      storage,
      declare_dependency(link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'),
    ],
    'names': ['mqtt_allocations'],
    'sources': files('server/cluster_fixture.c'),
    'suites': ['faults'],
  },
  'server/frontend/mqtt': {
    'dependencies': [frontend, node, storage, replication, wire, model, base],
    'names': ['mqtt_offline'],
    'sources': files('server/cluster_fixture.c', 'server/retention/keeper_fixture.c'),
  },
  'server/frontend/mqtt/codec': {
    'folder': 'server/frontend/mqtt',
    'dependencies': [frontend, text, model, base],
    'names': ['filter_set', 'message', 'packet', 'topic_filter'],
  },
  'server/frontend/mqtt/pressed': {
    'folder': 'server/frontend/mqtt',
    'dependencies': [frontend, node, storage, replication, wire, model, base],
    'names': ['mqtt_pressure'],
    'sources': files('server/cluster_fixture.c', 'server/retention/keeper_fixture.c'),
  },
}

unit_tests += {
  'server/frontend/resp': {
    'dependencies': [frontend, node, storage, wire, text, model, base],
    'names': ['fields', 'parser'],
  },
  'server/frontend/resp/failing': {
    'dependencies': [
      frontend,
      node,
      storage,
      declare_dependency(link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'),
    ],
    'names': ['resp_allocations'],
    'sources': files('server/cluster_fixture.c', 'server/frontend/resp/resp_fixture.c'),
    'suites': ['faults'],
  },
  'server/frontend/resp/served': {
    'folder': 'server/frontend/resp',
    'dependencies': [frontend, node, storage, replication, wire, text, model, base],
    'names': ['connection', 'large_entries', 'range_reader', 'write_batch', 'xread_loop'],
    'sources': files('server/cluster_fixture.c', 'server/frontend/resp/resp_fixture.c'),
  },
}

unit_tests += {
  'storage': {
    'dependencies': [storage],
    'names': [
      'attribute_index',
      'disk/disk',
      'disk/disk_memory',
      'disk/disk_rocksdb',
      'disk/disk_rocksdb_options',
      'disk/disk_tables',
      'disk/write_log',
      'gone_notice',
      'identity',
      'index_rebuild',
      'holdback',
      'key_tally',
      'log_cluster',
      'kept_counts',
      'log_commit',
      'log_cut',
      'log_tags',
      'log_damage',
      'log_end_time',
      'log_failing_reads',
      'log_holes',
      'log_read',
      'log_read_costs',
      'log_read_latest',
      'log_read_removed',
      'log_read_steps',
      'log_recovery',
      'log_small_chunks',
      'many_removals',
      'mend',
      'missing_removals',
      'read_keys',
      'read_newest',
      'read_stream',
      'rows',
      'stamp',
      'sweep',
      'sweep_dots',
      'ttl_list',
    ],
    'sources': files(
      'storage/log_fixture.c',
      'storage/rows_fixture.c',
      'storage/disk/disk_fixture.c',
    ),
  },
  'storage/timers': {
    'folder': 'storage',
    'dependencies': [storage],
    'names': ['timers', 'timers_erasure'],
    'sources': files(
      'storage/log_fixture.c',
      'storage/rows_fixture.c',
      'storage/timers_fixture.c',
      'storage/disk/disk_fixture.c',
    ),
  },
  'storage/index': {
    'dependencies': [storage],
    'names': ['damage', 'index', 'name_table', 'places', 'posting', 'row_costs'],
    'sources': files('storage/index/index_fixture.c'),
  },
  'storage/index/threads': {
    'dependencies': [storage, threads],
    'names': ['readers'],
    'sources': files('storage/index/index_fixture.c'),
    'suites': ['threads'],
  },
}

# Several nodes with everything that is real.
unit_tests += {
  'proto/model/signed': {
    'folder': 'proto/model',
    'dependencies': [
      model,
      dependency('jansson'),
      declare_dependency(
        compile_args: '-DVECTORS_FILE="' + meson.project_source_root() / 'tests/data/derived_tokens.json"',
      ),
    ],
    'names': ['access/derived_token'],
  },
  'server/frontend/http/signed': {
    'folder': 'server/frontend/http',
    'dependencies': [frontend, storage, declare_dependency(link_args: '-Wl,--wrap=ed25519_verify')],
    'names': ['derived_tokens'],
    'sources': files('server/native_fixture.c', 'server/node_fixture.c', 'storage/log_fixture.c'),
  },
  'server/cluster': {
    'dependencies': [frontend, node, storage, replication, wire, model, base],
    'names': ['access_members', 'backlog_watch', 'cluster', 'format_gate'],
    'sources': files('server/cluster_fixture.c'),
  },
  'server/cluster/logins': {
    'folder': 'server/cluster',
    'dependencies': [frontend, node, storage, replication, wire, model, base, libcrypto],
    'names': ['issuer_keys', 'login_requests'],
    'sources': files(
      'proto/login/sample_certificate.c',
      'server/cluster/login_fixture.c',
      'server/cluster_fixture.c',
    ),
  },
  'server/retention': {
    'dependencies': [frontend, node, storage, replication, wire, model, base],
    'names': ['done_history', 'expiry', 'histogram', 'keeper', 'missing_changes', 'mqtt_folders', 'mqtt_sessions', 'newest_events', 'pacer', 'parked', 'policies', 'slow_clock', 'superseded', 'timestamps', 'transient'],
    'sources': files('server/cluster_fixture.c', 'server/retention/keeper_fixture.c'),
  },
  'server/cluster/failing': {
    'dependencies': [
      frontend,
      node,
      storage,
      replication,
      wire,
      model,
      base,
      declare_dependency(link_args: '-Wl,--wrap=node_set_access'),
    ],
    'names': ['access_start'],
    'sources': files('server/cluster_fixture.c'),
  },
}

# The directory that a backup becomes, over the real disk.
unit_tests += {
  'server/restore': {
    'folder': 'server',
    'dependencies': [
      declare_dependency(link_with: run_library),
      config,
      logger,
      storage,
      text,
      model,
      base,
    ],
    'names': ['receive_backup'],
    'sources': files('storage/log_fixture.c'),
  },
}

# Durable subscriptions at their coordinator, over a real log.
unit_tests += {
  'server/durable': {
    'dependencies': [
      frontend,
      node,
      storage,
      replication,
      wire,
      model,
      base,
      declare_dependency(link_args: '-Wl,--wrap=letter_new'),
    ],
    'names': [
      'consumers',
      'durable_rights',
      'group_checkpoints',
      'group_chunks',
      'group_definition',
      'group_deleted',
      'group_gone',
      'group_memory',
      'group_order',
      'groups',
      'lag_segments',
      'leases',
      'pending',
      'relayed_jobs',
      'slow_workers',
    ],
    'sources': files('server/cluster_fixture.c', 'server/durable/groups_fixture.c'),
  },
  'server/durable/trims': {
    'folder': 'server/durable',
    'dependencies': [
      frontend,
      node,
      storage,
      replication,
      wire,
      model,
      base,
      declare_dependency(link_args: '-Wl,--wrap=group_offer,--wrap=letter_new'),
    ],
    'names': ['group_trims'],
    'sources': files('server/cluster_fixture.c', 'server/durable/groups_fixture.c'),
  },
  'server/durable/counting': {
    'dependencies': [
      frontend,
      node,
      storage,
      replication,
      wire,
      model,
      base,
      declare_dependency(
        link_args: [
          '-Wl,--wrap=group_counts',
          '-Wl,--wrap=group_in_flight',
          '-Wl,--wrap=group_merge',
          '-Wl,--wrap=group_next_pending',
          '-Wl,--wrap=group_position',
          '-Wl,--wrap=host_turn',
          '-Wl,--wrap=kept_notice_set',
          '-Wl,--wrap=letter_new',
          '-Wl,--wrap=store_port_list_removed',
          '-Wl,--wrap=subscription_fold_definition',
          '-Wl,--wrap=subscription_fold_position',
        ],
      ),
    ],
    'names': ['group_costs'],
    'sources': files('server/cluster_fixture.c', 'server/durable/groups_fixture.c'),
  },
  'server/durable/failing': {
    'dependencies': [
      frontend,
      node,
      storage,
      replication,
      wire,
      model,
      base,
      declare_dependency(
        link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=service_turn,--wrap=letter_new',
      ),
    ],
    'names': ['groups_allocations'],
    'sources': files('server/cluster_fixture.c', 'server/durable/groups_fixture.c'),
    'suites': ['faults'],
    'timeout': 600,
  },
}

# Links and the cluster's driver, over a replica that the tests script.
unit_tests += {
  'server/scripted': {
    'folder': 'server',
    'dependencies': [frontend, node, storage, wire, model, base],
    'names': [
      'cluster/member_waits',
      'cluster/note_flags',
      'cluster/peer',
      'cluster/peer_frontend',
      'cluster/peer_tls',
      'cluster/reissue',
      'cluster/send_window',
      'cluster/spare',
      'cluster/step_watch',
      'durable/forwards',
    ],
    'sources': files(
      'server/cluster_fixture.c',
      'server/hand.c',
      'server/scripted_replica.c',
    ),
  },
  'server/routing': {
    'folder': 'server',
    'dependencies': [
      frontend,
      node,
      storage,
      wire,
      model,
      base,
      declare_dependency(
        link_args: [
          '-Wl,--wrap=cluster_series,--wrap=cluster_series_why_not,--wrap=cluster_want_series',
          '-Wl,--wrap=cluster_propose,--wrap=leader_submit,--wrap=store_refusal',
        ],
      ),
    ],
    'names': ['numbered/router', 'numbered/router_causes', 'session/numbered'],
    'sources': files(
      'server/cluster_fixture.c',
      'server/hand.c',
      'server/router_fixture.c',
      'server/scripted_replica.c',
    ),
  },
}

unit_tests += {
  'replication': {
    'dependencies': [replication, model, base],
    'names': [
      'forking',
      'forking_retired',
      'joining',
      'joining_again',
      'joining_anew',
      'leaving',
      'links',
      'membership',
      'notes',
      'promises',
      'retiring',
      'sources',
      'ticks',
      'starting',
      'verifying',
    ],
    'sources': files(
      'replication/replica_network.c',
      'replication/replica_network_checks.c',
      'replication/replica_network_queue.c',
      'replication/replica_network_setup.c',
      'replication/replica_ranges.c',
    ),
  },
  'replication/alone': {
    'folder': 'replication',
    'dependencies': [replication, model, base],
    'names': ['backlog_watch'],
  },
  'replication/series': {
    'folder': 'replication',
    'dependencies': [replication, model, base],
    'names': ['fitness', 'leading', 'series', 'spread', 'voting'],
    'sources': files('replication/series_fixture.c'),
  },
}

unit_tests += {
  'server/durable/core': {
    'dependencies': [group, model, base],
    'names': [
      'group',
      'group_acks',
      'group_attempts',
      'group_leases',
      'group_pace',
      'group_pending',
      'group_model',
      'group_position',
      'group_records',
    ],
    'sources': files('server/durable/core/group_fixture.c', 'server/durable/core/group_model.c'),
    'optimised': true,
  },
  'server/durable/core/failing': {
    'dependencies': [
      group,
      model,
      base,
      declare_dependency(link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=free'),
    ],
    'names': ['group_allocations'],
    'suites': ['faults'],
  },
}

# The leader's service, over a series and an index that the tests script.
unit_tests += {
  'server/numbered': {
    'dependencies': [node, model, base],
    'names': ['judge', 'leader', 'slot'],
    'sources': files('server/numbered/leader_fixture.c'),
  },
  'server/numbered/failing': {
    'folder': 'server/numbered',
    'dependencies': [
      node,
      model,
      base,
      declare_dependency(link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'),
    ],
    'names': ['leader_model'],
    'sources': files('server/numbered/leader_fixture.c'),
  },
  'server/numbered/steps': {
    'folder': 'server/numbered',
    'dependencies': [node, model, base, declare_dependency(link_args: '-Wl,--wrap=realloc')],
    'names': ['leader_steps', 'leader_timers'],
    'sources': files('server/numbered/leader_fixture.c'),
  },
}

# Allocations of the service and its front end fail, one at a time.
unit_tests += {
  'server/failing': {
    'folder': 'server',
    'dependencies': [
      frontend,
      node,
      storage,
      wire,
      model,
      base,
      declare_dependency(link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'),
    ],
    'names': ['frontend/http/failing/http_allocations', 'session/failing/service_allocations', 'session/failing/token_table'],
    'sources': files('server/node_fixture.c', 'storage/log_fixture.c'),
    'suites': ['faults'],
    'timeout': 600,
  },
}

# Calls of libc and allocations of our own code that fail, in processes of their own.
unit_tests += {
  'storage/failing': {
    'dependencies': [
      storage,
      rocksdb,
      declare_dependency(link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'),
    ],
    'names': ['index_allocations', 'log_calls'],
    'sources': files('storage/failing/failing_calls.c', 'storage/index/index_fixture.c'),
    'suites': ['faults'],
    'timeout': 600,
  },
}

unit_tests += {
  'server/config': {
    'dependencies': [
      config,
      declare_dependency(
        compile_args: '-DCONFIG_EXAMPLE="' + meson.project_source_root() / 'deploy/weir.yaml"',
      ),
    ],
    'names': ['cgroup', 'config', 'config_cluster', 'config_errors', 'config_example', 'disk_budget', 'memory_budget'],
    'sources': files('server/config/config_fixture.c'),
  },
  'server/log': {
    'dependencies': [logger],
    'names': ['logger'],
  },
  'server/net': {
    'dependencies': [net, model, libssl, libcrypto, threads],
    'names': ['address', 'dialer', 'inbox', 'listener', 'net', 'net_end', 'resolver', 'standby', 'tls', 'tls_certificates', 'vanished'],
    'sources': files(
      'proto/login/sample_certificate.c',
      'server/net/echo_clock.c',
      'server/net/echo_frontend.c',
      'server/net/echo_server.c',
    ),
    'suites': ['threads'],
  },
}

unit_tests += {
  'client': {
    'dependencies': [client_core],
    'names': [
      'codec',
      'core/batch',
      'core/core',
      'core/core_cluster',
      'core/core_subscription',
      'core/pending',
      'handed',
      'weir_access',
      'weir_logins',
      'weir_attach',
      'weir_connection',
      'weir_detach',
      'weir_details',
      'weir_numbered',
      'weir_produce',
      'weir_repeats',
      'weir_requests',
      'weir_retention',
      'weir_subscribe',
      'weir_subscriptions',
    ],
    'sources': files(
      'client/scripted_cluster.c',
      'client/scripted_node.c',
      'client/scripted_worker.c',
    ),
  },
  'client/failing': {
    'dependencies': [
      client_core,
      declare_dependency(link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc'),
    ],
    'names': ['attach_allocations', 'core_allocations', 'weir_allocations'],
    'sources': files('client/scripted_node.c'),
    'suites': ['faults'],
  },
  'client/blocking': {
    'dependencies': [libweir, wire, threads],
    'names': ['blocking', 'threads'],
    'suites': ['threads'],
  },
  'client/names': {
    'folder': 'client/blocking',
    'dependencies': [client_core, declare_dependency(link_with: blocking_library), threads],
    'names': ['look_up'],
    'suites': ['threads'],
  },
  'client/tls': {
    'folder': 'client/blocking',
    'dependencies': [
      client_core,
      declare_dependency(link_with: blocking_library),
      libssl,
      libcrypto,
      threads,
    ],
    'names': ['tls'],
  },
  'client-cli': {
    'dependencies': [cli, model],
    'names': [
      'admin/cluster_print',
      'backup/backup',
      'backup/backup_chain',
      'bench/histogram',
      'bucket/s3',
      'common/connection_options',
      'common/export_marks',
      'common/line_source',
      'common/parse_address',
      'common/position_check',
      'common/print_event',
      'common/text_decoder',
      'connect/message_id',
      'connect/parameters',
      'connect/webhook/webhook_pace',
      'consume/cursor_file',
      'follow/attempts',
      'produce/copies',
      'produce/flight',
      'produce/identity_table',
      'subscriptions/ack_line',
      'subscriptions/command_environment',
      'subscriptions/definition_options',
      'subscriptions/job',
    ],
  },
  'client-cli/link': {
    'dependencies': [cli, model],
    'names': ['copier'],
    'sources': files('client-cli/link/copier_world.c'),
  },
  'client-cli/backup': {
    'dependencies': [
      cli,
      model,
      declare_dependency(
        link_args: [
          '-Wl,--wrap=weir_status,--wrap=weir_strand,--wrap=weir_push',
          '-Wl,--wrap=weir_wait_result,--wrap=weir_result_cursor,--wrap=weir_barrier',
        ],
      ),
    ],
    'names': ['backup_fetch'],
  },
}

if json_dependency.found()
  unit_tests += {
    'client/json': {
    'folder': 'client',
      'dependencies': [libweir_json],
      'names': ['weir_json'],
    },
  }
endif

fs = import('fs')
# Optimising a test takes longer than running it. _FORTIFY_SOURCE needs optimisation.
unoptimised = {'override_options': ['optimization=0'], 'c_args': '-U_FORTIFY_SOURCE'}
http_unit_programs = [] # test_llhttp.py links them again
config_unit_programs = [] # test_release.py runs them with another libfyaml
foreach block, tests : unit_tests
  shared = []
  if 'sources' in tests
    shared = static_library(
      ('shared-' + block).underscorify(),
      tests['sources'],
      dependencies: tests['dependencies'] + [check],
      include_directories: root_include,
      build_by_default: false,
      kwargs: tests.get('optimised', false) ? {} : unoptimised,
    )
  endif
  foreach name : tests['names']
    path = tests.get('folder', block) / name
    program = executable(
      ('test-' + path).underscorify(),
      fs.parent(path) / 'test_' + fs.name(path) + '.c',
      dependencies: tests['dependencies'] + [check],
      include_directories: root_include,
      link_whole: shared,
      kwargs: unoptimised,
    )
    test(
      path,
      program,
      protocol: 'tap',
      suite: ['unit'] + tests.get('suites', []),
      timeout: tests.get('timeout', 120),
    )
    http_unit_programs += block == 'server/frontend/http' ? [program] : []
    config_unit_programs += block == 'server/config' ? [program] : []
  endforeach
endforeach
