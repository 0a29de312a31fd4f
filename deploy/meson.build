# What is installed besides programs, libraries and their man pages.
prefix = get_option('prefix')
etc = prefix / get_option('sysconfdir')
units = [
  'weir-backup@.service',
  'weir-connect@.service',
  'weir-export@.service',
  'weir-link@.service',
  'weir-prepare@.service',
  'weir-project@.service',
  'weir-server.service',
  'weir-server@.service',
]
foreach unit : units
  configure_file(
    input: 'systemd' / unit,
    output: unit,
    command: [
      'sed',
      '-e',
      's|/usr/share/weir|' + prefix / get_option('datadir') / 'weir|',
      '-e',
      's|/usr/bin/weir|' + prefix / get_option('bindir') / 'weir|; s|/etc/weir|' + etc / 'weir|',
      '@INPUT@',
    ],
    capture: true,
    install: true,
    install_dir: prefix / 'lib/systemd/system',
    install_tag: 'runtime',
  )
endforeach

install_data(
  'systemd/check-directory',
  'systemd/keep-dynamic-users',
  'systemd/keep-instance-directories',
  'systemd/prepare-node',
  'systemd/run-connector',
  'systemd/run-link',
  'systemd/start-once',
  install_dir: get_option('datadir') / 'weir',
  install_mode: 'rwxr-xr-x',
  install_tag: 'runtime',
)
install_subdir('monitoring', install_dir: get_option('datadir') / 'weir', install_tag: 'runtime')
# Only root's installation has units that systemd uses.
meson.add_install_script(
  'sh',
  '-c',
  'test "$(id -u)" != 0 || { "$1" "$DESTDIR" && "$2" "$DESTDIR" "$3"; }',
  'sh',
  meson.current_source_dir() / 'systemd/keep-instance-directories',
  meson.current_source_dir() / 'systemd/keep-dynamic-users',
  etc / 'weir',
  install_tag: 'runtime',
)

# A configuration that is there already stays as it is.
meson.add_install_script(
  'sh',
  '-c',
  'test -e "$DESTDIR$2" || install -D -m 644 "$1" "$DESTDIR$2"',
  'sh',
  meson.current_source_dir() / 'weir.yaml',
  etc / 'weir/weir.yaml',
  install_tag: 'runtime',
)

documents = get_option('datadir') / 'doc/weir'
install_data('../LICENSE', install_dir: documents)
install_subdir(
  '../examples',
  install_dir: documents / 'examples',
  strip_directory: true,
  exclude_files: 'meson.build',
)
install_data(
  'examples/load-debian-packages',
  'rolling-restart',
  install_dir: documents / 'examples',
  install_mode: 'rwxr-xr-x',
)
install_data(
  'examples/node1.yaml',
  'examples/node2.yaml',
  'examples/node3.yaml',
  install_dir: documents / 'examples',
)

if meson.can_run_host_binaries()
  fs = import('fs')
  completions = {
    'bash': 'bash-completion/completions/weir',
    'zsh': 'zsh/site-functions/_weir',
    'fish': 'fish/vendor_completions.d/weir.fish',
  }
  foreach shell, place : completions
    custom_target(
      'completion-' + shell,
      output: fs.name(place),
      command: [weir, 'completion', shell],
      capture: true,
      install: true,
      install_dir: get_option('datadir') / fs.parent(place),
    )
  endforeach
else
  message('no completions for shells: this build cannot run the program that prints them')
endif

# What this build contains and links, with licenses. Some libraries tell their version only in headers,
# and that of RocksDB is C++.
version_defines = {
  'ev.h': ['EV_VERSION_MAJOR', 'EV_VERSION_MINOR'],
  'http_parser.h': ['HTTP_PARSER_VERSION_MAJOR', 'HTTP_PARSER_VERSION_MINOR', 'HTTP_PARSER_VERSION_PATCH'],
  'llhttp.h': ['LLHTTP_VERSION_MAJOR', 'LLHTTP_VERSION_MINOR', 'LLHTTP_VERSION_PATCH'],
  'rocksdb/version.h': ['ROCKSDB_MAJOR', 'ROCKSDB_MINOR', 'ROCKSDB_PATCH'],
}
has_cpp = add_languages('cpp', required: false, native: false)
versions = {}
foreach header, defines : version_defines
  numbers = []
  if has_cpp and meson.get_compiler('cpp').has_header(header)
    foreach name : defines
      numbers += meson.get_compiler('cpp').get_define(name, prefix: '#include <' + header + '>')
    endforeach
  endif
  versions += {header: '.'.join(numbers)}
endforeach
contents = [
  ['curl', 'curl', curl.version()],
  ['jansson', 'MIT', dependency('jansson').version()],
  ['libev', 'BSD-2-Clause OR GPL-2.0-or-later', versions['ev.h']],
  ['libfyaml', 'MIT', fyaml.version()],
  ['libmicrohttpd', 'LGPL-2.1-or-later', microhttpd.version()],
  has_llhttp ? ['llhttp', 'MIT', versions['llhttp.h']] : ['http-parser', 'MIT', versions['http_parser.h']],
  ['lz4', 'BSD-2-Clause', lz4.version()],
  ['msgpack-c', 'BSL-1.0', msgpack.version()],
  ['openssl', 'Apache-2.0', libssl.version()],
  ['rocksdb', 'Apache-2.0 OR GPL-2.0-only', versions['rocksdb/version.h']],
  ['xxhash', 'BSD-2-Clause', xxhash.version()],
  ['zlib', 'Zlib', zlib.version()],
]
custom_target(
  'contents',
  output: 'weir.spdx.json',
  command: [files('../tools/list-contents'), meson.project_version(), contents, adapter_contents],
  capture: true,
  install: true,
  install_dir: documents,
)
