# pure: the simulator links it without the process
shard_core_plain_sources = files(
  'host/changes.c', 'turn/commits.c', 'replication/copies.c', 'replication/copies_table.c', 'limits/full_nodes.c', 'limits/shares.c', 'replication/windows.c', 'replication/holes.c', 'replication/health.c',
  'events/drop_events.c', 'events/drop_sample.c', 'events/losses.c', 'limits/aside_room.c', 'limits/shedding.c',
  'core.c', 'events/notices.c', 'reads/own_reads.c', 'limits/backups.c', 'limits/budget.c', 'turn/clocks.c', 'events/price.c', 'limits/progress.c', 'replication/rollback_check.c', 'from_controllers.c',
  'partition/saving.c', 'seals.c', 'reads/deliver.c', 'replication/crashes.c', 'reads/dead_letters.c', 'limits/intake.c', 'turn/leases.c', 'replication/leaving.c', 'limits/limit_events.c', 'turn/sweep.c', 'queries/load.c', 'limits/behind.c', 'limits/stored.c', 'queries/show.c', 'host/slow_disk.c', 'queries/peek.c', 'reads/replay.c',
  'limits/near_bounds.c', 'partition/state_limit.c', 'limits/unbound.c', 'limits/read_cache.c', 'queries/purges.c', 'queries/search.c')
# These files use testing/fault.h, so only they are compiled again when the tests are added to a build.
shard_core_fault_sources = files('partition/partition.c', 'from_gateways.c', 'from_peers.c')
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
