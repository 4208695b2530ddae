subdir('v091')
subdir('v10')

# The gateway reads user ids with these.
amqp_readers = declare_dependency(
  link_with: static_library('amqp_readers', 'sections.c', 'value.c', 'v091/table_check.c',
    include_directories: root, dependencies: [base, dep_rabbitmq], implicit_include_directories: false),
  dependencies: [base, dep_rabbitmq])

amqp_dependencies = [amqp_readers, wire, config, front, security, supervisor, dep_proton, dep_rabbitmq, dep_threads]
amqp = declare_dependency(
  link_with: [
    static_library('amqp', 'admission.c', 'consumer_watch.c', 'clients.c', 'connection.c', 'holding.c', 'jobs.c', 'listing.c',
      'cut_off.c', 'main.c', 'arguments.c', 'message.c', 'reading.c', 'retire.c', 'stream.c',
      'backstop.c', 'intake.c', 'memory.c', 'shortages.c', 'supply.c', 'turns.c', 'vhosts.c',
      'conversion.c', 'death_annotations.c', 'properties.c', 'typed_fields.c', v091_sources, v10_sources,
      include_directories: root, dependencies: amqp_dependencies,
      # <amqp.h> is librabbitmq's, not the one in this folder
      implicit_include_directories: false),
    libmailroom_internal],
  include_directories: root,
  dependencies: [amqp_dependencies, dep_nng, dep_protobuf, dep_isal, dep_sodium, dep_xxhash, dep_gnutls])
