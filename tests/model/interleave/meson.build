engine_include = include_directories('../../../src/engine')
guards_in_scene = ['-Wl,--wrap=malloc', '-Wl,--wrap=free']

interleave = executable('interleave', 'rules.c', 'scene.c', 'search.c', 'state.c', '../seen.c',
  dependencies: idem_dep, include_directories: engine_include, c_args: strict_args, link_args: guards_in_scene)

test('every interleaving of two callers', interleave, args: ['-f1', 'aA'], suite: 'model', timeout: 300, verbose: true)

foreach name, arguments : {
  'a request and its retry or correction': ['-r1', 'aa', 'ab'],
  'two credentials, or one with a pin': ['-pc', '-f1', 'aA', 'aa'],
  'pins over a store without riders': ['-p', '-f1', 'aA', 'aa'],
  'a pin that expires': ['-pce', '-f1', 'aa'],
  'a purge of pins beside 0.5.0': ['-pcuo', '-f1', 'aa'],
}
  test('every interleaving of ' + name, interleave, args: arguments, suite: ['model', 'release'], timeout: 600, verbose: true)
endforeach

foreach name, arguments : {
  'two credentials whose pin expires': ['-pe', '-f1', '-r1', 'aA'],
  'two credentials and a purge beside 0.5.0': ['-puo', '-f1', '-s1', 'aA', 'aa'],
  'riders that land late, and a purge beside 0.5.0': ['-pcuo', '-f1', '-s1', 'aA', 'aa'],
  'three requests with riders': ['-pc', '-f1', '-s1', 'aaA'],
  'three requests': ['aab'],
  'three requests under two credentials': ['-p', '-f1', '-s1', 'aaA'],
  'three retries, or corrections': ['-r1', '-f1', 'aaa', 'abc'],
  'calls that land late': ['-r1', '-s2', 'aa', 'ab'],
}
  test('every interleaving of ' + name, interleave, args: arguments, suite: ['model', 'sweep'], timeout: 3600,
    verbose: true)
endforeach

test('promise 1 fails if a pin can land before its claim', interleave, args: ['-pC', '-f1', '-b1', 'aA'],
  suite: ['model', 'planted', 'release'], timeout: 300)

# Each promise of docs/reference/guarantees.md fails when its mechanism is taken out: promise, fault, file, cast.
foreach each : [
  ['1', 'doubt_is_executed_again', 'step', 'aa'],
  ['1', 'lease_is_not_renewed', 'guard', 'a'],
  ['1', 'refusal_after_a_try_is_correctable', 'judge', 'ab'],
  ['1', 'rival_in_doubt_is_ignored', 'guard_pin', ['-p', 'aA']],
  ['1', 'resolution_outlives_its_pin', 'guard_pin_upkeep', ['-pe', 'aa']],
  ['1', 'any_pin_is_removed', 'guard_pin_upkeep', ['-p', 'aa']],
  ['1', 'doubt_loses_its_pin', 'guard_pin_upkeep', ['-p', 'aa']],
  ['2', 'lost_is_recorded', 'step', 'aa'],
  ['2', 'repeated_refusal_not_recognised', 'step', 'a'],
  ['3', 'fingerprint_ignored', 'step', 'ab'],
  ['3', 'any_response_is_correctable', 'step', 'ab'],
  ['4', 'scope_left_out', 'key', 'aA'],
  ['5', 'settlement_ends_with_its_client', 'guard', 'a'],
  ['6', 'any_lock_is_settled', 'step', 'aa'],
  ['7', 'give_up_releases', 'step', 'a'],
  ['7', 'refusal_after_an_attempt_is_correctable', 'step', 'aa'],
  ['8', 'refusal_binds', 'step', 'ab'],
  ['8', 'correction_is_attempt_two', 'step', 'ab'],
]
  mutant = custom_target('interleave_mutant_' + each[1],
    input: ['../mutants.py', '../../../src/engine' / each[2] + '.c'],
    output: each[1] + '.c',
    command: [python, '@INPUT0@', each[1], '@INPUT1@', '@OUTPUT@'])
  planted = executable('interleave_' + each[1], mutant,
    objects: interleave.extract_all_objects(recursive: false),
    dependencies: idem_dep, include_directories: engine_include, c_args: '-Wno-unused-function',
    link_args: guards_in_scene)
  test('promise @0@ fails with @1@'.format(each[0], each[1]), planted, args: ['-f1', '-b', each[0], each[3]],
    suite: ['model', 'planted', 'release'], timeout: 300)
endforeach
