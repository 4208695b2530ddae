if get_option('b_sanitize').contains('thread')
  subdir('threads')
else
  # A test's own code runs once, so optimising it would take longer than it saves. At -Og, gcc does not know the
  # ranges of numbers, and sees truncations where there are none.
  faster_linker = get_option('b_sanitize') == 'none' ? cc.get_supported_link_arguments('-fuse-ld=gold') : []
  dep_criterion = declare_dependency(
    dependencies: [dependency('criterion', required: get_option('tests')), dependency('dl')],
    compile_args: cc.get_supported_arguments('-Og', '-Wno-format-truncation'),
    link_with: static_library('lazy_diff', 'world/lazy_diff.c'),
    link_args: faster_linker + ['-Wl,--undefined=git_libgit2_init'])
endif

# For the tests that spend seconds in their own code.
optimised = '-O2'

include_directions = find_program('include_directions')
test('include_directions', include_directions, suite: 'unit')
test('include_directions_self', include_directions, args: '--self', suite: 'unit')

run_node = find_program('run_node')
foreach folder : ['disk', 'world', 'unit', 'sim', 'cluster', 'dashboard', 'amqp', 'amqp091', 'torture', 'stalls',
  'clock', 'storage', 'fuzz', 'long/mixed', 'long/sites', 'long/copies', 'long/embedding', 'bench/partition']
  if fs.exists(folder / 'meson.build')
    subdir(folder)
  endif
endforeach
