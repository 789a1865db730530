# For the command and for Node's addon.  The library leaves it out.
schema = []
foreach name, file : {'schema_text': 'schema.sql', 'schema_2_text': 'postgres-2.sql', 'schema_3_text': 'postgres-3.sql',
    'schema_fast_text': 'postgres-fast.sql', 'schema_doubts_text': 'postgres-doubts.sql'}
  schema += custom_target(name,
    input: ['embed.py', '../stores/postgres' / file],
    output: name + '.c',
    command: [find_program('/usr/bin/python3', 'python3'), '@INPUT0@', '@INPUT1@', name, '@OUTPUT@'])
endforeach

schema_part = static_library('idem_schema', 'init.c', 'server.c', 'sql.c', schema,
  include_directories: public_include,
  dependencies: postgres_deps,
  c_args: strict_args,
  pic: true)
