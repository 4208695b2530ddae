subdir('core')

gateway_sources = files('connections.c', 'consume/consume.c', 'consume/consumer_share.c', 'links/controller.c', 'consume/fetch.c', 'gateway.c', 'session/greeting.c', 'publish/lookups.c',
  'consume/health.c', 'consume/lending.c', 'main.c', 'session/parked.c', 'requests/partition_queries.c', 'requests/start_deadline.c', 'publish/publish.c', 'session/rights.c', 'routes/routes.c', 'session/sessions.c', 'consume/settle.c',
  'links/shards.c', 'session/site.c', 'requests/stats.c', 'requests/stats_watch.c', 'routes/traffic.c', 'consume/readers.c', 'requests/dead_letter_roles.c',
  'requests/requests.c', 'requests/query_peek.c', 'requests/query_purge.c', 'requests/query_resolve.c', 'requests/query_show.c',
  'requests/exchange_list.c', 'requests/lists.c', 'session/logins.c', 'session/passwords.c', 'consume/owners.c', 'requests/request_rights.c', 'requests/rewrite.c', 'routes/views.c', 'requests/vhosts.c')
gateway = declare_dependency(
  link_with: static_library('gateway', gateway_sources,
    include_directories: root, dependencies: [base, batch, config, dep_sodium, expression, gateway_core, login, security, supervisor, wire]),
  include_directories: root, dependencies: [base, batch, config, expression, gateway_core, login, security, supervisor, wire])
