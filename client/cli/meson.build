cli_sources = files(
  'args.c', 'bench.c', 'certificate.c', 'certificate_show.c', 'cluster.c', 'completion.c', 'connection.c',
  'consume.c', 'events.c', 'exchange.c', 'exec.c', 'explain.c', 'guess.c', 'histogram.c', 'input.c', 'mailbox.c',
  'names.c', 'node.c', 'operation.c', 'output.c', 'policy.c', 'publish.c', 'redrive.c', 'request.c', 'settings.c',
  'subscription.c', 'top.c', 'user.c', 'user_permissions.c',
  'backup/backup.c', 'backup/export.c', 'backup/folder.c', 'backup/import.c', 'backup/lines.c', 'backup/restore.c',
  'definitions/commands.c', 'definitions/document.c', 'definitions/exchanges.c', 'definitions/mailboxes.c',
  'definitions/passwords.c', 'definitions/policies.c', 'definitions/rabbitmq.c', 'definitions/users.c',
  'definitions/rabbitmq_policies.c', 'definitions/rabbitmq_users.c')

# Without libyaml, definitions files are JSON.
cli_yaml = dependency('yaml-0.1', required: false)
if cli_yaml.found()
  cli_yaml = declare_dependency(sources: files('definitions/yaml.c'), compile_args: '-DHAVE_YAML', dependencies: cli_yaml)
endif

mailroom_cli = executable('mailroom', 'main.c', cli_sources, nng_threads, include_directories: root,
  dependencies: [client_json, mailroom, base, certificate, expression, login, cli_yaml, dep_curses, dep_sodium, dep_threads],
  install: true, install_rpath: '$ORIGIN' / relative['bin to lib'])
