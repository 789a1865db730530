# One fuzzer for each parser.  Its corpus is replayed as a test; with -Dfuzz=true and clang it also becomes a
# libFuzzer program that finds more:  CC=clang meson setup build-fuzz -Dfuzz=true -Dnginx=disabled
fuzz_sanitizers = ['-fsanitize=fuzzer,address,undefined', '-fno-sanitize-recover=undefined']

maths = cc.find_library('m', required: false)

module_engine_dep = declare_dependency(
  link_with: static_library('module_engine', module_engine_sources, include_directories: public_include, c_args: strict_args),
  dependencies: dependency('zlib'))

foreach name : ['key', 'json', 'response', 'keyset', 'token', 'form', 'gzip', 'jsonrpc', 'multipart']
  test('fuzz ' + name, executable('replay_' + name, 'fuzz_' + name + '.c', 'replay.c',
    dependencies: [tokens_dep, module_engine_dep, idem_dep, maths],
    c_args: ['-Wshadow', '-Wconversion']),
    args: meson.current_source_dir() / 'corpus' / name,
    suite: 'fuzz')
  if get_option('fuzz')
    executable('fuzz_' + name, 'fuzz_' + name + '.c', idem_sources, token_sources, module_engine_sources,
      include_directories: public_include,
      dependencies: core_deps + redis_deps + postgres_deps + [dependency('zlib')],
      c_args: fuzz_sanitizers,
      link_args: fuzz_sanitizers)
  endif
endforeach
