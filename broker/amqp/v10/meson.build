v10_sources = files(
  'consumer.c',
  'engine.c',
  'management.c',
  'nodes.c',
  'publisher.c',
  'sasl.c',
  'terminus.c',
  'topology.c',
)
