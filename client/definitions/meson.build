definitions_sources = files(
  'definitions.c', 'document.c', 'exchanges.c', 'existing.c', 'guess.c', 'mailboxes.c', 'passwords.c', 'policies.c',
  'applied.c', 'cautions.c',
  'change_plan.c', 'policy_limits.c', 'postponed.c', 'price.c', 'streams.c',
  'rabbitmq.c', 'rabbitmq_policies.c', 'rabbitmq_users.c', 'rabbitmq_vhosts.c', 'users.c', 'values.c', 'vhosts.c',
  'writes.c')
definitions_dependencies = [client_json, expression, login]

# Without libyaml, definitions files are JSON.
definitions_yaml = dependency('yaml-0.1', required: false)
if definitions_yaml.found()
  definitions_sources += files('yaml.c')
  definitions_dependencies += declare_dependency(compile_args: '-DHAVE_YAML', dependencies: definitions_yaml)
endif

# The program links libmailroom-internal.a.
definitions = declare_dependency(
  link_with: static_library('definitions', definitions_sources, dependencies: definitions_dependencies),
  dependencies: definitions_dependencies)
