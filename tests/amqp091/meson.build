# unmodified clients of AMQP 0-9-1 with real nodes
test('amqp091', run_node, args: [meson.project_build_root(), 'amqp091'],
  suite: 'cluster', timeout: 150, env: cluster_env, depends: [mailroomd, mailroom_cli])
