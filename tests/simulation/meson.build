simulation = executable('simulation', 'buyers.c', 'forms.c', 'life.c', 'node.c', 'operator.c', 'people.c', 'promises.c',
  'purge.c', 'release.c', 'senders.c',
  dependencies: [idem_dep, cmocka],
  include_directories: include_directories('../support', '../../src'),
  c_args: ['-Wshadow', '-Wconversion'],
  link_args: '-Wl,--wrap=time,--wrap=idem_guard_set_up,--wrap=idem_pin_write_tenant')

test('simulation', simulation, args: ['1', '4000'], suite: 'model', timeout: 300, verbose: true)
test('long simulation', simulation, args: ['4001', '100000'], suite: ['model', 'sweep'], timeout: 3600, verbose: true)
