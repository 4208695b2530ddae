foreach name, uses : {
  'codec': [base],
  'units': [base],
  'marked_text': [base],
  'helpers': [base],
  'patience': [base],
  'matcher': [expression],
  'err': [base],
  'certificate': [certificate],
  'body': [base],
  'shared': [base],
  'memory': [config],
  'counters': [base],
  'config': [config],
  'failure_times': [config],
  'log': [base],
}
  test(name, executable(name + '_test', name + '_test.c', include_directories: root,
    dependencies: [uses, dep_criterion]), suite: 'unit', timeout: 60)
endforeach
