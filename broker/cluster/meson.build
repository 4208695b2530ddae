cluster_sources = files(
  'command.c',
  'control.c',
  'control_change.c', 'control_leave.c',
  'control_effects.c',
  'control_nodes.c',
  'control_restore_promise.c',
  'control_report.c',
  'control_seal.c',
  'control_stall.c',
  'detector.c',
  'election.c',
  'metadata.c',
  'metadata_apply.c',
  'metadata_codec.c',
  'metadata_rescue.c',
  'operation.c',
  'placement.c',
  'placement_load.c',
  'usage.c')
cluster = declare_dependency(
  link_with: static_library('cluster', cluster_sources,
    include_directories: root, dependencies: [base, batch, replica]),
  dependencies: [base, batch, replica])
