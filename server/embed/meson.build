# libweir-server. It contains the same parts of proto as libweir, so only its public names are visible.
embed_includes = include_directories('.', '../../client')
weir_server_shared = shared_library(
  'weir-server',
  files('embedded_config.c', 'exit_handlers.c', 'running_nodes.c', 'weir_server.c'),
  include_directories: embed_includes,
  link_with: run_library,
  dependencies: [net, frontend, node, config, logger, storage, model, base, libcrypto, threads],
  link_args: [
    '-Wl,--version-script,' + (meson.current_source_dir() / 'exports.map'),
    '-Wl,-z,nodelete', # a thread may still be running (net/resolver.c); see also exit_handlers.c
  ],
  link_depends: 'exports.map',
  version: meson.project_version(),
  soversion: '0',
  install: true,
)
libweir_server = declare_dependency(
  link_with: weir_server_shared,
  include_directories: embed_includes,
  version: meson.project_version(),
)
meson.override_dependency('weir-server', libweir_server)
install_headers('weir_server.h')
# Named by flags, so that users do not need the development packages of the server's libraries.
import('pkgconfig').generate(
  name: 'weir-server',
  description: 'a weir node inside an application',
  libraries: ['-L${libdir}', '-lweir-server'],
  requires: ['weir'],
)
