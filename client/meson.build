# The core does no I/O and reads no clock; the blocking layer adds the socket.
client_core_sources = files(
  'acks.c',
  'attachment.c',
  'attempts.c',
  'backoff.c',
  'codec.c',
  'conditions.c',
  'definition.c',
  'drafts.c',
  'handed.c',
  'matches.c',
  'parts.c',
  'produces.c',
  'produces_results.c',
  'produces_time.c',
  'requests.c',
  'result.c',
  'roster.c',
  'size.c',
  'standing.c',
  'values.c',
  'weir.c',
  'weir_access.c',
  'weir_attach.c',
  'weir_followers.c',
  'weir_formers.c',
  'weir_leaving.c',
  'weir_next.c',
  'weir_produce.c',
  'weir_requests.c',
  'weir_retention.c',
  'weir_subscriptions.c',
  'weir_timers.c',
  'weir_token.c',
  'core/batch.c',
  'core/client_subscription.c',
  'core/core.c',
  'core/core_next.c',
  'core/core_pieces.c',
  'core/events.c',
  'core/incoming.c',
  'core/pending.c',
  'core/stash.c',
)
client_core_library = static_library(
  'weir-client-core',
  client_core_sources,
  dependencies: [wire],
  gnu_symbol_visibility: 'hidden',
)
client_core = declare_dependency(link_with: client_core_library, dependencies: [wire])

blocking_library = static_library(
  'weir-blocking',
  files(
    'blocking/blocking.c',
    'blocking/certificate.c',
    'blocking/dialing.c',
    'blocking/driver.c',
    'blocking/look_up.c',
    'blocking/tls.c',
    'blocking/watch.c',
  ),
  dependencies: [client_core, tls, threads],
  gnu_symbol_visibility: 'hidden',
)

# libweir: only what weir.h and its parts declare is visible. The soname changes when programs must be built anew,
# not with the major version. weir_new_v2 keeps new programs from running with an older library.
weir_shared = shared_library(
  'weir',
  objects: [
    client_core_library.extract_all_objects(recursive: false),
    blocking_library.extract_all_objects(recursive: false),
  ],
  dependencies: [wire, tls, threads],
  link_args: [
    '-Wl,--exclude-libs,ALL',
    '-Wl,-z,nodelete', # a thread may be at work still (look_up.c)
  ],
  override_options: ['b_lundef=false'], # the sanitizers' names come from the program
  version: meson.project_version(),
  soversion: '0',
  install: true,
)
libweir = declare_dependency(
  link_with: weir_shared,
  include_directories: include_directories('.'),
  version: meson.project_version(),
)
meson.override_dependency('weir', libweir)

weir_inside = static_library(
  'weir-inside',
  objects: [
    client_core_library.extract_all_objects(recursive: false),
    blocking_library.extract_all_objects(recursive: false),
  ],
)
# With link-time optimisation the join generates the code, and would record the build directory.
prefix_maps = []
foreach argument : get_option('c_args')
  if argument.contains('-prefix-map=')
    prefix_maps += argument
  endif
endforeach
weir_static = custom_target(
  'libweir.a',
  output: 'libweir.a',
  input: [weir_inside, tls_library, wire_library, model_library, base_library],
  command: [
    files('join-objects'),
    '@OUTPUT@',
    '@INPUT@',
    '--',
    compiler.cmd_array(),
    compiler.get_supported_link_arguments('-flinker-output=nolto-rel'),
    prefix_maps,
  ],
  install: true,
  install_dir: get_option('libdir'),
)

libweir_static = declare_dependency(
  link_with: weir_static,
  dependencies: [lz4, xxhash, libssl, libcrypto, threads],
  include_directories: include_directories('.'),
)

install_headers('weir.h')
install_headers(
  'weir/access.h',
  'weir/attach.h',
  'weir/blocking.h',
  'weir/client.h',
  'weir/connection.h',
  'weir/follower.h',
  'weir/msgpack.h',
  'weir/notice.h',
  'weir/outcomes.h',
  'weir/produce.h',
  'weir/request.h',
  'weir/retention.h',
  'weir/subscribe.h',
  'weir/timers.h',
  'weir/transaction.h',
  'weir/values.h',
  subdir: 'weir',
)
install_man(files('../docs/man/libweir.3'))
import('pkgconfig').generate(
  weir_shared,
  name: 'weir',
  filebase: 'weir',
  description: 'client library of weir, a clustered event stream server',
  libraries_private: ['-llz4', '-lxxhash', '-lssl', '-lcrypto', '-pthread'],
)

# libweir-json: an addition for programs that want JSON and have jansson.
json_dependency = dependency('jansson', required: get_option('json'))
if json_dependency.found()
  weir_json_shared = shared_library(
    'weir-json',
    files('weir_json.c'),
    dependencies: [json_dependency],
    include_directories: [root_include, include_directories('.')],
    gnu_symbol_visibility: 'hidden',
    version: meson.project_version(),
    soversion: '0',
    install: true,
  )
  libweir_json = declare_dependency(
    link_with: weir_json_shared,
    dependencies: [libweir, json_dependency],
    version: meson.project_version(),
  )
  meson.override_dependency('weir-json', libweir_json)
  install_headers('weir_json.h')
  install_man(files('../docs/man/libweir-json.3'))
  import('pkgconfig').generate(
    weir_json_shared,
    name: 'weir-json',
    filebase: 'weir-json',
    description: 'JSON for the client library of weir',
    requires: ['weir', 'jansson'],
  )
endif
