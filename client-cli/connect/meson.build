connect_sources = files(
  'arguments.c',
  'commands.c',
  'database/outbox.c',
  'database/outbox_table.c',
  'deferred_position.c',
  'inbound.c',
  'message_id.c',
  'missing.c',
  'outbound.c',
  'outbound_batch.c',
  'outbound_position.c',
  'outbound_start.c',
  'partial_erasure.c',
  'pattern_changes.c',
  'position.c',
  'projection/absent_parameters.c',
  'projection/parameters.c',
  'projection/projection.c',
  'projection/projection_catalog.c',
  'projection/projection_create.c',
  'projection/projection_file.c',
  'projection/projection_locks.c',
  'projection/projection_objects.c',
  'projection/projection_record.c',
  'projection/projection_replicas.c',
  'projection/projection_setup.c',
  'projection/projection_shadow.c',
  'projection/projection_state.c',
  'projection/projection_tables.c',
  'projection/projection_writes.c',
  'projection/sql_names.c',
  'projection/statement.c',
  'run.c',
  'url.c',
  'webhook/loss_marker.c',
  'webhook/outage_report.c',
  'webhook/webhook.c',
  'webhook/webhook_erasure.c',
  'webhook/webhook_headers.c',
  'webhook/webhook_ids.c',
  'webhook/webhook_message.c',
  'webhook/webhook_pace.c',
  'webhook/webhook_patterns.c',
  'webhook/webhook_queue.c',
)

# An adapter is built if its library's headers exist. The library is loaded on first use.
adapters = {
  'SQLITE': {
    'library': ['sqlite3', '>=3.35'],
    'license': 'blessing',
    'sources': files('database/sqlite.c'),
  },
  'POSTGRES': {
    'library': ['libpq', '>=14'],
    'license': 'PostgreSQL',
    'sources': files('database/postgres.c', 'database/postgres_connection.c', 'database/postgres_copy.c', 'database/postgres_error.c'),
  },
  'KAFKA': {
    'library': ['rdkafka', '>=1.6'],
    'license': 'BSD-2-Clause',
    'sources': files('broker/kafka.c', 'broker/kafka_record.c', 'broker/kafka_sink.c', 'broker/kafka_source.c'),
  },
  'AMQP': {
    'library': ['librabbitmq', '>=0.10'],
    'license': 'MIT',
    'sources': files('broker/amqp.c', 'broker/routing_key.c'),
  },
}
adapter_contents = []
adapter_flags = []
adapter_headers = []
foreach name, adapter : adapters
  found = dependency(
    adapter['library'][0],
    version: adapter['library'][1],
    method: 'pkg-config',
    include_type: 'system',
    required: get_option('connectors'),
  )
  if found.found()
    connect_sources += adapter['sources']
    adapter_contents += [found.name(), adapter['license'], found.version()]
    adapter_flags += '-DHAVE_' + name
    adapter_headers += found.partial_dependency(compile_args: true, includes: true)
  endif
endforeach

# A library of its own, so that finding another adapter recompiles only this folder.
connect_library = static_library(
  'weir-connect',
  connect_sources,
  c_args: adapter_flags,
  link_with: cli_library,
  dependencies: [adapter_headers, dependency('dl'), libcrypto, libweir_static, os, text, threads, tls, yaml],
)
