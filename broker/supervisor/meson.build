# child.h is what role folders use; the rest is the supervisor's own
# Sanitizers call sysconf before instrumented code may run.
nng_threads = get_option('b_sanitize') == 'none' and not get_option('fuzz') ? ['nng_threads.c'] : []
supervisor = declare_dependency(
  link_with: static_library('supervisor',
    'board.c',
    'child.c',
    'control.c',
    'deaths.c',
    'events.c',
    'handover.c',
    'keys.c',
    'local.c',
    'node.c',
    'notify.c',
    'old.c',
    'ports.c',
    'renew.c',
    'report.c',
    'ring.c',
    'sandbox.c',
    'spawn.c',
    'stack.c',
    'supervisor.c',
    'tree.c',
    'upgrade.c',
    nng_threads,
    include_directories: root, dependencies: [base, config, login]),
  include_directories: root, dependencies: [base, config, login])
