# From here on, `cmocka` brings what test.h declares with it.
cmocka = declare_dependency(
  dependencies: cmocka,
  link_with: static_library('test_support', 'cases.c', 'main.c',
    include_directories: public_include,
    dependencies: cmocka,
    c_args: ['-Wshadow', '-Wconversion']))
