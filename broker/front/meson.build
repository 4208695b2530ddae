# What the processes have in common that serve programs through the client library: admin, amqp.
front_dependencies = [config, certificate, client_json, expression, login, dep_jansson, dep_rabbitmq, dep_threads, dep_xxhash]
front = declare_dependency(
  link_with: static_library('front', 'access.c', 'arguments.c', 'declare_exchange.c', 'declare_queue.c', 'keyfile.c', 'logins.c', 'table.c', 'text.c',
    'account.c', 'compare_queue.c', 'delete_queue.c', 'find_queue.c', 'hosts.c', 'stream_start.c', 'unbound.c',
    include_directories: root, dependencies: front_dependencies),
  include_directories: root, dependencies: front_dependencies)
