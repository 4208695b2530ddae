# libFuzzer targets, with clang and -Dfuzz=true only: see tests/fuzz/run.
if get_option('fuzz')
  fuzz_link = ['-fsanitize=fuzzer']
  fuzz_common = declare_dependency(
    link_with: static_library('fuzz_common', 'fuzz.c', include_directories: root, dependencies: dep_threads),
    include_directories: include_directories('.'))
  fuzz_fixture = declare_dependency(sources: files('../unit/cluster/fixture.c'),
    include_directories: include_directories('../unit/cluster'))
  # the test worlds of the unit tests, with the assertions of the fuzz targets
  fuzz_world = declare_dependency(sources: files('../unit/gateway/world.c', 'frames.c', 'nng_memory.c'),
    include_directories: include_directories('.', '../unit/gateway'))
  fuzz_fake = declare_dependency(sources: files('../unit/client/fake.c', 'frames.c', 'nng_memory.c'),
    include_directories: include_directories('.', '../unit/client'))
  fuzz_role = declare_dependency(sources: files('role.c', 'frames.c', 'nng_memory.c'), include_directories: include_directories('.'))
  fuzz_tunnel = declare_dependency(sources: files('../unit/wire/tunnel.c'),
    include_directories: include_directories('../unit/wire'))
  fuzz_tests = declare_dependency(include_directories: include_directories('.', '..'))
  fuzz_wrapped = []
  foreach name : ['mr_consumer_open_async', 'mr_consumer_fetch_async', 'mr_mailbox_find_async', 'proxy_settle',
      'proxy_publish', 'jobs_add', 'mr_consumer_next', 'mr_message_free', 'proxy_watch',
      'mr_consumer_close_async', 'proxy_extend', 'server_anonymous', 'access_allows', 'proxy_user_lock',
      'proxy_user_unlock',
      'mr_client_blocked', 'proxy_is_stalled', 'server_seat_counts', 'child_seat', 'listing_dial',
      'retire_check', 'proxy_consumes_stream', 'proxy_memory_of', 'proxy_limit_supply',
      'proxy_payload', 'proxy_payload_bytes', 'proxy_note_progress']
    fuzz_wrapped += '-Wl,--wrap=' + name
  endforeach
  fuzz_amqp_cluster = declare_dependency(sources: files('amqp_cluster.c'), link_args: fuzz_wrapped)
  foreach name, uses : {
    'amqp': [amqp, batch, fuzz_tests],
    'amqp_states': [amqp, batch, fuzz_amqp_cluster],
    'arguments': [client_json],
    'batch': [batch],
    'batch_list': [replica],
    'origins': [base],
    'shares': [wire, replication],
    'routing': [base],
    'config': [config],
    'management': [amqp],
    'http_path': [admin],
    'messages': [admin],
    'properties': [admin],
    'credentials': [login],
    'units': [base],
    'files': [definitions, mailroom_internal, declare_dependency(sources: files('../../client/cli/input.c'))],
    'metadata': [cluster, fuzz_fixture],
    'spare': [controller, fuzz_fixture],
    'checkpoint': [mailbox, replica],
    'journal': [journal_rig, journal],
    'replication': [replication, replica, batch],
    'gateway': [gateway, fuzz_world],
    'shard': [fuzz_role, shard, batch],
    'controller': [fuzz_role, controller],
    'client': [mailroom, wire, fuzz_fake],
    'security': [wire, fuzz_tunnel],
  }
    executable(name + '_fuzz', name + '_fuzz.c', include_directories: root, link_args: fuzz_link, export_dynamic: true,
      dependencies: [uses, base, fuzz_common])
  endforeach
endif
