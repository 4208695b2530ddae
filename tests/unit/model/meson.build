foreach name, uses : {
  'settings': [wire],
  'redeclare': [base],
  'users': [base],
  'permissions': [expression, login],
  'exchanges': [base],
  'exchange_table': [base],
  'header_index': [base],
  'route': [base],
  'login': [login],
  'password_turns': [login, dep_threads],
  'credentials': [login],
}
  test(name, executable(name + '_test', name + '_test.c', include_directories: root,
    dependencies: [uses, dep_criterion]), suite: 'unit', timeout: 60)
endforeach
