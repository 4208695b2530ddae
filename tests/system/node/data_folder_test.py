# SPDX-License-Identifier: Apache-2.0
"""A node never starts empty in a folder that nobody meant: relative paths, and variables that name no key."""

import harness


class DataFolder(harness.Case):
    def prepare(self):
        """Returns a node with a relative data folder, which starts in another folder than that of its file."""
        node = self.start(start=False)['n1']
        self.elsewhere = node.folder / 'elsewhere'
        self.elsewhere.mkdir()
        node.prefix = ['env', '-C', self.elsewhere]
        node.configure({'data': 'data', 'run': None})
        return node

    def daemon(self, node, *arguments, **variables):
        return harness.run([*node.prefix, harness.MAILROOMD, *arguments], check=False, env=variables)

    def test_a_relative_path_begins_at_the_file(self):
        node = self.prepare()
        node.start()
        node.cli('mailbox create q')
        node.cli('publish q kept')
        node.prefix = []
        self.assertEqual(self.daemon(node, '--config', node.config_file, '--reload').returncode, 0)
        node.stop()
        node.prefix = ['env', '-C', node.folder]
        node.start()
        self.assertEqual(node.consume('q', 1)[0]['body'], 'kept')
        self.assertEqual(list(self.elsewhere.iterdir()), [])

    def test_options_variables_and_pipes_follow_the_working_directory(self):
        node = self.prepare()
        piped = f'"$0" --check-config /dev/stdin <{node.config_file}'
        for result in (self.daemon(node, '--check-config', node.config_file, '--data', 'data'),
                       self.daemon(node, '--check-config', node.config_file, MAILROOMD_DATA='data'),
                       harness.run([*node.prefix, 'sh', '-c', piped, harness.MAILROOMD])):
            self.assertIn(f'data in {self.elsewhere}/data\n', result.stdout)

    def test_only_variables_that_are_meant_for_the_node_must_name_a_key(self):
        node = self.prepare()
        node.configure({'zone': '${MAILROOMD_RACK}'})
        harmless = dict(RACK='a', EMPTY='', SERVICE_HOST='10.0.0.1', A_SERVICE_PORT_AMQP='5672', PORT='tcp://a:1',
                        PORT_5672_TCP_ADDR='10.0.0.1', NAME='/web/mailroomd', ENV_LANG='C')
        variables = {f'MAILROOMD_{name}': value for name, value in harmless.items()}
        result = self.daemon(node, '--check-config', node.config_file, **variables)
        self.assertEqual((result.returncode, result.stderr), (0, ''))
        for name in 'MAILROOMD_DATA_DIR', 'MAILROOMD_PORT', 'MAILROOMD_NAME':
            result = self.daemon(node, '--config', node.config_file, **variables | {name: '7400'})
            self.assertEqual(result.returncode, 2)
            self.assertIn(f'{name} names no key', result.stderr)

    def test_a_node_with_data_under_the_working_directory_does_not_start_empty(self):
        node = self.prepare()
        node.env = {'MAILROOMD_DATA': 'data'}  # releases before 0.8.0 took the file's path from there too
        node.start()
        node.cli('mailbox create q')
        node.cli('publish q kept')
        node.stop()
        result = self.daemon(node, '--config', node.config_file)
        self.assertEqual(result.returncode, 2)
        self.assertIn(f'{node.data}, but {self.elsewhere}/data has', result.stderr)
        node.env = {}
        node.configure({'data': str(self.elsewhere / 'data')})
        node.start()
        self.assertEqual(node.consume('q', 1)[0]['body'], 'kept')


if __name__ == '__main__':
    harness.main()
