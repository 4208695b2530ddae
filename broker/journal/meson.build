journal_sources = files(
  'bad_blocks.c', 'patience.c',
  'journal.c', 'worth.c', 'write.c', 'reclaim.c', 'reclaim_copy.c', 'short_seal.c',
  'recover.c', 'recover_files.c', 'recover_table.c', 'replay.c', 'scan.c',
  'recover_space.c', 'carry.c', 'pruning.c', 'runs.c', 'staging.c', 'sharing.c', 'scrub.c', 'scrub_job.c',
  'scrub_stamp.c', 'scrub_thread.c',
  'state.c', 'live.c', 'turn.c', 'holes.c', 'job.c', 'commit_thread.c', 'store.c', 'trash.c', 'format.c', 'disk_posix.c')
journal = declare_dependency(
  link_with: static_library('journal', journal_sources,
    include_directories: root, dependencies: [base, dep_threads]),
  include_directories: root, dependencies: [base, dep_threads])
