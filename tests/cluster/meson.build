# Real nodes. Each test claims ports of its own, so several can run at a time.
cluster_env = environment()
cluster_env.set('MAILROOMD', mailroomd.full_path())
cluster_env.set('MAILROOM', mailroom_cli.full_path())
cluster_env.set('MAILROOM_SOURCE', meson.project_source_root())

cluster_harness = declare_dependency(
  link_with: static_library('cluster_harness', ['cluster.c', 'load.c', 'shell.c'],
    include_directories: include_directories('../../client/include'),
    dependencies: [mailroom, dep_criterion, dep_jansson]),
  include_directories: include_directories('.', '../../client/include'),
  dependencies: [mailroom, dep_criterion])

holder = executable('holder', 'holder.c', include_directories: include_directories('../../client/include'),
  dependencies: mailroom)
cluster_env.set('HOLDER', holder.full_path())

# other releases for upgrade tests: the next one, one whose gateway does not start, and an earlier one
next = executable('mailroomd_next', '../../broker/main.c', include_directories: root,
  c_args: ['-DMAILROOM_VERSION="0.9.9"'],
  dependencies: [base, config, security, supervisor, shard, gateway, controller, admin, amqp])
cluster_env.set('NEXT', next.full_path())
broken = executable('mailroomd_broken', 'broken.c', include_directories: root,
  c_args: ['-DMAILROOM_VERSION="' + meson.project_version() + '"'],
  dependencies: [base, config, security, supervisor, shard, gateway, controller, admin, amqp])
cluster_env.set('BROKEN', broken.full_path())
intruder = executable('mailroomd_intruder', 'intruder.c', include_directories: root,
  c_args: ['-DMAILROOM_VERSION="' + meson.project_version() + '"'],
  dependencies: [base, config, security, supervisor, shard, gateway, controller, admin, amqp])
cluster_env.set('INTRUDER', intruder.full_path())
earlier = executable('mailroomd_earlier', '../../broker/main.c', include_directories: root,
  c_args: ['-DMAILROOM_VERSION="0.0.9"', '-DMAILROOM_LEVEL=10'],
  dependencies: [base, config, security, supervisor, shard, gateway, controller, admin, amqp])
cluster_env.set('EARLIER', earlier.full_path())

foreach name : ['first_steps', 'story', 'spread', 'dispatch', 'settle', 'move', 'route', 'errors',
    'copies', 'changes', 'cold', 'year', 'library', 'event_loop',
    'commands', 'limits', 'garbage', 'small_disk', 'monitoring', 'metrics',
    'processes', 'quarantine', 'upgrade', 'durability', 'sizes', 'identity', 'tls', 'user',
    'rights', 'sandbox', 'admin_port']
  test(name,
    executable(name + '_test', name + '_test.c', dependencies: cluster_harness),
    suite: 'cluster', timeout: 300, env: cluster_env,
    depends: [mailroomd, mailroom_cli, holder, next, broken, intruder, earlier], args: ['--jobs', '1', '--verbose'])
endforeach

# runs the admin process's collector itself, so that it need not wait for collections
test('collector',
  executable('collector_test', 'collector_test.c', link_whole: libmailroom_internal, dependencies: [admin, cluster_harness]),
  suite: 'cluster', timeout: 300, env: cluster_env, depends: [mailroomd, mailroom_cli], args: ['--jobs', '1', '--verbose'])

# installs, upgrades and removes the Debian packages
test('packages', find_program('packages'), args: next, suite: 'cluster', timeout: 400)
