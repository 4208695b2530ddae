# Real nodes under random faults, chosen by a seed; see tests/torture/run.
torture_workload = executable('torture_workload', 'workload.c',
  include_directories: include_directories('../../client/include'), dependencies: [mailroom, dep_threads])
# without a sanitizer, because it is loaded before the sanitizer of the node
torture_unsynced = shared_module('unsynced', 'unsynced.c', name_prefix: '',
  override_options: ['b_sanitize=none'], dependencies: [dep_threads, cc.find_library('dl', required: false)])
torture_env = environment({
  'MAILROOMD': mailroomd.full_path(),
  'MAILROOM': mailroom_cli.full_path(),
  'TORTURE_WORKLOAD': torture_workload.full_path(),
  'TORTURE_UNSYNCED': torture_unsynced.full_path()})
test('torture', find_program('run'), args: ['--seconds', '60'], suite: 'torture', is_parallel: false,
  timeout: 180, env: torture_env, depends: [mailroomd, mailroom_cli, torture_workload, torture_unsynced])
test('torture_books', find_program('books_test'), suite: 'unit')
