config = declare_dependency(
  link_with: static_library('config', 'address.c', 'config.c', 'config_changes.c', 'config_ports.c', 'config_rules.c',
    'config_environment.c', 'machine.c', 'memory.c', include_directories: root, dependencies: [base, dep_yaml]),
  include_directories: root, dependencies: [base, dep_yaml])

first_end = declare_dependency(
  link_with: static_library('first_end', 'first_end.c', include_directories: root, dependencies: [certificate]),
  dependencies: [certificate])
