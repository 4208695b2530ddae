# pure: the simulator links it without the process
shard_core_plain_sources = files(
  'partition/saving.c', 'partition/state_limit.c',
  'host/changes.c', 'host/lookups.c', 'host/reports.c', 'host/say.c', 'host/slow_disk.c',
  'turn/clocks.c', 'turn/commits.c', 'turn/leases.c', 'turn/sweep.c', 'turn/touch.c',
  'limits/aside_room.c', 'limits/backups.c', 'limits/behind.c', 'limits/budget.c', 'limits/full_nodes.c',
  'limits/intake.c', 'limits/leader_caches.c', 'limits/limit_events.c', 'limits/near_bounds.c', 'limits/progress.c',
  'limits/read_cache.c', 'limits/shares.c', 'limits/shedding.c', 'limits/stored.c', 'limits/unbound.c',
  'replication/copies.c', 'replication/copies_table.c', 'replication/crashes.c', 'replication/fences.c',
  'replication/health.c', 'replication/holes.c', 'replication/leaving.c', 'replication/rollback_check.c',
  'replication/windows.c',
  'reads/dead_letters.c', 'reads/deliver.c', 'reads/own_reads.c', 'reads/replay.c', 'reads/surroundings.c',
  'events/drop_events.c', 'events/drop_sample.c', 'events/losses.c', 'events/notices.c', 'events/price.c',
  'queries/load.c', 'queries/peek.c', 'queries/purges.c', 'queries/search.c', 'queries/show.c',
  'core.c', 'from_controllers.c', 'seals.c')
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
