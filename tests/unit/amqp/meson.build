foreach name : ['message', 'content', 'framing', 'arguments', 'jobs', 'account']
  test('amqp_' + name, executable('amqp_' + name + '_test', name + '_test.c', include_directories: [root, include_directories('../..')],
    dependencies: [amqp, batch, dep_criterion]), suite: 'unit', timeout: 60)
endforeach
