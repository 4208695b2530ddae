# SPDX-License-Identifier: Apache-2.0
# Programs that use the library as applications do; tests/system/library/embedding_test.py runs them.
host_include = include_directories('../../../client/include')
host_dl = cc.find_library('dl', required: false)
executable('guest', 'guest.c', include_directories: host_include, export_dynamic: true,
  dependencies: [mailroom, dep_threads, host_dl])
executable('loader', 'loader.c', dependencies: host_dl)
shared_module('plugin_shared', 'plugin.c', name_prefix: '', include_directories: host_include, dependencies: mailroom)
shared_module('plugin_static', 'plugin.c', name_prefix: '', include_directories: host_include,
  link_with: libmailroom_static, dependencies: [base, batch, login, wire])

# With the stalls linked in, because the sanitizers do not let them be preloaded.
host_threads = executable('threads', 'threads.c', '../../stalls/stalls.c', c_args: '-U_FORTIFY_SOURCE',
  include_directories: host_include, export_dynamic: true, dependencies: [mailroom, dep_threads, host_dl])
# A program with a sanitizer gets the nodes of the main build.
host_nodes = get_option('b_sanitize') == 'none' ? [mailroomd, mailroom_cli] : []
host_env = host_nodes.length() > 0 ? {'MAILROOMD': mailroomd.full_path(), 'MAILROOM': mailroom_cli.full_path()} : {}
test('library_threads', find_program('run'), args: ['--program', host_threads], env: host_env,
  depends: [host_threads, host_nodes], suite: 'cluster', timeout: 180)
# Without a sanitizer, it runs in the suite "system".
if host_nodes.length() == 0
  test('library_worker', find_program('../../system/library/worker_test.py'), env: {'POOL': examples['pool'].full_path()},
    depends: examples['pool'], suite: 'cluster', timeout: 180)
endif
