# pure: the simulator links it without the process
controller_core_sources = files(
  'core/host/messages.c', 'core/host/pace.c', 'core/host/pending.c', 'core/host/say.c', 'core/host/site_roles.c',
  'core/nodes/controllers.c', 'core/nodes/exchange_table.c', 'core/nodes/fence.c', 'core/nodes/fence_record.c',
  'core/nodes/forming.c', 'core/nodes/group.c', 'core/nodes/group_journal.c', 'core/nodes/group_messages.c',
  'core/nodes/memory_warnings.c', 'core/nodes/moves.c', 'core/nodes/node_events.c', 'core/nodes/node_runs.c',
  'core/nodes/pings.c', 'core/nodes/promotion_state.c', 'core/nodes/reach.c', 'core/nodes/second_cluster.c',
  'core/nodes/shards.c', 'core/nodes/sickness.c', 'core/nodes/stored.c', 'core/nodes/whereabouts.c',
  'core/sites/lost_voter.c', 'core/sites/promotion.c', 'core/sites/promotion_plan.c',
  'core/sites/promotion_survey.c', 'core/sites/safe_point.c', 'core/sites/sites.c', 'core/sites/trial.c',
  'core/status/damage.c', 'core/status/exchanges.c', 'core/status/heartbeats.c', 'core/status/leases.c',
  'core/status/loads.c', 'core/status/may_go.c', 'core/status/readiness.c', 'core/status/rollback_check.c',
  'core/status/status.c', 'core/status/vhosts.c', 'core/status/warnings.c',
  'core/requests/audit.c', 'core/requests/capacity.c', 'core/requests/comparison.c',
  'core/requests/promotion_request.c', 'core/requests/recovery.c', 'core/requests/request_proposal.c',
  'core/requests/request_results.c', 'core/requests/requests.c',
  'core/duties/group_machine.c', 'core/duties/joining.c', 'core/duties/promotion_steps.c',
  'core/duties/site_changes.c',
  'core/core.c', 'core/from_controllers.c', 'core/from_gateways.c')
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
