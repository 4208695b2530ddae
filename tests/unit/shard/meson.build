# SPDX-License-Identifier: Apache-2.0
test('shard_partition', executable('shard_partition_test', 'partition_test.c',
  include_directories: root, dependencies: [mem_disk, replica_messages, shard_core, dep_criterion]), suite: 'unit', timeout: 60)
test('shard_clean_stop', executable('shard_clean_stop_test', 'clean_stop_test.c',
  include_directories: root, dependencies: [journal_rig, shard_core, dep_criterion]), suite: 'unit', timeout: 60)
test('shard_slow_disk', executable('shard_slow_disk_test', 'slow_disk_test.c',
  include_directories: root, dependencies: [shard_core, dep_criterion]), suite: 'unit', timeout: 60)
test('shard_drop_events', executable('shard_drop_events_test', 'drop_events_test.c',
  include_directories: root, dependencies: [shard_core, dep_criterion]), suite: 'unit', timeout: 60)
test('shard_restart', executable('shard_restart_test', 'restart_test.c',
  include_directories: root, dependencies: [journal_rig, shard_core, dep_criterion]), suite: 'unit', timeout: 60)
test('shard_own_reads', executable('shard_own_reads_test', 'own_reads_test.c',
  meson.project_source_root() / 'broker/shard/core/reads/own_reads.c',
  include_directories: root, dependencies: [shard_core.partial_dependency(includes: true, compile_args: true, sources: true), wire, dep_criterion]),
  suite: 'unit', timeout: 60)
test('shard_read_cache', executable('shard_read_cache_test', 'read_cache_test.c',
  meson.project_source_root() / 'broker/shard/core/limits/read_cache.c',
  include_directories: root, dependencies: [shard_core.partial_dependency(includes: true, compile_args: true, sources: true), batch, wire, dep_criterion]),
  suite: 'unit', timeout: 60)
test('shard_slow_entry', executable('shard_slow_entry_test', 'slow_entry_test.c',
  meson.project_source_root() / 'broker/shard/slow_entry.c',
  include_directories: root, dependencies: [base, dep_criterion]), suite: 'unit', timeout: 60)
test('shard_leader_caches', executable('shard_leader_caches_test', 'leader_caches_test.c',
  meson.project_source_root() / 'broker/shard/core/limits/leader_caches.c',
  meson.project_source_root() / 'broker/mailbox/leader/caches.c',
  include_directories: root, dependencies: [shard_core.partial_dependency(includes: true, compile_args: true, sources: true), wire, dep_criterion]),
  suite: 'unit', timeout: 60)
