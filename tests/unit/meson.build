# Each folder tests the broker's or client's folder of the same name, with criterion.
foreach folder : ['base', 'model', 'proto', 'mailbox', 'replica', 'cluster', 'journal', 'wire', 'supervisor', 'shard', 'gateway', 'dispatch', 'controller', 'admin', 'amqp', 'client']
  if fs.exists(folder / 'meson.build')
    subdir(folder)
  endif
endforeach

# The alert rules for operators. env looks for promtool, so that the other tests can be built without it.
test('alerts', find_program('env'), suite: 'unit',
  args: ['promtool', 'test', 'rules', files('../../deploy/monitoring/alerts_test.yaml', '../../deploy/monitoring/rabbitmq_test.yaml')])
