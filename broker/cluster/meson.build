cluster_sources = files(
  'metadata/command.c', 'metadata/metadata.c', 'metadata/metadata_apply.c', 'metadata/metadata_asides.c',
  'metadata/metadata_codec.c', 'metadata/metadata_policies.c', 'metadata/metadata_quotas.c',
  'metadata/metadata_requests.c', 'metadata/metadata_rescue.c', 'metadata/metadata_settings.c',
  'metadata/metadata_sites.c', 'metadata/metadata_vhost_contents.c', 'metadata/metadata_vhosts.c',
  'metadata/migrations.c',
  'liveness/best_copy.c', 'liveness/detector.c', 'liveness/election.c', 'liveness/faults.c', 'liveness/fitness.c',
  'liveness/lateness.c', 'liveness/memory_bounds.c', 'liveness/usage.c', 'liveness/waits.c',
  'placement/allowance.c', 'placement/claims.c', 'placement/placement.c', 'placement/placement_chain.c',
  'placement/placement_copies.c', 'placement/placement_disks.c', 'placement/placement_load.c',
  'placement/placement_resume.c', 'placement/placement_room.c',
  'control/control.c', 'control/control_change.c', 'control/control_conditions.c', 'control/control_crashes.c',
  'control/control_effects.c', 'control/control_learners.c', 'control/control_leave.c', 'control/control_nodes.c',
  'control/control_ops.c', 'control/control_pace.c', 'control/control_policies.c', 'control/control_recover.c',
  'control/control_report.c', 'control/control_restore_promise.c', 'control/control_seal.c',
  'control/control_sites.c', 'control/control_stall.c', 'control/control_verify.c', 'control/control_vhosts.c',
  'control/control_volatile.c', 'control/control_waits.c', 'control/operation.c', 'control/watches.c')
cluster = declare_dependency(
  link_with: static_library('cluster', cluster_sources,
    include_directories: root, dependencies: [base, batch, expression, replica]),
  dependencies: [base, batch, expression, replica])
