foreach name : ['tree', 'board', 'core_rule', 'deaths', 'events', 'node']
  test(name, executable(name + '_test', name + '_test.c', include_directories: root,
    dependencies: [supervisor, dep_criterion]), suite: 'unit', timeout: 60)
endforeach

supervisor_helper = executable('supervisor_helper', 'helper.c', include_directories: root,
  dependencies: [supervisor])
test('supervisor', executable('supervisor_test', 'supervisor_test.c', include_directories: root,
  dependencies: [dep_criterion]), suite: 'unit', timeout: 120,
  env: {'HELPER': supervisor_helper.full_path()}, depends: supervisor_helper)
