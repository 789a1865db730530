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
