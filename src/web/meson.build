# Only these need zlib, so Node's addon leaves them out.
web_sources = files(
  '../formats/gzip.c',
  'bridge.c',
  'call.c',
  'copy.c',
  'line.c',
  'match.c',
  'prepare.c',
  'routes.c',
  'service.c',
  'unrouted.c',
  'web.c',
)
