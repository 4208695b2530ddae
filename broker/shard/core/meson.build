# pure: the simulator links it without the process
shard_core_plain_sources = files(
  'changes.c', 'commits.c', 'copies.c', 'copies_table.c', 'full_nodes.c', 'shares.c', 'windows.c', 'holes.c', 'health.c',
  'drop_events.c', 'drop_sample.c', 'losses.c', 'aside_room.c', 'shedding.c',
  'core.c', 'notices.c', 'own_reads.c', 'backups.c', 'budget.c', 'clocks.c', 'price.c', 'progress.c', 'rollback_check.c', 'from_controllers.c',
  'saving.c', 'seals.c', 'deliver.c', 'crashes.c', 'dead_letters.c', 'intake.c', 'leases.c', 'leaving.c', 'limit_events.c', 'sweep.c', 'load.c', 'behind.c', 'stored.c', 'show.c', 'slow_disk.c', 'peek.c', 'replay.c',
  'near_bounds.c', 'state_limit.c', 'unbound.c', 'read_cache.c', 'purges.c', 'search.c')
# These files use testing/fault.h, so only they are compiled again when the tests are added to a build.
shard_core_fault_sources = files('partition.c', 'from_gateways.c', 'from_peers.c')
shard_core_sources = shard_core_plain_sources + shard_core_fault_sources
shard_core_uses = [base, batch, cluster, mailbox, rlog, wire, replication]
shard_core_faults = static_library('shard_core_faults', shard_core_fault_sources,
  c_args: get_option('tests').allowed() ? ['-DMAILROOM_FAULTS'] : [],
  include_directories: root, dependencies: shard_core_uses)
shard_core = declare_dependency(
  link_with: static_library('shard_core', shard_core_plain_sources,
    objects: shard_core_faults.extract_all_objects(recursive: false),
    include_directories: root, dependencies: shard_core_uses),
  dependencies: shard_core_uses)
