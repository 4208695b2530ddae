v10_sources = files(
  'arguments.c',
  'consumer.c',
  'engine.c',
  'gate.c',
  'management.c',
  'nodes.c',
  'performative.c',
  'publisher.c',
  'sasl.c',
  'terminus.c',
  'topology.c',
)
