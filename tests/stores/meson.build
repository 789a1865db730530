# conformance/   the suite that every store passes
# servers/       cases that run over both Redis and PostgreSQL
# memory/, lmdb/, redis/, postgres/   what only that store has
# common/        parts that several stores use
# tools/         servers, users and faults for all of these
#
# The time limits only end what hangs: under the sanitizers, on a busy disk, some take minutes.
# The parts 'newest' and 'versions' run the suites 'redis' and 'postgres' over other versions of those servers, too.
store_test_args = ['-Wshadow', '-Wconversion']
schema_arg = '-DIDEM_POSTGRES_SCHEMA="@0@"'.format(meson.project_source_root() / 'src/stores/postgres/schema.sql')

store_tools = static_library('store_tools', [
    'lmdb/bench.c',
    'servers/cuts.c',
    'servers/nomem.c',
    'servers/recheck.c',
    'tools/actor.c',
    'tools/certificates.c',
    'tools/charges.c',
    'tools/crowd.c',
    'tools/hasty_loop.c',
    'tools/kills.c',
    'tools/lmdb_world.c',
    'tools/memory_world.c',
    'tools/pooler.c',
    'tools/postgres_connections.c',
    'tools/postgres_server.c',
    'tools/process.c',
    'tools/proxy.c',
    'tools/race.c',
    'tools/redis_server.c',
    'tools/server_scene.c',
    'tools/server_world.c',
    'tools/shim.c',
  ],
  dependencies: [idem_dep, cmocka, hiredis, libpq],
  c_args: store_test_args + schema_arg)

conformance = static_library('conformance', [
    'conformance/conformance.c',
    'conformance/handles.c',
    'conformance/hints.c',
    'conformance/lost_answers.c',
    'conformance/payloads.c',
    'conformance/riders.c',
    'conformance/scans.c',
    'conformance/times.c',
    'conformance/transitions.c',
  ],
  dependencies: [idem_dep, cmocka],
  c_args: store_test_args)

store_program = {
  'link_with': [conformance, store_tools],
  'dependencies': [idem_dep, cmocka, hiredis, threads, cc.find_library('dl', required: false)],
}

programs = {}
foreach name : ['lmdb', 'memory', 'pooled_postgres', 'server']
  programs += {name: executable(f'test_@name@_conformance', f'conformance/test_@name@.c',
    c_args: store_test_args, kwargs: store_program)}
endforeach
# The cross builds have no SQLite library.
sqlite = dependency('sqlite3', required: get_option('tests'))
if sqlite.found()
  sqlite_conformance = executable('test_sqlite_conformance',
    ['conformance/test_sqlite.c', '../../wasm/sqlite/sql.c', '../../wasm/sqlite/store.c', '../../wasm/sqlite/trouble.c'],
    c_args: store_test_args, link_with: store_program['link_with'],
    dependencies: store_program['dependencies'] + sqlite)
  test('sqlite', sqlite_conformance, suite: 'conformance', timeout: 300)
endif
test('lmdb', programs['lmdb'], suite: 'conformance', timeout: 300)
test('memory', programs['memory'], suite: 'conformance', timeout: 300)
test('late memory', programs['memory'], args: 'late', suite: 'stores', timeout: 180)
# A server's clock cannot be moved, so these sleep most of the time and begin first.
foreach name : ['postgres', 'redis']
  test(name, programs['server'], args: name, suite: ['conformance', name], timeout: 300, priority: 10)
endforeach
test('redis in batches', programs['server'], args: 'redis-batches', suite: ['stores', 'redis', 'release'], timeout: 300, priority: 10)
test('pooled postgres', programs['pooled_postgres'], suite: ['stores', 'postgres', 'release'], timeout: 300, priority: 10)
test('pooled postgres no-fast-path', programs['pooled_postgres'], args: 'no-fast-path',
  suite: ['stores', 'postgres', 'release'], timeout: 300, priority: 10)

# The test's own functions replace the C library's, in shared libraries too: writes for LMDB, malloc(3) for libpq.
interposed = ['-Wl,--export-dynamic']
on_test_disk = interposed + ['-Wl,--wrap=idem_lmdb_flush_choose']
# The memory store once more, with points at which it can be killed.
memory_with_points = files(
  '../../src/stores/memory/cells.c',
  '../../src/stores/memory/format.c',
  '../../src/stores/memory/lock.c',
  '../../src/stores/memory/pool.c',
  '../../src/stores/memory/store.c',
  '../../src/stores/memory/sweep.c',
  '../../src/stores/memory/verify.c',
  '../../src/stores/wake.c',
)

