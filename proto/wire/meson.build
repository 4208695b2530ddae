wire = declare_dependency(
  link_with: static_library('wire',
    'loop.c', 'loop_guest.c', 'timers.c', 'turn_meter.c', 'arena.c', 'pool.c', 'frame.c', 'descriptor.c', 'resolver.c',
    'link.c', 'link_rx.c', 'link_tx.c', 'link_tls.c', 'tls.c', 'worker.c', 'requests.c', 'traffic.c', 'repeats.c',
    'listener.c', 'dialer.c', 'nng_error.c', 'frames.c', 'outbox.c', 'hello.c', 'refusal.c', 'settings_message.c',
    include_directories: root, dependencies: [base, certificate, batch, protocol, dep_nng, dep_threads], pic: true),
  dependencies: [base, certificate, batch, protocol, dep_nng, dep_threads])

# For our own programs, not for the library. Sanitizers call sysconf before instrumented code may run.
nng_threads = get_option('b_sanitize') == 'none' and not get_option('fuzz') ? files('nng_threads.c') : []
