security = declare_dependency(
  link_with: static_library('security', 'connection_counts.c', 'connection_limits.c', 'roster.c', 'security.c', include_directories: root, dependencies: [wire]),
  dependencies: [wire, first_end])

# the core's messages as frames; only broker processes need it
replication = declare_dependency(
  link_with: static_library('replication', 'replication.c',
    include_directories: root, dependencies: [wire, replica, rlog]),
  dependencies: [wire, replica, rlog])
