fuzz_node = declare_dependency(sources: files('fuzz_node.c'), dependencies: [frontend, storage])

# The target 'noun' is fuzz_<noun>.c with the seeds in corpus/<noun>, and the libraries it links.
# With -Dfuzzers=true (clang) each is a libFuzzer program, run for a moment as a test and for hours
# by hand; without, fuzz_main.c runs the seeds through it.
fuzz_targets = {
  'access_event': [model],
  'archive_file': [cli],
  'authority': [login],
  'backup_object': [text],
  'chunk': [model],
  'client': [client_core],
  'derived_token': [model],
  'event': [model],
  'event_id': [model],
  'event_json': [text],
  'frame': [wire],
  'glob': [model],
  'http': [fuzz_node],
  'jwt': [login],
  'key_set': [login],
  'login_terms': [model],
  'member_event': [model],
  'mqtt': [fuzz_node],
  'mqtt_codec': [frontend, text],
  'msgpack': [client_core],
  'peer': [wire],
  'posting': [storage],
  'reply': [wire],
  'request': [wire],
  'resp': [fuzz_node],
  'resp_parser': [frontend],
  's3_answer': [cli],
  'slice': [model],
  'statement': [cli],
  'subscription_event': [model],
  'transaction_json': [text],
  'version_vector': [model],
  'weir': [client_core],
}
if json_dependency.found()
  fuzz_targets += {'json': [libweir_json]}
endif

foreach name, dependencies : fuzz_targets
  source = files('fuzz_' + name + '.c')
  corpus = meson.current_source_dir() / 'corpus' / name
  if get_option('fuzzers')
    program = executable(
      'fuzz_' + name,
      source,
      dependencies: dependencies,
      include_directories: root_include,
      c_args: '-fsanitize=fuzzer',
      link_args: '-fsanitize=fuzzer',
    )
    test(
      'fuzz' / name,
      program,
      args: [
        '-runs=20000',
        '-max_total_time=20',
        '-max_len=2048',
        '-timeout=10',
        '-error_exitcode=1', # meson takes the default, 77, for a skipped test
        '-verbosity=0',
        '-create_missing_dirs=1',
        '-artifact_prefix=' + meson.current_build_dir() + '/',
        meson.current_build_dir() / 'found' / name, # new inputs go into the first folder
        corpus,
      ],
      suite: 'fuzz',
      timeout: 60,
    )
  else
    program = executable(
      'fuzz_' + name,
      [source, files('fuzz_main.c')],
      dependencies: dependencies,
      include_directories: root_include,
    )
    test('fuzz' / name, program, args: corpus, protocol: 'tap', suite: 'fuzz')
  endif
  if name == 'http'
    http_fuzzer = program # test_llhttp.py links it again
  endif
endforeach
