# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The conditions and warnings of a deletion cover all that it would remove."""

import harness


class CarefulDelete(harness.Case):
    shared = dict(count=1, tls=True)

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

    def test_a_history_behind_an_empty_queue(self):
        self.do('mailbox create @ --retain 1h', 'publish @ x', 'consume @ --count 1')
        self.assertIn('not empty', self.delete('if-empty')[1])

    def test_other_spellings_of_a_condition(self):
        self.do('mailbox create @', 'publish @ x')
        node, path = self.cluster['n1'], f'/api/queues/%2F/{self.name}?'
        for query in 'if-empty=True', 'if-empty=1', 'if_empty=true', 'if-empty', 'a&ifEmpty=on', 'if%2Dempty=true':
            self.assertIn('not empty', node.http(path + query, method='DELETE')[1], query)
        self.assertEqual(node.http(path + 'if-empty=False&if-unused=True', method='DELETE')[0], 204)

    def test_a_deletion_that_removes_no_messages_ignores_conditions(self):
        self.do('mailbox create @', 'exchange create @.x --type fanout', 'exchange bind @.x @')
        for path in 'bindings/%2F/e/@.x/q/@/~?if-unused=true', 'exchanges/%2F/@.x?if-empty=true&if-unused=true':
            status, text = self.cluster['n1'].http('/api/' + path.replace('@', self.name), method='DELETE')
            self.assertEqual(status, 204, text)

    def test_a_safeguard_that_is_garbled_or_not_offered(self):
        self.do('mailbox create @', 'publish @ x')
        node = self.cluster['n1']
        for query in 'is-empty=true', '?if-empty=true', 'only-unused', 'dyr-run=true', 'if-unused=true;if-empty=true':
            self.assertEqual(node.http(f'/api/queues/%2F/{self.name}?{query}', method='DELETE')[0], 400, query)
        for query, body in ('?dry-run=true', b'{}'), ('', b'{"dry_run": true}'):
            status, text = node.http(f'/api/v1/mailboxes/{self.name}/purge{query}', data=body,
                                     headers={'Content-Type': 'application/json'})
            self.assertEqual((status, 'dry-run' in text), (400, True), text)
        self.assertEqual(self.do('consume @ --count 1').stdout, 'x\n')

    def test_a_condition_that_is_unknown_or_misplaced(self):
        self.do('vhost create @', '--vhost @ mailbox create q', '--vhost @ publish q x')
        for path in 'queues/@/q?if-emtpy=true', 'queues/@/q/contents?if-unused=true', 'vhosts/@?if-empty=true':
            status, text = self.cluster['n1'].http('/api/' + path.replace('@', self.name), method='DELETE')
            self.assertEqual((status, 'condition' in text), (400, True), path)
        self.assertEqual(self.do('--vhost @ consume q --count 1').stdout, 'x\n')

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
        self.do('mailbox create @', 'subscription create @ audit', 'publish @ now', 'publish @ x y --delay 1h')
        self.assertRegex(self.do('subscription delete @ audit').stderr, r'^.*removes 1 unsettled message .*\n$')
        self.assertIn('no subscription is left for 2 scheduled', self.do('subscription delete @ default').stderr)
        self.assertEqual(self.cluster.json('mailbox show', self.name)['partitions'][0]['scheduled'], 2)


if __name__ == '__main__':
    harness.main()
