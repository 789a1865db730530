unit_tests = {
  'key': ['test_key.c'],
  'address': ['test_address.c'],
  'channel': ['test_channel.c'],
  'claim': ['test_claim.c'],
  'padding': ['test_padding.c'],
  'fingerprint': ['test_fingerprint.c'],
  'canonical': ['test_canonical.c'],
  'locale': ['test_locale.c'],
  'response': ['test_response.c'],
  'answers': ['test_answers.c'],
  'judge': ['test_judge.c'],
  'probe': ['test_probe.c'],
  'probe workers': ['test_probe_workers.c'],
  'route': ['test_route.c'],
  'step': ['test_step.c'],
  'guard': [
    'guard/world.c',
    'guard/test_commits.c',
    'guard/test_doubts.c',
    'guard/test_execution.c',
    'guard/test_failed_claims.c',
    'guard/test_failed_completions.c',
    'guard/test_former_fingerprints.c',
    'guard/test_former_ids.c',
    'guard/test_keeping.c',
    'guard/test_leases.c',
    'guard/test_leaving.c',
    'guard/test_meter.c',
    'guard/test_pins.c',
    'guard/test_submits.c',
    'guard/test_tenants.c',
    'guard/test_randomness.c',
    'guard/test_replacing.c',
    'guard/test_service_records.c',
    'guard/test_trust.c',
    'guard/test_waiting.c',
  ],
  'guard lives': ['test_guard_lives.c'],
  'settings': ['test_settings.c'],
  'submit': ['test_submit.c'],
  'stored': ['test_stored.c'],
  'target': ['test_target.c'],
  'units': ['test_units.c'],
  'loop': ['test_loop.c'],
}

foreach name, sources : unit_tests
  test(name, executable('test_' + name.underscorify(), sources,
    dependencies: [idem_dep, cmocka],
    include_directories: include_directories('../support'),
    c_args: ['-Wshadow', '-Wconversion']),
    suite: 'unit')
endforeach

# The module's decision whether to send a request again, which needs nothing of nginx.
test('tries', executable('test_tries', ['test_tries.c', '../../nginx/base/tries.c'],
  dependencies: [idem_dep, cmocka],
  include_directories: include_directories('../support'),
  c_args: ['-Wshadow', '-Wconversion']),
  suite: 'unit')

# What the command shows of long work.
test('progress', executable('test_progress',
  ['test_progress.c', '../../cli/io/progress.c', '../../cli/io/message.c', '../../cli/io/show.c'],
  dependencies: [idem_dep, cmocka],
  include_directories: include_directories('../support', '../../cli', '../../src'),
  link_args: ['-Wl,--wrap=clock_gettime']),
  suite: 'unit')

# Every allocation of the engine fails once.
test('allocation', executable('test_allocation', 'test_allocation.c',
  dependencies: [idem_dep, cmocka],
  include_directories: include_directories('../support'),
  link_args: failing_allocations),
  suite: 'unit')

test('encryption', executable('test_encryption',
  'test_encryption.c', link_with: store_tools,
  dependencies: [idem_dep, cmocka],
  include_directories: include_directories('../support'),
  c_args: ['-Wshadow', '-Wconversion'],
  link_args: ['-Wl,--wrap=malloc']),
  suite: 'unit')
