# Only the headers: gateway.c loads the library when it is needed.
microhttpd = dependency('libmicrohttpd', version: '>=0.9.71', include_type: 'system')

serve_library = static_library(
  'weir-serve',
  files('expiry.c', 'gateway.c', 'listener.c', 'relay.c', 'request_head.c', 'response.c', 'serve.c'),
  link_with: cli_library,
  dependencies: [microhttpd.partial_dependency(compile_args: true, includes: true), libweir_static, text],
)
