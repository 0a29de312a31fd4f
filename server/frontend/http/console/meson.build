# The files that the server embeds. The other files here are for the linter and the type checker.
console_files = files(
  'api.js',
  'chart.js',
  'cluster.js',
  'dialogs.js',
  'dom.js',
  'event_panel.js',
  'events.js',
  'folder.js',
  'format.js',
  'glob.js',
  'history.js',
  'icon.svg',
  'index.html',
  'main.js',
  'metrics.js',
  'monitor.js',
  'namespaces.js',
  'overview.js',
  'payload.js',
  'place.js',
  'resource.js',
  'row.js',
  'style.css',
  'subscription.js',
  'subscription_changes.js',
  'subscriptions.js',
  'tail.js',
  'widgets.js',
)
# The Python that runs meson is the system's, even if another one comes first in PATH.
python_with_yaml = import('python').find_installation(modules: ['yaml'])
console_table = custom_target(
  'console-files',
  input: [console_files, meson.project_source_root() / 'docs/openapi.yaml'],
  output: 'console_files.c',
  command: [python_with_yaml, files('../embed-console'), '@OUTPUT@', '@INPUT@'],
)
