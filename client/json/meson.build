# The program links libmailroom-internal.a.
client_json = declare_dependency(
  link_with: static_library('json', 'arguments.c', 'cluster.c', 'declared.c', 'events.c', 'exchange.c', 'json.c', 'mailbox.c', 'message.c',
    'policy.c', 'printable.c', 'record.c', 'tally.c', 'traffic.c', 'user.c', 'vhost.c',
    include_directories: root, dependencies: [base, dep_jansson, dep_sodium]),
  include_directories: root, dependencies: [base, dep_jansson, dep_sodium])
