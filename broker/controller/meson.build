# pure: the simulator links it without the process
controller_core_sources = files(
  'core/fence.c', 'core/fence_record.c', 'core/group_journal.c', 'core/promotion.c', 'core/promotion_plan.c',
  'core/promotion_request.c',
  'core/lost_voter.c',
  'core/safe_point.c', 'core/pings.c', 'core/reach.c', 'core/sickness.c', 'core/moves.c', 'core/whereabouts.c',
  'core/comparison.c', 'core/recovery.c', 'core/damage.c', 'core/node_runs.c', 'core/memory_warnings.c',
  'core/request_proposal.c', 'core/request_results.c',
  'core/core.c', 'core/group.c', 'core/group_messages.c', 'core/controllers.c', 'core/shards.c', 'core/forming.c',
  'core/node_events.c', 'core/requests.c', 'core/from_gateways.c', 'core/status.c', 'core/audit.c', 'core/sites.c',
  'core/exchanges.c', 'core/leases.c', 'core/rollback_check.c', 'core/vhosts.c', 'core/warnings.c',
  'core/readiness.c', 'core/may_go.c', 'core/stored.c', 'core/capacity.c', 'core/second_cluster.c', 'core/trial.c')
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
