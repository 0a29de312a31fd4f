project(
  'weir',
  'c',
  version: '2.0.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0',
  default_options: [
    'c_std=gnu17',
    'warning_level=2',
    'buildtype=debugoptimized',
    'b_pie=true',
    'b_ndebug=false',
  ],
)

compiler = meson.get_compiler('c')

# Each warning has caught a bug in some C daemon; those that only nag are left out.
# Warnings are errors where the tests run (-Dwerror=true), never for users.
add_project_arguments(
  compiler.get_supported_arguments(
    [
      '-Wcast-align', # misaligned reads of wire bytes
      '-Wdate-time', # builds must be reproducible
      '-Wfloat-equal',
      '-Wformat=2', # format strings that come from outside
      '-Wimplicit-fallthrough=5',
      '-Wlogical-op',
      '-Wmissing-declarations', # a function is static or in a header
      '-Wmissing-prototypes',
      '-Wnested-externs',
      '-Wnull-dereference',
      '-Wold-style-definition',
      '-Wpointer-arith',
      '-Wredundant-decls',
      '-Wshadow',
      '-Wstrict-prototypes',
      '-Wswitch-enum', # a new enum value must be handled everywhere
      '-Wundef',
      '-Wunused-result', # every result is looked at
      '-Wvla', # unbounded stack
      '-Wwrite-strings',
      '-Wno-missing-field-initializers', # zero is a value
      '-Wno-unused-parameter', # callbacks
    ],
  ),
  language: 'c',
)
add_project_arguments('-D_GNU_SOURCE', '-DWEIR_VERSION="' + meson.project_version() + '"', language: 'c')

if get_option('buildtype') != 'debug' and get_option('b_sanitize') == 'none'
  # glibc warns of a level that the compiler cannot give.
  fortify = compiler.has_function('__builtin_dynamic_object_size') ? '3' : '2'
  add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=' + fortify, language: 'c')
  add_project_arguments(
    compiler.get_supported_arguments(
      '-fstack-protector-strong',
      '-fstack-clash-protection',
      '-fcf-protection', # x86 alone has it
    ),
    language: 'c',
  )
  add_project_link_arguments('-Wl,-z,relro', '-Wl,-z,now', '-Wl,-z,noexecstack', language: 'c')
endif

# What fuzz targets link must tell the fuzzer which way it went.
if get_option('fuzzers')
  add_project_arguments('-fsanitize=fuzzer-no-link', language: 'c')
  add_project_link_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

root_include = include_directories('.')

threads = dependency('threads')
xxhash = dependency('libxxhash')
lz4 = dependency('liblz4')
msgpack = dependency('msgpack', 'msgpack-c') # its name in Debian 12, and since
libcrypto = dependency('libcrypto', version: '>=3.0')
libssl = dependency('libssl', version: '>=3.0')

subdir('proto')
subdir('client')
if get_option('client_only')
  subdir_done()
endif
subdir('storage')
subdir('replication')
subdir('server')
subdir('client-cli')
subdir('examples')
subdir('docs/man')
subdir('deploy')
if get_option('tests')
  subdir('tests')
elif get_option('fuzzers')
  subdir('tests/fuzz')
endif
