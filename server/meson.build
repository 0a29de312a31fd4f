ev = compiler.find_library('ev', has_headers: 'ev.h')
fyaml = dependency('libfyaml')
systemd = dependency('libsystemd')

config_library = static_library(
  'weir-server-config',
  files(
    'config/cgroup.c',
    'config/config.c',
    'config/config_address.c',
    'config/config_cluster.c',
    'config/config_environment.c',
    'config/config_file.c',
    'config/config_flags.c',
    'config/config_print.c',
    'config/disk_budget.c',
    'config/memory_budget.c',
  ),
  dependencies: [base, fyaml],
)
config = declare_dependency(link_with: config_library, dependencies: [base])

logger_library = static_library('weir-server-log', files('log/logger.c'), dependencies: [base])
logger = declare_dependency(link_with: logger_library, dependencies: [base])

net_library = static_library(
  'weir-server-net',
  files(
    'net/address.c',
    'net/connection.c',
    'net/connection_receive.c',
    'net/connection_tls.c',
    'net/dialer.c',
    'net/env.c',
    'net/greeter.c',
    'net/inbox.c',
    'net/listener.c',
    'net/loop.c',
    'net/net.c',
    'net/resolver.c',
    'net/standby.c',
    'net/tls.c',
    'net/uploads.c',
    'net/vanished.c',
  ),
  dependencies: [tls, ev, threads],
)
net = declare_dependency(link_with: net_library, dependencies: [base])

group_sources = files(
  'durable/core/group.c',
  'durable/core/group_acks.c',
  'durable/core/group_check.c',
  'durable/core/group_clients.c',
  'durable/core/group_due.c',
  'durable/core/group_keys.c',
  'durable/core/group_open.c',
  'durable/core/group_position.c',
  'durable/core/pool.c',
)
group_library = static_library('weir-server-group', group_sources, dependencies: [model, base])
group = declare_dependency(link_with: group_library, dependencies: [model, base])

node_sources = files(
  'turn.c',
  'cluster/access.c',
  'cluster/access_requests.c',
  'cluster/access_seed.c',
  'cluster/cluster.c',
  'cluster/cluster_counts.c',
  'cluster/cluster_hollow.c',
  'cluster/cluster_leader.c',
  'cluster/cluster_look_up.c',
  'cluster/cluster_reissue.c',
  'cluster/cluster_repair.c',
  'cluster/cluster_replica.c',
  'cluster/cluster_reply.c',
  'cluster/cluster_series.c',
  'cluster/cluster_router.c',
  'cluster/cluster_upgrade.c',
  'cluster/dispatch.c',
  'cluster/format_gate.c',
  'cluster/member_names.c',
  'cluster/peer.c',
  'cluster/peer_check.c',
  'cluster/peer_chunk.c',
  'cluster/peer_in.c',
  'cluster/peer_numbered.c',
  'cluster/peer_out.c',
  'cluster/peer_parcel.c',
  'cluster/peer_proof.c',
  'cluster/peer_queue.c',
  'cluster/reissued_before.c',
  'cluster/reissued_events.c',
  'durable/attachment_asks.c',
  'durable/attachment_check.c',
  'durable/attachment_heard.c',
  'durable/attachment_moves.c',
  'durable/attachment_wishes.c',
  'durable/attachments.c',
  'durable/channel_table.c',
  'durable/coordinators.c',
  'durable/forwards.c',
  'durable/group_deliver.c',
  'durable/group_gone.c',
  'durable/group_host.c',
  'durable/group_lag.c',
  'durable/group_reader.c',
  'durable/group_writer.c',
  'durable/groups.c',
  'durable/guests.c',
  'durable/peer_forwards.c',
  'durable/peer_outbox.c',
  'numbered/jobs.c',
  'numbered/judge.c',
  'numbered/leader.c',
  'numbered/leader_request.c',
  'numbered/leader_round.c',
  'numbered/leader_rows.c',
  'numbered/router.c',
  'numbered/row_cache.c',
  'numbered/slot.c',
  'retention/age_limit.c',
  'retention/enforcement.c',
  'retention/event_writer.c',
  'retention/expiry.c',
  'retention/histogram.c',
  'retention/keeper.c',
  'retention/keeper_clock.c',
  'retention/last_limit.c',
  'retention/newest_events.c',
  'retention/parked_copies.c',
  'retention/policies.c',
  'retention/policy_requests.c',
  'retention/remove.c',
  'retention/retention.c',
  'retention/size_limit.c',
  'retention/tally_scan.c',
  'session/access.c',
  'session/alarms.c',
  'session/block_run.c',
  'session/consumer.c',
  'session/filter_table.c',
  'session/letter.c',
  'session/live_blocks.c',
  'session/mailbox.c',
  'session/node.c',
  'session/number_lookup.c',
  'session/numbered.c',
  'session/produce.c',
  'session/produce_check.c',
  'session/produce_queue.c',
  'session/query.c',
  'session/readiness.c',
  'session/selection.c',
  'session/service.c',
  'session/session.c',
  'session/session_requests.c',
  'session/status.c',
  'session/stripping.c',
  'session/subscription.c',
  'session/subscription_check.c',
  'session/subscription_gone.c',
  'session/subscription_live.c',
  'session/subscription_replay.c',
  'session/subscription_stable.c',
  'session/subscription_start.c',
  'session/timer.c',
  'session/token_log.c',
  'session/waiter.c',
)
node_library = static_library(
  'weir-server-node',
  node_sources,
  dependencies: [group, storage, replication],
)
node = declare_dependency(link_with: node_library, dependencies: [group, storage, replication])

frontend_sources = files(
  'frontend/choose.c',
  'frontend/native.c',
  'frontend/output.c',
  'frontend/peer.c',
  'frontend/http/answer.c',
  'frontend/http/backwards.c',
  'frontend/http/conditions.c',
  'frontend/http/cursor.c',
  'frontend/http/definition.c',
  'frontend/http/event.c',
  'frontend/http/gate.c',
  'frontend/http/http.c',
  'frontend/http/info.c',
  'frontend/http/info_json.c',
  'frontend/http/media.c',
  'frontend/http/next.c',
  'frontend/http/parameter.c',
  'frontend/http/parser.c',
  'frontend/http/produce.c',
  'frontend/http/read.c',
  'frontend/http/remove.c',
  'frontend/http/replay.c',
  'frontend/http/routes.c',
  'frontend/http/settle.c',
  'frontend/http/stream.c',
  'frontend/http/subscriptions.c',
  'frontend/http/target.c',
)
http_parser = dependency('libllhttp', required: false)
if http_parser.found()
  http_parser = declare_dependency(dependencies: http_parser, compile_args: '-DHAVE_LLHTTP')
else # Debian 12 has its predecessor
  http_parser = compiler.find_library('http_parser', has_headers: 'http_parser.h')
endif
frontend_library = static_library(
  'weir-server-frontend',
  frontend_sources,

  dependencies: [node, wire, text, http_parser],
)
frontend = declare_dependency(link_with: frontend_library, dependencies: [node, wire, text])

intake_sources = files('backup_intake.c')
run_library = static_library(
  'weir-server-run',
  intake_sources,
  files('admin_token.c', 'certificate_watch.c', 'node_storage.c', 'receive_backup.c', 'run.c', 'supervisor.c'),
  dependencies: [model, text, base, systemd],
)

server = executable(
  'weir-server',
  files('main.c'),
  link_with: run_library,
  dependencies: [net, frontend, node, config, logger, storage, model, base, systemd],
  install: true,
)
