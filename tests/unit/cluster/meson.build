# SPDX-License-Identifier: Apache-2.0
cluster_fixture = static_library('cluster_fixture', 'fixture.c', 'world.c', 'control_story.c',
  include_directories: root, dependencies: [cluster, replica_messages, dep_criterion])
foreach name : ['metadata', 'detector', 'placement', 'election', 'control', 'nodes', 'balance', 'policies', 'vhosts',
                'sites', 'rescue', 'command', 'best_copy', 'lateness', 'pace', 'fitness', 'survivors', 'wake', 'power',
                'memory_bounds', 'allowance']
  test('cluster_' + name, executable('cluster_' + name, name + '_test.c',
    include_directories: root, link_with: cluster_fixture, dependencies: [cluster, replica_messages, dep_criterion]),
    suite: 'unit', timeout: 60)
endforeach
