subdir('core')

gateway_sources = files('connections.c', 'consume.c', 'consumer_share.c', 'controller.c', 'fetch.c', 'gateway.c', 'greeting.c', 'lookups.c',
  'health.c', 'lending.c', 'main.c', 'parked.c', 'partition_queries.c', 'permit.c', 'publish.c', 'rights.c', 'routes.c', 'sessions.c', 'settle.c',
  'shards.c', 'site.c', 'stats.c', 'stats_watch.c', 'traffic.c', 'readers.c', 'dead_letter_roles.c',
  'requests.c', 'query_peek.c', 'query_purge.c', 'query_resolve.c', 'query_show.c',
  'exchange_list.c', 'lists.c', 'logins.c', 'passwords.c', 'owners.c', 'request_rights.c', 'rewrite.c', 'views.c', 'vhosts.c')
gateway = declare_dependency(
  link_with: static_library('gateway', gateway_sources,
    include_directories: root, dependencies: [base, batch, config, dep_sodium, expression, gateway_core, login, security, supervisor, wire]),
  include_directories: root, dependencies: [base, batch, config, expression, gateway_core, login, security, supervisor, wire])
