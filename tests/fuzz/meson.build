# One fuzzer for each parser.  Its corpus is replayed as a test.  With -Dfuzz=true and clang it becomes a libFuzzer
# program instead, which finds more: scripts/fuzz builds and runs those.
fuzzing = get_option('fuzz')
fuzz_args = fuzzing ? ['-fsanitize=fuzzer-no-link,address,undefined', '-fno-sanitize-recover=undefined'] : []
fuzz_include = [public_include, include_directories('../../src', '../../cli', '../../contracts')]
fuzz_deps = core_deps + redis_deps + postgres_deps + [dependency('zlib'), dependency('libcurl')]

# The parsers that no library has.  libFuzzer must see into the libraries, too, so it gets its own build of them.
parsers = static_library('parsers', module_engine_sources, directive_names, files(
    '../../cli/check/fields.c',
    '../../cli/check/request.c',
    '../../cli/io/http_message.c',
    '../../cli/io/message.c',
    '../../cli/io/secrets.c',
    '../../cli/io/text.c',
    '../../cli/serve/contract.c',
    '../../cli/serve/directive.c',
    '../../cli/serve/file.c',
    '../../cli/serve/options.c',
    '../../cli/serve/print.c',
    '../../cli/serve/sources.c',
    '../../cli/serve/upstream.c',
    '../../cli/serve/words.c',
  ), fuzzing ? idem_sources + token_sources : [],
  include_directories: fuzz_include,
  dependencies: fuzz_deps + [contracts_dep],
  c_args: fuzz_args)
fuzz_deps += [declare_dependency(link_with: parsers)] + (fuzzing ? [] : [tokens_dep, idem_dep])

# Each name has the sources that it needs beside fuzz_NAME.c.
fuzzers = {
  'check': [],
  'claim': [],
  'contract': [],
  'doctor': [],
  'envelope': [],
  'form': [],
  'gzip': [],
  'http_message': [],
  'json': [],
  'jsonrpc': [],
  'key': [],
  'keyset': [],
  'multipart': [],
  'redis_cluster': [],
  'redis_reply': [],
  'redis_sentinel': [],
  'redis_text': [],
  'response': [],
  'secret_files': [],
  'serve_file': [],
  'serve_value': [],
  'token': [],
  'uri': files('uri_postgres.c', 'uri_redis.c'),
}
module_fuzzers = get_option('nginx').disabled() ? {} : {
  'answer': files('../../nginx/response/template.c'),
  'headers': files('../../nginx/base/accept.c', '../../nginx/base/fields.c', '../../nginx/response/trace.c',
                   '../../nginx/token/source.c'),
  'route': files('../../nginx/response/route.c'),
  'whole': files('../../nginx/response/whole.c'),
}

# A parser's file may have other functions, which need nginx or the rest of the command.  No fuzzer calls them.
# If one jumps to address 0, its parser needs a further source here, or a stand-in in module.c.
fuzz_link_args = ['-no-pie', '-Wl,--unresolved-symbols=ignore-in-object-files']

foreach name, sources : fuzzers + module_fuzzers
  of_module = name in module_fuzzers
  program = executable((fuzzing ? 'fuzz_' : 'replay_') + name,
    'fuzz_' + name + '.c', sources, of_module ? 'module.c' : [], fuzzing ? [] : 'replay.c',
    include_directories: fuzz_include,
    dependencies: fuzz_deps + (of_module ? [nginx_dep] : []),
    c_args: fuzz_args + (of_module ? ['-D_GNU_SOURCE'] : ['-Wshadow', '-Wconversion']),
    link_args: fuzz_link_args + (fuzzing ? ['-fsanitize=fuzzer,address,undefined'] : []))
  if not fuzzing
    test('fuzz ' + name, program, args: meson.current_source_dir() / 'corpus' / name, suite: 'fuzz')
  endif
endforeach
