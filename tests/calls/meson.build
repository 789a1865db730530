# Calls that wait, over the stores that need no server, and one that does.
calls_tools = static_library('calls_tools', 'service.c',
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args)

test('calls', executable('test_calls', 'test_calls.c',
  link_with: [calls_tools, store_tools],
  dependencies: [idem_dep, cmocka, threads, hiredis],
  c_args: store_test_args),
  suite: ['calls', 'threads'], timeout: 180)

test('calls transaction', executable('test_calls_transaction', 'test_calls_transaction.c',
  link_with: [calls_tools, store_tools],
  dependencies: [idem_dep, cmocka, threads, libpq],
  c_args: store_test_args),
  suite: 'calls', timeout: 180)

test('calls process', executable('test_calls_process', 'test_calls_process.c',
  link_with: [calls_tools, store_tools],
  dependencies: [idem_dep, cmocka, threads, hiredis, libpq],
  c_args: store_test_args),
  suite: 'calls', timeout: 180)

test('calls threads', executable('test_calls_threads', 'test_calls_threads.c',
  link_with: calls_tools,
  dependencies: [idem_dep, cmocka, threads],
  c_args: store_test_args),
  suite: ['calls', 'threads'], timeout: 180)

test('calls nomem', executable('test_calls_nomem', 'test_calls_nomem.c',
  link_with: calls_tools,
  link_args: failing_allocations,
  dependencies: [idem_dep, cmocka, threads],
  c_args: store_test_args),
  suite: 'calls', timeout: 180)

# For tests/e2e/library/test_service.py.
executable('guarded', 'guarded.c', dependencies: idem_dep, c_args: store_test_args)

# For tests/e2e/stores/test_store_uris.py.
executable('check_uri', 'check_uri.c', dependencies: idem_dep, c_args: store_test_args)
