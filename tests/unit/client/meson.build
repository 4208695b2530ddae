fake = static_library('fake', 'fake.c', include_directories: root, dependencies: [mailroom, wire, dep_criterion])
fake = fake.extract_all_objects(recursive: false)
foreach name : ['publish', 'consume', 'session', 'codes', 'scale', 'worker', 'notices', 'flush', 'borrow', 'arguments', 'sites',
  'reader', 'refusal', 'order', 'reroute', 'waiting', 'doubt', 'keys']
  test('client_' + name,
    executable('client_' + name + '_test', name + '_test.c', objects: fake,
      include_directories: root, dependencies: [mailroom, wire, dep_criterion]),
    suite: 'unit', timeout: 120)
endforeach

if with_broker
  foreach name : ['flight', 'proxy', 'room', 'version']
    test('client_' + name,
      executable('client_' + name + '_test', name + '_test.c', objects: fake, link_with: libmailroom_internal,
        include_directories: root,
        dependencies: [wire, batch, dep_criterion, dep_nng, dep_protobuf, dep_isal, dep_sodium, dep_xxhash, dep_gnutls]),
      suite: 'unit', timeout: 120)
  endforeach
  test('client_linked_once', find_program('linked_once'), args: [mailroomd, libmailroom_internal], suite: 'unit')
endif

test('client_login',
  executable('client_login_test', 'login_test.c', objects: fake, link_with: tunnel,
    include_directories: root, dependencies: [mailroom, login, wire, dep_criterion]),
  suite: 'unit', timeout: 300)

test('client_cli',
  executable('client_cli_test', 'cli_test.c', objects: fake,
    c_args: '-DMAILROOM_BINARY="' + mailroom_cli.full_path() + '"',
    include_directories: root, dependencies: [mailroom, wire, dep_jansson, dep_criterion]),
  depends: mailroom_cli, suite: 'unit', timeout: 120)

test('client_verdict',
  executable('client_verdict_test', 'verdict_test.c', objects: libmailroom.extract_all_objects(recursive: false),
    include_directories: root, dependencies: [base, batch, login, wire, dep_criterion]),
  suite: 'unit', timeout: 60)

test('client_regroup',
  executable('client_regroup_test', 'regroup_test.c', '../../../client/lib/publish/regroup.c',
    include_directories: root, dependencies: [base, wire, dep_criterion]),
  suite: 'unit', timeout: 60)

test('client_histogram',
  executable('client_histogram_test', 'histogram_test.c', '../../../client/cli/histogram.c',
    include_directories: root, dependencies: [base, dep_criterion]),
  suite: 'unit', timeout: 60)

# Sanitizers bring symbols of their own.
if get_option('b_sanitize') == 'none'
  test('client_exports', find_program('exports'),
    args: [files('../../../client/include/mailroom.h'), libmailroom, libmailroom_static],
    suite: 'unit')
endif
