# pure: the simulator links it without the process
shard_core_sources = files(
  'changes.c', 'commits.c', 'copies.c', 'copies_table.c', 'full_disks.c', 'shares.c', 'windows.c',
  'core.c', 'notices.c', 'own_reads.c', 'backups.c', 'budget.c', 'clocks.c', 'price.c', 'progress.c', 'set_back.c', 'partition.c', 'from_gateways.c', 'from_peers.c', 'from_controllers.c',
  'saving.c', 'seals.c', 'deliver.c', 'dead_letters.c', 'intake.c', 'leases.c', 'leaving.c', 'sweep.c', 'load.c', 'behind.c', 'stored.c', 'show.c', 'peek.c', 'replay.c')
shard_core = declare_dependency(
  link_with: static_library('shard_core', shard_core_sources,
    c_args: get_option('tests').allowed() ? ['-DMAILROOM_FAULTS'] : [],
    include_directories: root, dependencies: [base, batch, mailbox, rlog, wire, replication]),
  dependencies: [base, batch, mailbox, rlog, wire, replication])
