# SPDX-License-Identifier: Apache-2.0
"""Under a key limit, a flood of one key is refused before the mailbox is full, and takes no other key with it."""

import json

import pika

import harness
from harness import until


class KeyFlood(harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def publish_at_once(self, keys):
        """Publishes a message for each key without waiting, so that they share batches. Returns the confirmed keys."""
        answers = {}

        def on_confirm(frame):
            last = frame.method.delivery_tag
            for tag in range(1 if frame.method.multiple else last, last + 1):
                answers.setdefault(tag, isinstance(frame.method, pika.spec.Basic.Ack))

        with self.node.pika() as connection:
            channel = connection.channel()._impl  # the blocking channel would wait for each confirm
            channel.confirm_delivery(on_confirm)
            for number, key in enumerate(keys):
                channel.basic_publish('', self.name, str(number), pika.BasicProperties(headers={'group-id': key}))
            until(lambda: connection.process_data_events(0.02) or len(answers) == len(keys), 'all confirms')
        return [key for tag, key in enumerate(keys, 1) if answers[tag]]

    def test_the_refusal_names_its_cause(self):
        self.do('mailbox create @ --key-limit 4 --max-messages 1000')
        flood = self.do('--json publish @ job --key acme --count 20000', check=False)
        self.assertEqual((flood.returncode, json.loads(flood.stdout)['receipted']), (1, 900))
        self.assertIn('the last tenth', self.do('publish @ job --key acme', check=False).stderr)
        self.do('publish @ job --key zoe --count 20')
        self.assertRegex(self.do('explain @', check=False).stdout, r"(?s)mailbox-full.*last tenth.*key 'acme'")
        until(lambda: self.node.metric('mailroom_mailbox_refusing', mailbox=self.name), 'the metric')

    def test_other_keys_in_the_same_batches_are_stored_in_order(self):
        self.do('mailbox create @ --key-limit 1 --max-messages 1000', 'publish @ 0 --key acme --count 900')
        keys = [f'tenant-{i % 7}' if i % 50 == 0 else 'acme' for i in range(2000)]
        others = [(key, str(i)) for i, key in enumerate(keys) if key != 'acme']
        self.assertEqual(self.publish_at_once(keys), [key for key, _ in others])
        stored = sorted(self.cluster.consume(self.name, 900 + len(others)), key=lambda m: m['offset'])
        self.assertEqual([(m['key'], m['body']) for m in stored[900:]], others)


if __name__ == '__main__':
    harness.main()
