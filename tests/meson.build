if get_option('b_sanitize').contains('thread')
  subdir('threads')
else
  dep_criterion = dependency('criterion', required: get_option('tests'))
endif

include_directions = find_program('include_directions')
test('include_directions', include_directions, suite: 'unit')
test('include_directions_self', include_directions, args: '--self', suite: 'unit')

run_node = find_program('run_node')
foreach folder : ['disk', 'world', 'unit', 'sim', 'cluster', 'dashboard', 'amqp', 'amqp091', 'torture', 'mixed', 'sites', 'copies', 'stalls', 'host', 'clock', 'fuzz']
  if fs.exists(folder / 'meson.build')
    subdir(folder)
  endif
endforeach