# The test 'FOLDER NAME' is FOLDER/test_NAME.c; for a store on a server, together with servers/test_NAME.c.
# Its suite is 'stores' and its limit 180 seconds, unless its line says otherwise.
# The suites 'ci', 'release' and 'sweep' are later tiers, for what takes long or needs root.
# The suite 'threads' is for a build with -Db_sanitize=thread.
racing = {'suite': ['threads', 'counts'], 'timeout': 300}
counted = {'suite': ['stores', 'counts'], 'timeout': 300}
killing = counted + {'suite': ['stores', 'counts', 'ci']}
counted_at_length = counted + {'suite': ['stores', 'counts', 'release']}
nomem = {'link_args': failing_allocations, 'timeout': 120}
of_redis = ['stores', 'redis']
of_postgres = ['stores', 'postgres']
store_tests = {
  'common': {
    'offload': {'suite': ['stores', 'threads']},
    'shared lock': {},
    'shim': {},
    'wake': {},
  },
  'memory': {
    'expiry': {'suite': ['stores', 'release']},
    'full': {},
    'kills': killing,
    'nomem': nomem,
    'places': {},
    'points': counted_at_length + {'sources': memory_with_points, 'c_args': ['-DIDEM_MEMORY_POINTS']},
    'refused': {},
    'room': {},
    'scan': {},
    'threads': racing,
    'wake': {},
  },
  'lmdb': {
    'clock': {'link_args': ['-Wl,--wrap=idem_lmdb_boot', '-Wl,--wrap=idem_lmdb_uptime_ms']},
    'damaged': {},
    'disk': counted + {'sources': ['lmdb/disk.c'], 'link_args': on_test_disk},
    'flush': {},
    'full': {'suite': ['stores', 'sweep']},
    'gather': {'link_args': ['-Wl,--wrap=idem_lmdb_uptime_us,--wrap=nanosleep']},
    'index': {},
    'kills': killing,
    'nomem': nomem,
    'owner': {'suite': ['stores', 'release']},
    'pages': {'link_args': interposed},
    'platform': {},
    'power': counted_at_length + {'sources': ['lmdb/disk.c'], 'link_args': on_test_disk},
    'refused': {},
    'replaced': {'suite': ['stores', 'release']},
    'scan': {},
    'team': {'sources': ['lmdb/disk.c'], 'link_args': on_test_disk + [
      '-Wl,--wrap=idem_lmdb_team_join,--wrap=idem_lmdb_team_lead,--wrap=idem_lmdb_team_take,--wrap=idem_lmdb_team_answer',
      '-Wl,--wrap=idem_lmdb_team_wait']},
    'threads': racing,
    'unfinished': {'suite': ['stores', 'threads'], 'link_args': [
      '-Wl,--wrap=idem_lmdb_unfinished_add,--wrap=idem_lmdb_unfinished_remove,--wrap=mdb_put',
      '-Wl,--wrap=idem_lmdb_uptime_ms,--wrap=idem_lmdb_window_open']},
    'weekend': {'link_args': ['-Wl,--wrap=idem_lmdb_move_due_locks,--wrap=idem_lmdb_sweep']},
  },
  'redis': {
    'batches': {'suite': of_redis, 'timeout': 120},
    'cells': {'suite': of_redis, 'timeout': 60},
    'cuts': {'suite': of_redis + 'sweep', 'priority': 10},
    'kills': killing,
    'masters': {'suite': of_redis, 'timeout': 60},
    'nomem': nomem,
    'outage': {'suite': of_redis, 'timeout': 120},
    'recheck': {'suite': of_redis, 'timeout': 120},
    'replicas': {'suite': of_redis, 'timeout': 60},
    'threads': racing,
    'sharing': {'suite': of_redis, 'timeout': 60},
    'tls': {'suite': of_redis + ['counts', 'release'], 'timeout': 600},
    'uri': {'suite': of_redis, 'timeout': 30},
    'wakes': {'suite': of_redis, 'timeout': 60},
  },
  'postgres': {
    'connections': {'suite': of_postgres, 'timeout': 60},
    'cuts': {'suite': ['stores', 'cuts', 'sweep'], 'timeout': 900, 'priority': 10, 'shares': 4},
    'failover': {'suite': of_postgres + 'sweep', 'timeout': 120},
    'hosts': {'suite': of_postgres + 'release', 'timeout': 120},
    'kills': killing,
    'login': {'suite': of_postgres, 'timeout': 60},
    'nomem': {'suite': ['stores', 'sweep'], 'timeout': 300, 'link_args': interposed},
    'outage': {'suite': of_postgres + 'release'},
    'recheck': {'suite': of_postgres + 'release', 'timeout': 120},
    'refused': {'suite': of_postgres, 'timeout': 60},
    'replication': {'suite': of_postgres + 'release', 'timeout': 120},
    'settings': {'suite': of_postgres + 'sweep', 'timeout': 60},
    'sharing': {'suite': of_postgres, 'timeout': 60},
    'table': {'suite': of_postgres + 'release', 'timeout': 120},
    'threads': racing + {'suite': ['threads', 'counts', 'release']},
    'tls': {'suite': of_postgres, 'timeout': 120},
    'transaction': {'suite': of_postgres + 'release', 'timeout': 120},
  },
}

foreach folder, its_tests : store_tests
  foreach topic, given : its_tests
    name = folder == 'common' ? topic : f'@folder@ @topic@'
    sources = given.get('sources', [])
    foreach place : folder in ['redis', 'postgres'] ? [folder, 'servers'] : [folder]
      source = place / 'test_' + topic.underscorify() + '.c'
      sources += import('fs').exists(source) ? [source] : []
    endforeach
    program = executable('test_' + name.underscorify(), sources,
      c_args: store_test_args + given.get('c_args', []) + '-DON_REDIS=@0@'.format(folder == 'redis'),
      link_args: given.get('link_args', []),
      kwargs: store_program)
    # The shares of a long test run side by side.
    shares = given.get('shares', 1)
    foreach share : range(1, shares + 1)
      test(shares > 1 ? f'@name@ @share@/@shares@' : name, program,
        env: shares > 1 ? {'IDEM_CASES': f'@share@/@shares@'} : {},
        suite: given.get('suite', 'stores'), timeout: given.get('timeout', 180), priority: given.get('priority', 0))
    endforeach
  endforeach
endforeach
