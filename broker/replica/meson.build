# SPDX-License-Identifier: Apache-2.0
replica_sources = files(
  'replica.c', 'effects.c', 'log.c', 'encode.c', 'lead.c', 'peer.c', 'snapshot_send.c', 'apply.c', 'follow.c', 'snapshot_receive.c',
  'seal.c', 'standby.c', 'damage.c', 'confirm.c', 'batch_list.c', 'snapshot_listed.c', 'waiting.c',
  'pace.c', 'relay.c', 'parts.c', 'resend.c', 'verify.c', 'window.c')
replica = declare_dependency(
  link_with: static_library('replica', replica_sources,
    include_directories: root, dependencies: [base], pic: true),
  include_directories: root, dependencies: [base])
