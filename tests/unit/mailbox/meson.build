mailbox_world = declare_dependency(
  link_with: static_library('mailbox_world', 'credit.c', 'crew.c', 'world.c',
    include_directories: root, dependencies: [mailbox_contract, dep_criterion]),
  include_directories: include_directories('.'), dependencies: [mailbox_contract, dep_criterion])
foreach name : ['basic', 'once', 'settle', 'dispatch', 'limits', 'deadletter', 'ranges', 'checkpoint', 'none',
  'state_size', 'schedule', 'jobs', 'roles', 'redelivered', 'deaths', 'death_routes', 'refused', 'mixed', 'clock', 'lanes', 'backup_pin', 'bulk', 'price', 'restore', 'steps',
  'merging', 'hung', 'isolation', 'readers', 'forecast', 'never_drops', 'drops', 'waits', 'service',
  'ordered_keys', 'backoff', 'backlog', 'backlog_twins', 'removal', 'dedup', 'caches', 'key_reserve', 'crew']
  test('mailbox_' + name, executable('mailbox_' + name + '_test', name + '_test.c', dependencies: mailbox_world),
    suite: 'unit', timeout: 60)
endforeach
test('mailbox_random', executable('mailbox_random_test', 'random_test.c', 'model.c', c_args: optimised,
  dependencies: mailbox_world),
  suite: 'unit', timeout: 300)
