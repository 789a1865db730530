# One fuzzer for each parser.  Its corpus is replayed as a test.  With -Dfuzz=true and clang it becomes a libFuzzer
# program instead, which finds more: scripts/fuzz builds and runs those.
fuzzing = get_option('fuzz')
fuzz_args = fuzzing ? ['-fsanitize=fuzzer-no-link,address,undefined', '-fno-sanitize-recover=undefined'] : []
fuzz_include = [public_include, include_directories('../../src', '../../cli', '../../contracts')]
fuzz_deps = core_deps + redis_deps + postgres_deps + [dependency('zlib'), dependency('libcurl')]

command_parsers = []
foreach name : [
  'io/http_message.c', 'io/jwks_download.c', 'io/message.c', 'io/secrets.c', 'io/text.c',
  'serve/contract.c', 'serve/directive.c', 'serve/environment.c', 'serve/file.c', 'serve/options.c', 'serve/paths.c',
  'serve/print.c', 'serve/processors.c', 'serve/sources.c', 'serve/upstream.c', 'io/words.c',
  'io/nearest.c', 'serve/caller.c', 'serve/origins.c', 'serve/plain.c', 'serve/respell.c', 'serve/route.c',
]
  command_parsers += fuzzing ? files('../../cli' / name) : idem_command.extract_objects(name)
endforeach

# The parsers that no library has.  libFuzzer must see into the libraries, too, so it gets its own build of them.
parsers = static_library('parsers', module_engine_sources, directive_names,
  files('../../cli/doctor/findings.c'),
  files('../../cli/check/change.c', '../../cli/check/fields.c', '../../cli/check/request.c'),
  fuzzing ? command_parsers + idem_sources + token_sources : [],
  objects: fuzzing ? [] : command_parsers,
  include_directories: fuzz_include,
  dependencies: fuzz_deps + [contracts_dep],
  c_args: fuzz_args)
fuzz_deps += [declare_dependency(link_with: parsers)] + (fuzzing ? [] : [tokens_dep, idem_dep])

# Each name has the sources that it needs beside fuzz_NAME.c.
fuzzers = {
  'admin': [],
  'channel': [],
  'check': [],
  'claim': [],
  'content': [],
  'contract': [],
  'doctor': [],
  'doctor_redis': [],
  'engine_json': [],
  'engine_libpq': [],
  'envelope': [],
  'form': [],
  'gzip': [],
  'http_message': [],
  'json': [],
  'jsonrpc': [],
  'key': [],
  'keyset': [],
  'lmdb_file': [],
  'log_line': files('../../cli/io/pool.c', '../../cli/report/entry.c', '../../cli/report/path.c',
    '../../cli/report/table.c'),
  'machine': [],
  'multipart': [],
  'postgres': [],
  'redis_cluster': [],
  'redis_reply': [],
  'redis_resp': [],
  'redis_sentinel': [],
  'redis_text': [],
  'response': [],
  'secret_files': [],
  'serve_environment': [],
  'serve_file': [],
  'serve_value': [],
  'token': [],
  'uri': files('uri_postgres.c', 'uri_redis.c'),
}

module_fuzzers = {}
if not get_option('nginx').disabled()
  module_fuzzers = {'answer': [], 'directives': [], 'gateway_headers': [], 'gateway_state': [], 'headers': [],
                    'route': [], 'whole': []}
  module_parsers = []
  foreach name : [
    'base/argument.c', 'base/fields.c', 'base/text.c',
    'gateway/headers.c', 'gateway/state.c', 'gateway/upstream.c',
    'request/jsonrpc.c',
    'response/grpc.c', 'response/route.c', 'response/template.c', 'response/whole.c',
    'scope/trust.c',
    'setup/answers.c', 'setup/conf.c', 'setup/contract.c', 'setup/defaults.c', 'setup/directives.c', 'setup/expressions.c',
    'setup/namespace.c', 'setup/scope.c', 'setup/statuses.c', 'setup/values.c',
    'stores/directive.c', 'stores/log.c', 'stores/uri.c',
    'token/cache.c', 'token/conf.c', 'token/source.c',
  ]
    module_parsers += fuzzing ? files('../../nginx' / name) : nginx_module.extract_objects(name)
  endforeach
  module_dep = declare_dependency(
    dependencies: [nginx_dep, contracts_dep],
    link_with: static_library('module_parsers', 'module.c', 'module_conf.c', fuzzing ? module_parsers : [],
      objects: fuzzing ? [] : module_parsers,
      include_directories: fuzz_include,
      dependencies: fuzz_deps + [nginx_dep],
      c_args: fuzz_args + ['-D_GNU_SOURCE']))
endif

# A parser's file may have other functions, which need nginx or the rest of the command.  No fuzzer calls them.
# If one jumps to address 0, its parser needs a further source here, or a stand-in in module*.c.
fuzz_link_args = ['-no-pie', '-Wl,--unresolved-symbols=ignore-in-object-files']

replay = fuzzing ? [] : static_library('replay', 'replay.c',
  include_directories: fuzz_include,
  c_args: ['-Wshadow', '-Wconversion'])

foreach name, sources : fuzzers + module_fuzzers
  of_module = name in module_fuzzers
  program = executable((fuzzing ? 'fuzz_' : 'replay_') + name,
    'fuzz_' + name + '.c', sources,
    include_directories: fuzz_include,
    dependencies: (of_module ? [module_dep] : []) + fuzz_deps,
    c_args: fuzz_args + (of_module ? ['-D_GNU_SOURCE'] : ['-Wshadow', '-Wconversion']),
    link_whole: replay,
    link_args: fuzz_link_args + (fuzzing ? ['-fsanitize=fuzzer,address,undefined'] : []))
  if not fuzzing
    test('fuzz ' + name, program, args: meson.current_source_dir() / 'corpus' / name, suite: ['fuzz', 'release'])
  endif
endforeach
