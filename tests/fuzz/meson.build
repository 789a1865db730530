# One fuzzer for each parser.  Its corpus is replayed as a test; with -Dfuzz=true and clang it also becomes a
# libFuzzer program that finds more:  CC=clang meson setup build-fuzz -Dfuzz=true -Dnginx=disabled
fuzz_sanitizers = ['-fsanitize=fuzzer,address,undefined', '-fno-sanitize-recover=undefined']

maths = cc.find_library('m', required: false)

foreach name : ['key', 'json', 'response', 'keyset', 'token']
  test('fuzz ' + name, executable('replay_' + name, 'fuzz_' + name + '.c', 'replay.c',
    dependencies: [tokens_dep, idem_dep, maths],
    c_args: ['-Wshadow', '-Wconversion']),
    args: meson.current_source_dir() / 'corpus' / name,
    suite: 'fuzz')
  if get_option('fuzz')
    executable('fuzz_' + name, 'fuzz_' + name + '.c', idem_sources, token_sources,
      include_directories: public_include,
      dependencies: core_deps + redis_deps + postgres_deps,
      c_args: fuzz_sanitizers,
      link_args: fuzz_sanitizers)
  endif
endforeach
