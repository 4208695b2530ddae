# pure: the simulator links it without the process
controller_core_sources = files(
  'core/nodes/fence.c', 'core/nodes/fence_record.c', 'core/nodes/group_journal.c', 'core/sites/promotion.c', 'core/sites/promotion_plan.c',
  'core/requests/promotion_request.c',
  'core/sites/lost_voter.c',
  'core/sites/safe_point.c', 'core/nodes/pings.c', 'core/nodes/reach.c', 'core/nodes/sickness.c', 'core/nodes/moves.c', 'core/nodes/whereabouts.c',
  'core/requests/comparison.c', 'core/requests/recovery.c', 'core/status/damage.c', 'core/nodes/node_runs.c', 'core/nodes/memory_warnings.c',
  'core/requests/request_proposal.c', 'core/requests/request_results.c',
  'core/core.c', 'core/nodes/group.c', 'core/nodes/group_messages.c', 'core/nodes/controllers.c', 'core/nodes/shards.c', 'core/nodes/forming.c',
  'core/nodes/node_events.c', 'core/requests/requests.c', 'core/from_gateways.c', 'core/status/status.c', 'core/requests/audit.c', 'core/sites/sites.c',
  'core/status/exchanges.c', 'core/status/leases.c', 'core/status/rollback_check.c', 'core/status/vhosts.c', 'core/status/warnings.c',
  'core/status/readiness.c', 'core/status/may_go.c', 'core/nodes/stored.c', 'core/requests/capacity.c', 'core/nodes/second_cluster.c', 'core/sites/trial.c')
controller_core = declare_dependency(
  link_with: static_library('controller_core', controller_core_sources,
    include_directories: root, dependencies: [cluster, rlog, wire, replication, config, login, client_json]),
  dependencies: [cluster, rlog, wire, replication, config, login, client_json])

controller_link_sources = files('links.c')
controller = declare_dependency(
  link_with: static_library('controller', 'controller.c', 'disk.c', controller_link_sources, 'node_requests.c', 'rescue.c',
    'spare.c', 'connection_counts.c', 'traffic.c',
    include_directories: root, dependencies: [controller_core, security, supervisor]),
  dependencies: [controller_core, security, supervisor])
