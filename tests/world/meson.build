# SPDX-License-Identifier: Apache-2.0
replica_messages = declare_dependency(
  link_with: static_library('replica_messages', 'replicas.c', include_directories: root, dependencies: replica),
  dependencies: replica)
mailbox_contract = declare_dependency(
  link_with: static_library('mailbox_contract', 'mailbox_contract.c', include_directories: root, dependencies: mailbox),
  dependencies: mailbox)
