# SPDX-License-Identifier: Apache-2.0
# The disk's files must not count as the shard's memory, so this copy of the disk allocates them apart.
disk_apart = static_library('disk_apart', meson.project_source_root() / 'tests/disk/mem_disk.c',
  c_args: ['-Dxcalloc=memory_apart', '-Dfree=memory_free'],
  include_directories: root, dependencies: [base], build_by_default: false)
shapes = executable('shapes', 'main.c', 'shapes.c', 'requests.c', 'clients.c', 'host.c', 'coverage.c', 'memory.c',
  objects: disk_apart.extract_all_objects(recursive: false),
  link_args: '-Wl,--allow-multiple-definition', # host.c replaces some functions of the library wire
  include_directories: root, dependencies: [journal_rig, shard_core, config], build_by_default: false)
# The build fails if a request has no row.
custom_target('shapes_checked', output: 'shapes_checked', command: [shapes, '--check'], capture: true,
  build_by_default: true)
