server_sources = files(
  'call.c',
  'condition.c',
  'connection.c',
  'follow.c',
  'index.c',
  'opening.c',
  'password.c',
  'recheck.c',
  'resolve.c',
  'store.c',
  'thaw.c',
  'watch.c',
)
