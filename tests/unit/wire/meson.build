tunnel = static_library('tunnel', 'tunnel.c', include_directories: root, dependencies: wire)
pair = static_library('pair', 'pair.c', link_with: tunnel, include_directories: root, dependencies: [wire, dep_criterion])
foreach name : ['loop', 'link', 'link_end', 'dialer', 'frames', 'shares']
  program = executable('wire_' + name + '_test', name + '_test.c', link_with: pair,
    include_directories: root, dependencies: [wire, dep_criterion])
  test('wire_' + name, program, suite: 'unit', timeout: 60)
  if name != 'loop'
    test('wire_' + name + '_tls', program, env: ['WIRE_TLS=1'], suite: 'unit', timeout: 60)
  endif
endforeach
test('wire_tls',
  executable('wire_tls_test', 'tls_test.c', link_with: pair, include_directories: root, dependencies: [wire, dep_criterion]),
  suite: 'unit', timeout: 60)
executable('bench_links', 'bench_links.c', link_with: tunnel, include_directories: root, dependencies: wire, build_by_default: false)
stress = executable('wire_stress', 'stress.c', link_with: tunnel, include_directories: root, dependencies: wire)
test('wire_stress', stress, suite: 'unit', timeout: 60)
test('wire_stress_tls', stress, env: ['WIRE_TLS=1'], suite: 'unit', timeout: 60)
test('wire_security',
  executable('wire_security_test', 'security_test.c', link_with: pair, include_directories: root,
    dependencies: [security, dep_criterion]),
  suite: 'unit', timeout: 60)
test('wire_nng',
  executable('wire_nng_test', 'nng_test.c', link_with: pair, include_directories: root, dependencies: [wire, dep_criterion],
    link_args: '-Wl,--wrap=nng_aio_abort,--wrap=nng_aio_result'),
  suite: 'unit', timeout: 60)
test('wire_nng_assumptions',
  executable('wire_nng_assumptions_test', 'nng_assumptions_test.c', nng_cpu_count, nng_shared_port,
    include_directories: root, dependencies: wire),
  suite: 'unit', timeout: 60)
foreach name : ['alarm', 'requests', 'shown_times', 'silence', 'turn_meter']
  test('wire_' + name,
    executable('wire_' + name + '_test', name + '_test.c', include_directories: root, dependencies: [wire, dep_criterion]),
    suite: 'unit', timeout: 60)
endforeach
