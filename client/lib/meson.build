mailroom_sources = files(
  'core/abi.c', 'publish/broadcast.c', 'publish/batch_encode.c', 'publish/pacing.c', 'drain.c', 'publish/flush.c', 'consume/notices.c', 'connections/connections.c', 'core/fork.c', 'core/host.c',
  'publish/attributes.c', 'consume/fetch.c', 'consume/lease.c', 'publish/mailboxes.c', 'tools/origins.c', 'tools/redrive.c', 'tools/redrive_guard.c', 'tools/capacity.c', 'tools/view.c', 'admin/set_aside.c', 'reply/reply.c', 'publish/router.c', 'consume/temporary.c', 'core/turns.c',
  'session/calls.c', 'client.c', 'session/connect.c', 'consume/consumer.c', 'session/credentials.c', 'consume/credit.c', 'consume/surplus.c',
  'admin/declared.c', 'consume/delivery.c', 'admin/ensure.c', 'admin/named_settings.c', 'core/error.c', 'publish/find.c', 'publish/traffic.c',
  'admin/exchanges.c', 'diagnose/explain.c', 'diagnose/explain_partitions.c', 'diagnose/explain_readers.c', 'diagnose/holders.c', 'tools/recover.c', 'admin/peek.c', 'admin/policies.c', 'admin/price.c', 'admin/vhosts.c', 'publish/publish.c', 'admin/requests.c', 'tools/restore.c',
  'consume/readable.c', 'consume/reader.c', 'publish/reroute.c', 'publish/route.c', 'publish/router_table.c', 'publish/sender.c', 'session/session.c', 'consume/settle.c', 'admin/show.c', 'session/sites.c', 'admin/snapshot.c', 'publish/stalled.c', 'publish/at_limit.c', 'admin/users.c', 'verdict/verdict.c', 'core/waiter.c', 'consume/worker.c')

# Everything is compiled hidden but what is marked MR_API; of that, the map exports only mr_*.
libmailroom = shared_library('mailroom', mailroom_sources,
  include_directories: [root, include_directories('../include')], dependencies: [base, batch, login, wire, dep_threads],
  link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'exports.map', link_depends: 'exports.map',
  version: meson.project_version(), soversion: '0', install: true)

mailroom = declare_dependency(link_with: libmailroom, include_directories: [root, include_directories('../include')])

# The static library is one object whose hidden symbols are made local, so that
# names like loop_new do not meet those of the program it is linked into.
one_object_flags = ['-fno-lto']
if get_option('b_lto')
  one_object_flags = cc.get_id() == 'gcc' ? ['-flto=auto', '-flinker-output=nolto-rel'] : ['-flto']
endif
one_object = find_program('one-object')
one_object_args = [' '.join(cc.cmd_array() + one_object_flags),
  '@OUTPUT@', '@PRIVATE_DIR@', '@INPUT@',
  meson.project_build_root() / 'proto/wire/libwire.a', meson.project_build_root() / 'proto/libprotocol.a',
  meson.project_build_root() / 'proto/libbatch.a', meson.project_build_root() / 'proto/base/liblogin.a',
  meson.project_build_root() / 'proto/base/libcertificate.a',
  meson.project_build_root() / 'proto/base/libbase.a']
libmailroom_static = custom_target('libmailroom.a', command: [one_object, 'mr_*', one_object_args],
  input: libmailroom.extract_all_objects(recursive: false), output: 'libmailroom.a', depends: libmailroom,
  install: true, install_dir: get_option('libdir'), build_by_default: true)

static_needs = ['-lnng', '-lgnutls', '-lprotobuf-c', '-lisal', '-lsodium', '-lxxhash', '-lpthread']

# For projects that have this one as a subproject. The first override is the one for a plain dependency('mailroom').
mailroom_dep = declare_dependency(link_with: libmailroom, include_directories: '../include')
mailroom_static_dep = declare_dependency(link_with: libmailroom_static, include_directories: '../include',
  dependencies: [dep_nng, dep_gnutls, dep_protobuf, dep_isal, dep_sodium, dep_xxhash, dep_threads])
foreach static : get_option('default_library') == 'static' ? [true, false] : [false, true]
  meson.override_dependency('mailroom', static ? mailroom_static_dep : mailroom_dep, static: static)
endforeach

# The static library with the calls of internal.h and proxy.h, for the command line and the broker's own processes.
if with_broker or with_cli
  proxy_calls = static_library('proxy', 'proxy/proxy.c', 'proxy/proxy_connections.c',
    include_directories: [root, include_directories('../include')], dependencies: [base, batch, login, wire])
  libmailroom_internal = custom_target('libmailroom-internal.a', command: [one_object, '*', one_object_args],
    input: [libmailroom.extract_all_objects(recursive: false), proxy_calls.extract_all_objects(recursive: false)],
    output: 'libmailroom-internal.a', depends: [libmailroom, proxy_calls])
  mailroom_internal = declare_dependency(link_with: libmailroom_internal,
    include_directories: [root, include_directories('../include')],
    dependencies: [dep_nng, dep_gnutls, dep_protobuf, dep_isal, dep_sodium, dep_xxhash, dep_threads])
endif

install_headers(main_header)
install_headers(further_headers, subdir: 'mailroom')
import('pkgconfig').generate(libmailroom,
  name: 'mailroom', filebase: 'mailroom',
  description: 'publish to and consume from mailboxes of a mailroom cluster',
  libraries_private: static_needs,
  unescaped_variables: {'static_libs': ' '.join(['${libdir}/libmailroom.a'] + static_needs)},
  unescaped_uninstalled_variables: {'static_libs': ' '.join([libmailroom_static.full_path()] + static_needs)})
