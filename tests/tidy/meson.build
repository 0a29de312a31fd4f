# Rules that a script can check. Each test also proves that it notices a bad sample.
tidy_tests = [
  'alarms',
  'calls',
  'circles',
  'error_texts',
  'exception_rates',
  'format',
  'headers',
  'includes',
  'install_deps',
  'javascript',
  'lengths',
  'limits',
  'links',
  'machine',
  'man',
  'names',
  'old_versions',
  'performance',
  'python',
  'ruff',
  'runner',
  'shell',
]

foreach name : tidy_tests
  test(
    'tidy-' + name,
    python,
    args: files('test_' + name + '.py'),
    protocol: 'tap',
    suite: name in ['javascript', 'python', 'ruff'] ? 'lint' : 'tidy',
    timeout: 300,
  )
endforeach

# Of the objects of this build.
test(
  'tidy-purity',
  python,
  args: [files('test_purity.py'), meson.project_build_root()],
  protocol: 'tap',
  depends: [server, weir, weir_shared],
  suite: 'purity',
  timeout: 120,
)

# Of the jobs of this build. Without libweir-json, a build rightly leaves out that library's tests.
if json_dependency.found()
  test(
    'tidy-jobs',
    python,
    args: [files('test_jobs.py'), meson.project_build_root()],
    protocol: 'tap',
    suite: 'tidy',
    timeout: 120,
  )
endif

# tidy-format looks only at changed files.
test(
  'tidy-format-all',
  python,
  args: [files('test_format.py'), meson.project_source_root()],
  protocol: 'tap',
  suite: 'lint',
  timeout: 300,
)

# Of the commands that this build compiles with.
test(
  'tidy-clang-tidy',
  python,
  args: [files('test_clang_tidy.py'), meson.project_build_root()],
  protocol: 'tap',
  suite: ['lint', 'background'],
  timeout: 600,
)
