# A scripted service behind the adapter, for tests/e2e/library/test_microhttpd.py, and races that the sanitizers watch.
adapter_libraries = [libidem_microhttpd, libidem]

service_tools = static_library('service_tools', 'client.c', 'daemon.c', 'script.c',
  include_directories: public_include,
  dependencies: [microhttpd, libz, threads],
  c_args: store_test_args)

executable('mhd_service', 'differential.c', 'service.c',
  include_directories: public_include,
  link_with: [service_tools, adapter_libraries],
  dependencies: [microhttpd, threads],
  c_args: store_test_args)

test('microhttpd races', executable('test_mhd_races', 'test_races.c',
  include_directories: public_include,
  link_with: [service_tools, adapter_libraries],
  dependencies: [microhttpd, cmocka, threads],
  c_args: store_test_args),
  suite: ['microhttpd', 'threads'], timeout: 180)

# Statically, so that the linker can put itself between the libraries and the allocator.
test('microhttpd nomem', executable('test_mhd_nomem', 'test_nomem.c',
  link_with: service_tools,
  link_args: failing_allocations,
  dependencies: [idem_microhttpd_dep, cmocka],
  c_args: store_test_args),
  suite: 'microhttpd', timeout: 180)

test('microhttpd transaction', executable('test_mhd_transaction', 'test_transaction.c',
  link_with: [service_tools, store_tools],
  dependencies: [idem_microhttpd_dep, cmocka, libpq],
  c_args: store_test_args),
  suite: 'microhttpd', timeout: 180)
