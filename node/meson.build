# The compiled files of the npm package. Only "make npm" builds them, so that nothing else needs Node.

# After the system's headers, because Node has OpenSSL's too.
node_args = strict_args + ['-idirafter/usr/include/node', '-idirafter/usr/local/include/node']

addon = static_library('addon', 'src/addon.c', 'src/init.c', 'src/summary.c', 'src/trust.c', 'link/streams.c',
  '../src/host/census.c', '../src/host/metrics.c', '../src/host/operator.c', '../src/schema/task.c',
  dependencies: jansson.partial_dependency(compile_args: true),
  include_directories: public_include,
  c_args: node_args,
  pic: true,
  build_by_default: false)

# Objects, because Meson would link a library's shared dependencies too. OpenSSL comes from Node.
addon_objects = []
foreach part : [addon, parts['core'], parts['admin'], parts['shared'], parts['server'], parts['redis']]
  addon_objects += part.extract_all_objects(recursive: false)
endforeach

# Only the second addon needs libpq. lib/engine/binding.js loads it when a PostgreSQL store is opened.
postgres_objects = [parts['postgres'].extract_all_objects(recursive: false), schema_part.extract_all_objects(recursive: false)]
node_files = []
foreach name, has_postgres : {'idem': false, 'idem-postgres': true}
  node_files += shared_module(name, has_postgres ? [] : 'link/no_postgres.c',
    name_prefix: '',
    name_suffix: 'node',
    objects: addon_objects + (has_postgres ? postgres_objects : []),
    include_directories: public_include,
    dependencies: [threads] + (has_postgres ? [libpq] : []),
    c_args: strict_args,
    link_args: [
      '-l:libhiredis.a', '-l:liblmdb.a', '-l:libjansson.a', '-lm',
      '-Wl,--wrap=stdin,--wrap=stderr', # see link/streams.c
      '-Wl,--gc-sections,--version-script=' + meson.current_source_dir() / 'link/exports.map',
      '-Wl,-z,relro,-z,now', # a missing symbol fails the loading, and not a request
      '-Wl,-z,nodelete', # its threads may outlive the worker that loaded it
    ],
    link_depends: 'link/exports.map',
    build_by_default: false)
endforeach

node_files += shared_module('openssl', 'link/openssl.c',
  name_prefix: '',
  name_suffix: 'node',
  dependencies: cc.find_library('dl', required: false),
  c_args: node_args,
  build_by_default: false)

alias_target('node-files', node_files, wasm_engine)
