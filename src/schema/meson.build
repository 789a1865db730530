# For the command and for Node's addon.  The library leaves it out.
schema = []
foreach name, file : {'schema_text': 'schema.sql', 'upgrade_text': 'upgrade.sql'}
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
