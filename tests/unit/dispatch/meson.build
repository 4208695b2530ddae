# broker/mailbox and broker/gateway/core together, with pools of workers in simulated time
test('dispatch_model', executable('dispatch_model_test', 'drawn_test.c', 'fixed_test.c', 'events.c', 'pool.c', 'wiring.c',
  include_directories: root, c_args: optimised, link_args: '-lm', dependencies: [mailbox_contract, gateway_core, dep_criterion]),
  suite: 'unit', timeout: 300)
