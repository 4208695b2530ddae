foreach name : ['mailbox_history', 'mailbox_metrics', 'metrics', 'http', 'tally']
  test('admin_' + name, executable('admin_' + name + '_test', name + '_test.c', include_directories: root,
    dependencies: [admin, dep_criterion]), suite: 'unit', timeout: 60)
endforeach
