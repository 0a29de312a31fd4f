# Programs that use libweir as it is installed: <weir.h> and the shared library, nothing else.
examples = []
foreach name : ['produce', 'consume', 'respond', 'worker']
  examples += executable(name, files(name + '.c'), dependencies: [libweir])
endforeach
examples += executable('bank', files('bank.c'), dependencies: [libweir, dependency('threads')])
examples += executable(
  'loop_poll',
  files('connect.c', 'loop_poll.c'),
  dependencies: [libweir],
  include_directories: root_include,
)
examples += executable(
  'loop_ev',
  files('connect.c', 'loop_ev.c'),
  dependencies: [libweir, ev],
  include_directories: root_include,
  c_args: '-Wno-strict-aliasing', # libev's headers
)
examples += executable('embed', files('embed.c'), dependencies: [libweir, libweir_server])
