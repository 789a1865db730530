status_sources = files(
  'handler.c',
  'json.c',
  'keys.c',
  'metrics.c',
  'page.c',
  'progress.c',
  'round.c',
)
