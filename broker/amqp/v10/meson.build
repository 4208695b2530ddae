v10_sources = files(
  'consumer.c',
  'describe.c',
  'echo.c',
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
