# Every store is held to one suite, conformance/; what is particular to a store has tests of its own.
# The time limits only end what hangs: under the sanitizers, on a busy disk, some take minutes.
# `make sweep` runs the suites 'redis' and 'postgres' over other versions of those servers, too.
store_test_args = ['-Wshadow', '-Wconversion']
schema_arg = '-DIDEM_POSTGRES_SCHEMA="@0@"'.format(meson.project_source_root() / 'src/stores/postgres/schema.sql')

store_tools = static_library('store_tools', [
    'tools/actor.c',
    'tools/certificates.c',
    'tools/charges.c',
    'tools/crowd.c',
    'servers/cuts.c',
    'tools/hasty_loop.c',
    'tools/lmdb_world.c',
    'memory_world.c',
    'servers/nomem.c',
    'tools/pooler.c',
    'tools/postgres_connections.c',
    'tools/postgres_server.c',
    'tools/proxy.c',
    'tools/race.c',
    'tools/redis_server.c',
    'tools/server_scene.c',
    'tools/server_world.c',
    'shim.c',
  ],
  dependencies: [idem_dep, cmocka, libpq],
  c_args: store_test_args + schema_arg)

conformance = static_library('conformance', [
    'conformance/conformance.c',
    'conformance/handles.c',
    'conformance/hints.c',
    'conformance/lost_answers.c',
    'conformance/payloads.c',
    'conformance/scans.c',
    'conformance/times.c',
    'conformance/transitions.c',
  ],
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args)

foreach name : ['lmdb', 'memory']
  test(name, executable('test_' + name + '_conformance', 'conformance/test_' + name + '.c',
    link_with: [conformance, store_tools],
    dependencies: [idem_dep, cmocka],
    c_args: store_test_args),
    suite: 'conformance', timeout: 300)
endforeach

# A server's clock cannot be moved, so that most of its time is slept: these begin first.
server_conformance = executable('test_server_conformance', 'conformance/test_server.c',
  link_with: [conformance, store_tools],
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args)
foreach name : ['postgres', 'redis']
  test(name, server_conformance, args: name, suite: ['conformance', name], timeout: 300, priority: 10)
endforeach

test('pooled postgres', executable('test_pooled_postgres_conformance', 'conformance/test_pooled_postgres.c',
  link_with: [conformance, store_tools],
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args),
  suite: ['stores', 'postgres'], timeout: 300, priority: 10)

# For a build with -Db_sanitize=thread.
foreach name : ['lmdb', 'memory', 'postgres', 'redis']
  test(name + ' threads', executable('test_' + name + '_threads', name / 'test_threads.c',
    link_with: store_tools,
    dependencies: [idem_dep, cmocka, threads],
    c_args: store_test_args),
    suite: ['threads', 'counts'], timeout: 300)
endforeach

# What blocks, on a thread of its own.
test('offload', executable('test_offload', 'common/test_offload.c',
  dependencies: [idem_dep, cmocka, threads],
  c_args: store_test_args),
  suite: ['stores', 'threads'], timeout: 180)

# The lock of processes that may be killed.
test('shared lock', executable('test_shared_lock', 'common/test_shared_lock.c',
  dependencies: [idem_dep, cmocka, threads],
  c_args: store_test_args),
  suite: 'stores', timeout: 180)

# The board by which stores tell other processes of changes.
test('wake', executable('test_wake', 'common/test_wake.c',
  link_with: store_tools,
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args),
  suite: 'stores', timeout: 180)

# Any store, while its users are killed.
foreach name : ['lmdb', 'memory', 'postgres', 'redis']
  test(name + ' kills', executable('test_' + name + '_kills', [name / 'test_kills.c', 'tools/kills.c'],
    link_with: store_tools,
    dependencies: [idem_dep, cmocka, hiredis],
    c_args: store_test_args),
    suite: ['stores', 'counts'], timeout: 300)
endforeach

foreach name : ['expiry', 'full', 'places', 'refused', 'room', 'scan', 'wake']
  test('memory ' + name, executable('test_memory_' + name, 'memory/test_' + name + '.c',
    link_with: store_tools,
    dependencies: [idem_dep, cmocka],
    c_args: store_test_args),
    suite: 'stores', timeout: 180)
endforeach

foreach name : ['full', 'index', 'refused', 'scan']
  test('lmdb ' + name, executable('test_lmdb_' + name, 'lmdb/test_' + name + '.c',
    link_with: store_tools,
    dependencies: [idem_dep, cmocka, threads],
    c_args: store_test_args),
    suite: ['stores'] + (name == 'full' ? ['sweep'] : []), timeout: 180)
endforeach

