status_sources = files(
  'census.c',
  'doubts.c',
  'handler.c',
  'json.c',
  'keys.c',
  'metrics.c',
  'page.c',
  'progress.c',
  'round.c',
)

status_scripts = files(
  'admin.js',
  'decide.js',
  'elements.js',
  'export.js',
  'groups.js',
  'list.js',
  'numbers.js',
  'page.js',
  'plots.js',
  'routes.js',
  'selection.js',
  'stores.js',
  'tables.js',
  'unfinished.js',
  'verdict.js',
)
