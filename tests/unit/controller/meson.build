# SPDX-License-Identifier: Apache-2.0
test('controller_core', executable('controller_core_test', 'core_test.c', 'ended_test.c', 'promotion_test.c',
  'migration_test.c', 'pings_test.c', 'sickness_test.c', 'sites_test.c', 'vhosts_test.c', 'voters_test.c', 'world.c',
  include_directories: root, dependencies: [mem_disk, controller_core, dep_criterion]), suite: 'unit', timeout: 60)
