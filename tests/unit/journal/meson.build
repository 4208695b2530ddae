journal_rig = declare_dependency(
  link_with: static_library('journal_rig', 'rig.c', include_directories: root, dependencies: [mem_disk, journal]),
  include_directories: include_directories('.'), dependencies: [mem_disk, journal])
foreach name : ['unreadable',
  'format', 'bad_reads', 'live', 'limits', 'recover_table', 'damage', 'reclaim', 'store', 'thread', 'trash', 'model',
  'prefetch', 'full', 'staging', 'sharing', 'worth', 'short_seal', 'neighbours', 'stand_in', 'syncs']
  test('journal-' + name, executable('journal_' + name + '_test', name + '_test.c',
    include_directories: root, dependencies: [journal_rig, journal, base, dep_criterion]), suite: 'unit', timeout: 60)
endforeach
test('journal-stress', executable('journal_stress', 'journal_stress.c',
  dependencies: [journal_rig, journal, base, dep_threads]), suite: 'unit', timeout: 60)
# not a test: flushes a second and MB/s with 25 KiB batches
executable('bench_journal', 'bench_journal.c', dependencies: [journal, base])
