# For the command and for Node's addon.  The library leaves it out.
schema_part = static_library('idem_schema', 'init.c', 'server.c', 'sql.c',
  include_directories: public_include,
  dependencies: postgres_deps,
  c_args: strict_args,
  pic: true)
