amqp_dependencies = [wire, config, front, supervisor, dep_proton, dep_rabbitmq, dep_threads]
amqp = declare_dependency(
  link_with: [
    static_library('amqp', 'address.c', 'v091/basic_consume.c', 'v091/basic_publish.c', 'v091/channel.c', 'connection.c', 'v10/consumer.c',
      'v091/content.c', 'v10/engine.c', 'v091/exchange.c', 'v091/framing.c', 'v091/handshake.c', 'jobs.c', 'main.c', 'message.c', 'poller.c',
      'v10/publisher.c', 'v091/queue.c', 'v091/route.c', 'v10/sasl.c', 'stream.c', 'temporary.c',
      'value.c', include_directories: root, dependencies: amqp_dependencies,
      # <amqp.h> is librabbitmq's, not the one in this folder
      implicit_include_directories: false),
    libmailroom_static],
  include_directories: root,
  dependencies: [amqp_dependencies, dep_nng, dep_protobuf, dep_isal, dep_sodium, dep_xxhash, dep_gnutls])
