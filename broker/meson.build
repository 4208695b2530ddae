dep_yaml = dependency('yaml-0.1')
dep_microhttpd = dependency('libmicrohttpd', version: '>=0.9.74')
dep_seccomp = dependency('libseccomp', version: '>= 2.5.0')
dep_proton = dependency('libqpid-proton')
dep_rabbitmq = dependency('librabbitmq')

# lowest first: a folder may use those above it here, as its own file says
foreach folder : ['config', 'mailbox', 'replica', 'cluster', 'journal', 'rlog', 'peering',
    'supervisor', 'shard', 'controller', 'front', 'amqp', 'gateway', 'admin']
  subdir(folder)
endforeach

mailroomd = executable('mailroomd', 'main.c', include_directories: root,
  c_args: ['-DMAILROOM_VERSION="' + meson.project_version() + '"'],
  dependencies: [base, config, security, supervisor, shard, gateway, controller, admin, amqp], install: true)
