model_sources = files('choice.c', 'explore.c', 'hash.c', 'model.c', 'seen.c', 'world.c')

model = executable('model', model_sources, dependencies: idem_dep, c_args: strict_args)
test('model by chance', model, args: ['random', '1', '100000'], suite: 'model', timeout: 300)
test('model', model, suite: ['model', 'sweep'], timeout: 300)

# A model that cannot fail proves nothing: each planted fault must be found, by chance and by trying everything.
test('model finds a store that ignores tags', model, args: ['find', 'random', '1', '50000'],
  env: ['IDEM_MODEL_DROP_TAGS=1'], suite: ['model', 'planted', 'release'])

python = find_program('/usr/bin/python3', 'python3')
foreach name : [
  'lease_ignored',
  'fingerprint_ignored',
  'lock_forgotten_with_its_lease',
  'release_forgets_earlier_attempts',
  'repeated_claim_not_recognised',
  'one_tag_for_two_writes',
  'renewal_keeps_its_tag',
  'lost_renewal_not_recognised',
  'attempt_not_counted',
  'doubt_is_executed_again',
  'give_up_releases',
  'resolution_takes_any_cell',
  'own_record_is_lost',
  'record_of_anybody_is_own',
  'own_record_not_shown',
  'lost_cell_is_not_put_back',
  'lost_is_recorded',
]
  mutant = custom_target('mutant_' + name,
    input: ['mutants.py', '../../src/engine/step.c'],
    output: 'step_' + name + '.c',
    command: [python, '@INPUT0@', name, '@INPUT1@', '@OUTPUT@'])
  planted = executable('model_' + name, mutant,
    objects: model.extract_all_objects(recursive: false),
    include_directories: [public_include, include_directories('../../src/engine')],
    c_args: '-Wno-unused-function')
  test('model finds ' + name + ' by chance', planted, args: ['find', 'random', '1', '200000'],
    suite: ['model', 'planted', 'release'])
  test('model finds ' + name + ' by trying everything', planted, args: ['find', 'all', '2', '8'],
    suite: ['model', 'planted', 'sweep'], timeout: 300)
endforeach

subdir('interleave')
