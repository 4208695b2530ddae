# SPDX-License-Identifier: Apache-2.0
test('mixed', find_program('run'), args: ['--seconds', '45'], suite: 'torture', is_parallel: false,
  timeout: 180, env: {'MAILROOMD': mailroomd.full_path(), 'MAILROOM': mailroom_cli.full_path()},
  depends: [mailroomd, mailroom_cli])
