subdir('core')

shard_link_sources = files('links.c', 'peer_links.c')
shard = declare_dependency(
  link_with: static_library('shard',
    'shard.c', 'disk.c', 'reader.c', 'slow_entry.c', shard_link_sources,
    include_directories: root,
    dependencies: [shard_core, journal, wire, replication, security, supervisor, config, dep_threads]),
  dependencies: [shard_core, journal, wire, replication, security, supervisor, config, dep_threads])
