# The compiled files of the npm package. Only "make npm" builds them, so that nothing else needs Node or clang.

# After the system's headers, because Node has OpenSSL's too.
node_args = strict_args + ['-idirafter/usr/include/node', '-idirafter/usr/local/include/node']

addon = static_library('addon', 'src/addon.c', 'src/init.c', 'src/schema.c', 'src/summary.c', 'link/streams.c', '../src/host/operator.c',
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

# Only the second addon needs libpq. lib/binding.js loads it when a PostgreSQL store is opened.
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

# Through env, so that clang is looked for only when it runs.
env_program = find_program('env')
wasm_clang = ['clang', '--target=wasm32-wasi']
wasm_compiler = generator(env_program,
  arguments: wasm_clang + strict_args + (get_option('werror') ? ['-Werror'] : []) + [
    '-std=gnu11', '-O1', '-Wall', '-Wextra', '-mmutable-globals',
    # The memory store counts in 64 bits, and has 1 GB at most here.
    '-Wno-shorten-64-to-32', '-Wno-tautological-constant-out-of-range-compare',
    '-I', meson.project_source_root() / 'include', '-isystem', meson.current_source_dir() / 'wasm/include',
    '-I', meson.project_build_root() / 'contracts',
    '-MD', '-MF', '@DEPFILE@', '-c', '@INPUT@', '-o', '@OUTPUT@'],
  depends: contract_texts,
  depfile: '@BASENAME@.d',
  output: '@BASENAME@.o')

wasm_sources = portable_sources + admin_sources + server_sources + files(
  'src/schema.c',
  'wasm/addresses.c',
  'wasm/descriptors.c',
  'wasm/libpq.c',
  'wasm/module.c',
  'wasm/offload.c',
  'wasm/resp.c',
  'wasm/stream.c',
  'wasm/system.c',
  'wasm/threads.c',
  '../contracts/contracts.c',
  '../src/host/operator.c',
  '../src/schema/init.c',
  '../src/schema/server.c',
  '../src/schema/sql.c',
  '../src/stores/address.c',
  '../src/stores/doubts.c',
  '../src/stores/encryption/cipher.c',
  '../src/stores/encryption/keyring.c',
  '../src/stores/encryption/store.c',
  '../src/stores/kinds.c',
  '../src/stores/open.c',
  '../src/stores/options.c',
  '../src/stores/report.c',
)
# wasm/ has its own stream.c, and only services in C use transaction.c.
foreach source : redis_sources + postgres_sources
  if import('fs').name(source) not in ['stream.c', 'transaction.c']
    wasm_sources += source
  endif
endforeach

linked_wasm = custom_target('linked.wasm',
  input: [wasm_compiler.process(wasm_sources, preserve_path_from: meson.project_source_root()), schema],
  output: 'linked.wasm',
  # Up to 2 GB, JavaScript sees no address as negative.
  command: [env_program, wasm_clang, '-mexec-model=reactor', '@INPUT@', '-o', '@OUTPUT@',
    '-Wl,--stack-first,-z,stack-size=1048576,--max-memory=2147483648,--wrap=open,--wrap=access',
    '-Wl,--export=malloc,--export=free,--export=__stack_pointer,--export-table'])

# Asyncify lets a thread be suspended (wasm/turns.h). It follows only direct calls, which keeps requests fast.
# So the list names the functions whose calls through a pointer may wait: offloaded work, and the closing of a store.
node_files += custom_target('idem.wasm',
  input: linked_wasm,
  output: 'idem.wasm',
  command: [env_program, 'wasm-opt', '@INPUT@', '-o', '@OUTPUT@', '--strip-dwarf', '--asyncify',
    '--pass-arg=asyncify-imports@env.await_turn', '--pass-arg=asyncify-ignore-indirect',
    '--pass-arg=asyncify-addlist@run_offloaded,*close*'])

alias_target('node-files', node_files)
