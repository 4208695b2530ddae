# SPDX-License-Identifier: Apache-2.0
replica_harness = static_library('replica_harness', 'harness.c', 'disk.c',
  include_directories: root, dependencies: [replica_messages, dep_criterion])
foreach name : ['stories', 'transfer', 'listed', 'power', 'walk', 'window', 'pace', 'resend']
  test('replica_' + name, executable('replica_' + name, name + '_test.c',
    include_directories: root, link_with: replica_harness, dependencies: [replica_messages, dep_criterion]),
    suite: 'unit', timeout: 60)
endforeach