# The Redis store, over a server of its own and the faults it can have.
foreach name, seconds : {'cuts': 180, 'outage': 120, 'cells': 60, 'masters': 60, 'replicas': 60, 'tls': 120,
    'uri': 30, 'wakes': 60}
  test('redis ' + name, executable('test_redis_' + name, 'redis/test_' + name + '.c',
    link_with: store_tools,
    dependencies: [idem_dep, cmocka, hiredis],
    c_args: store_test_args),
    suite: ['stores', 'redis'] + {'cuts': ['sweep'], 'tls': ['counts']}.get(name, []), timeout: seconds,
    priority: name == 'cuts' ? 10 : 0)
endforeach

# The PostgreSQL store likewise.
foreach name, seconds : {'connections': 60, 'failover': 120, 'hosts': 120, 'outage': 180, 'refused': 60, 'replication': 120,
    'settings': 60, 'table': 120, 'tls': 120, 'transaction': 120}
  test('postgres ' + name, executable('test_postgres_' + name, 'postgres/test_' + name + '.c',
    link_with: store_tools,
    dependencies: [idem_dep, cmocka],
    c_args: store_test_args),
    suite: ['stores', 'postgres'] + (name in ['failover', 'settings'] ? ['sweep'] : []), timeout: seconds)
endforeach

postgres_cuts = executable('test_postgres_cuts', 'postgres/test_cuts.c',
  link_with: store_tools,
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args)
foreach part : ['1/4', '2/4', '3/4', '4/4']
  test('postgres cuts ' + part, postgres_cuts, env: {'IDEM_CASES': part},
    suite: ['stores', 'cuts', 'sweep'], timeout: 900, priority: 10)
endforeach

test('lmdb clock', executable('test_lmdb_clock', 'lmdb/test_clock.c',
  link_with: store_tools,
  link_args: ['-Wl,--wrap=idem_lmdb_boot', '-Wl,--wrap=idem_lmdb_uptime_ms'],
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args),
  suite: 'stores', timeout: 180)

# Over a disk that is cut off or fails: LMDB's writes come to the test's own functions.
dl = cc.find_library('dl', required: false)
foreach name : ['disk', 'power']
  test('lmdb ' + name, executable('test_lmdb_' + name, ['lmdb/test_' + name + '.c', 'lmdb/disk.c'],
    link_with: store_tools,
    link_args: '-Wl,--export-dynamic',
    dependencies: [idem_dep, cmocka, threads, dl],
    c_args: store_test_args),
    suite: ['stores', 'counts'], timeout: 300)
endforeach

# The store once more, with points at which it can be killed.
test('memory points', executable('test_memory_points', [
    'memory/test_points.c',
    '../../src/stores/memory/cells.c',
    '../../src/stores/memory/format.c',
    '../../src/stores/memory/lock.c',
    '../../src/stores/memory/pool.c',
    '../../src/stores/memory/store.c',
    '../../src/stores/memory/sweep.c',
    '../../src/stores/memory/verify.c',
    '../../src/stores/wake.c',
  ],
  link_with: store_tools,
  dependencies: [idem_dep, cmocka, threads],
  c_args: store_test_args + ['-DIDEM_MEMORY_POINTS']),
  suite: ['stores', 'counts'], timeout: 300)

# Every allocation fails once.
foreach name, functions : {'lmdb': ['malloc', 'calloc', 'strdup'], 'memory': ['malloc', 'calloc', 'realloc'],
    'redis': ['malloc', 'calloc', 'realloc', 'strdup']}
  wraps = []
  foreach function : functions
    wraps += '-Wl,--wrap=' + function
  endforeach
  test(name + ' nomem', executable('test_' + name + '_nomem', name / 'test_nomem.c',
    link_with: store_tools,
    dependencies: [idem_dep, cmocka],
    link_args: wraps,
    c_args: store_test_args),
    suite: 'stores', timeout: 120)
endforeach

# Here the program's own malloc(3) stands before the C library's, for libpq too.
test('postgres nomem', executable('test_postgres_nomem', 'postgres/test_nomem.c',
  link_with: store_tools,
  link_args: '-Wl,--export-dynamic',
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args),
  suite: ['stores', 'sweep'], timeout: 300)

# The guard over a store that fails at every one of its calls.
test('shim', executable('test_shim', 'common/test_shim.c',
  link_with: store_tools,
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args),
  suite: 'stores', timeout: 180)

# The suite itself, with a store that never answers at once.
test('late memory', executable('test_shim_conformance', 'conformance/test_shim.c',
  link_with: [conformance, store_tools],
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args),
  suite: 'stores', timeout: 180)
