foreach name, uses : {
  'unacked': [gateway_core],
  'consumers': [gateway_core],
  'inflight_publishes': [gateway_core],
  'pending_acks': [gateway_core],
  'map': [gateway_core],
  'resolve': [gateway_core],
}
  test('gateway_' + name, executable('gateway_' + name + '_test', name + '_test.c', include_directories: root,
    dependencies: [uses, dep_criterion]), suite: 'unit', timeout: 60)
endforeach

# over real links, with simulated shards and a simulated controller
gateway_world = static_library('gateway_world', 'world.c', include_directories: root, dependencies: [gateway, dep_criterion])
gateway_world = gateway_world.extract_all_objects(recursive: false)
test('gateway', executable('gateway_test', 'gateway_test.c', objects: gateway_world, include_directories: root,
  dependencies: [gateway, dep_criterion]), suite: 'unit', timeout: 120)

test('gateway_scale', executable('gateway_scale_test', 'scale_test.c', objects: gateway_world, include_directories: root,
  link_args: '-Wl,--wrap=session_handle', dependencies: [gateway, dep_criterion]), suite: 'unit', timeout: 120)

test('gateway_routes', executable('gateway_routes_test', 'routes_test.c', objects: gateway_world, include_directories: root,
  dependencies: [gateway, dep_criterion]), suite: 'unit', timeout: 120)

test('gateway_rights', executable('gateway_rights_test', 'rights_test.c', objects: gateway_world, link_with: tunnel,
  include_directories: [root, include_directories('../wire')], dependencies: [gateway, dep_criterion]),
  suite: 'unit', timeout: 120)

test('gateway_answers', executable('gateway_answers_test', 'answers_test.c', '../../../broker/front/access.c',
  include_directories: root, link_args: '-Wl,--wrap=frame_send_rights,--wrap=link_peer,--wrap=link_role', dependencies: gateway),
  args: files('answers-0.3.0.txt'), suite: 'unit')

# the client library, a gateway and a shard together
test('gateway_flow', executable('gateway_flow_test', 'flow_test.c', 'real_shard.c', objects: gateway_world,
  include_directories: root, dependencies: [gateway, shard_core, mem_disk, mailroom, dep_criterion, dep_threads]), suite: 'unit', timeout: 120)
