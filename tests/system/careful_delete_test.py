# SPDX-License-Identifier: Apache-2.0
"""The conditions and warnings of a deletion cover all that it would remove."""

import harness


class CarefulDelete(harness.Case):
    shared = dict(count=1, tls=True)

    def do(self, *lines):
        return [self.cluster.cli(line.replace('@', self.name)) for line in lines][-1]

    def delete(self, condition):
        return self.cluster['n1'].http(f'/api/queues/%2F/{self.name}?{condition}=true', method='DELETE')

    def test_messages_of_another_subscription(self):
        self.do('mailbox create @', 'subscription create @ audit', 'publish @ x', 'consume @ --count 1')
        self.assertIn('not empty', self.delete('if-empty')[1])
        self.do('consume @ --subscription audit --count 1')
        self.assertEqual(self.delete('if-empty')[0], 204)

    def test_a_history_without_a_queue(self):
        self.do('mailbox create @ --no-default --retain 1h', 'publish @ x')
        self.assertIn('not empty', self.delete('if-empty')[1])

    def test_a_dead_letter_that_waits_for_its_target(self):
        self.do('mailbox create @ --dead-letter missing', 'publish @ x', 'consume @ --count 1 --exec "exit 65"')
        harness.until(lambda: 'NOT_FOUND' in self.do('--json mailbox show @').stdout)
        self.assertIn('not empty', self.delete('if-empty')[1])

    def test_a_consumer_of_another_subscription(self):
        self.do('mailbox create @', 'subscription create @ audit', 'publish @ x')
        with self.cluster['n1'].pika() as connection:
            next(connection.channel().consume(f'{self.name}/audit'))
            self.assertIn('in use', self.delete('if-unused')[1])

    def test_scheduled_messages_of_a_subscription(self):
        result = self.do('mailbox create @', 'publish @ x y --delay 1h', 'subscription delete @ default')
        self.assertIn('2 unsettled messages', result.stderr)


if __name__ == '__main__':
    harness.main()
