# AMQP clients of other languages with real nodes
test('amqp', run_node, args: [meson.project_build_root(), 'amqp'],
  suite: 'cluster', timeout: 150, env: cluster_env, depends: [mailroomd, mailroom_cli])
executable('amqp_bench', 'bench.c', dependencies: dep_proton)
