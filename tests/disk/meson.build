# SPDX-License-Identifier: Apache-2.0
mem_disk = declare_dependency(
  link_with: static_library('mem_disk', 'executor.c', 'mem_disk.c', include_directories: root, dependencies: [base]),
  include_directories: include_directories('.'), dependencies: [base])
