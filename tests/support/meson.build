# From here on, `cmocka` brings what test.h declares with it.
cmocka = declare_dependency(
  dependencies: cmocka,
  link_whole: static_library('asan_fork', 'asan_fork.c', c_args: ['-Wshadow', '-Wconversion']),
  link_with: static_library('test_support', 'allocations.c', 'cases.c', 'files.c', 'main.c', 'wrapped_malloc.c',
    include_directories: public_include,
    dependencies: cmocka,
    c_args: ['-Wshadow', '-Wconversion']))

# The linker's arguments for a test that uses allocations.h.
failing_allocations = ['-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup']
