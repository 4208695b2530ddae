# SPDX-License-Identifier: Apache-2.0
"""The space of deleted and settled messages comes back, or `explain` says why not."""
import harness
import file_systems
import network
import small_disks
from harness import until
from small_disks import MIB

QUEUES = [f'q{i}' for i in range(5)]
SIZE = 32000


def body(number):
    return str(number).ljust(SIZE, '.')


class FreedSpace(harness.Case):
    def fill_together(self, node, mib):
        """Returns the number of messages in each queue."""
        channel = self.enterContext(node.pika()).channel()
        channel.confirm_delivery()
        for queue in QUEUES:
            channel.queue_declare(queue, durable=True)
        count = mib * MIB // SIZE // len(QUEUES)
        for number in range(count):
            for queue in QUEUES:
                channel.basic_publish('', queue, body(number))
        return count

    def test_a_full_disk_takes_messages_again_after_one_queue_of_five_is_deleted(self):
        node = small_disks.start(self, 100, config={'shards': 2})['n1']
        count = self.fill_together(node, 75)
        small_disks.fill(node, leave=5 * MIB)
        until(lambda: node.metric('mailroom_disk_full') == 2, 'both shards to notice')
        self.assertLess(node.metric('mailroom_journal_copied_bytes_total'), 2 * MIB)
        node.cli('mailbox delete q0')
        until(lambda: not node.metric('mailroom_disk_full') and small_disks.free(node) > 10 * MIB, 'room')
        node.cli('publish q1 x')
        self.assertLess(node.metric('mailroom_journal_copied_bytes_total'), 65 * MIB)
        self.assertEqual(harness.bodies(node.consume('q4', count)), [body(number) for number in range(count)])

    def test_space_returns_before_the_disk_is_full(self):
        node = small_disks.start(self, 100)['n1']
        self.fill_together(node, 80)
        for queue in QUEUES[:3]:
            node.cli('mailbox purge', queue)
        until(lambda: small_disks.free(node) > 35 * MIB, 'room')
        if file_systems.CHOSEN != 'btrfs':  # which shows freed space only after its next commit
            self.assertNotIn('nearly full', node.log())


class KeptBatches(harness.Case):
    shared = dict(count=1)

    def explain_after(self, queue, count, keeps):
        """Publishes jobs in bulk, and acks those that `keeps` does not choose."""
        channel = self.enterContext(self.cluster['n1'].pika()).channel()
        channel.queue_declare(queue, durable=True)
        self.cluster.cli('publish --lines', queue, input=('x' * 2000 + '\n') * count)
        for number, (method, _, _) in zip(range(count), channel.consume(queue)):
            if not keeps(number):
                channel.basic_ack(method.delivery_tag)
        kept = sum(map(keeps, range(count)))
        until(lambda: self.cluster.json('mailbox show', queue)['partitions'][0]['messages'] == kept, 'the acks')
        return {finding['code']: finding['text'] for finding in self.cluster.json('explain', queue)['findings']}

    def test_explain_names_a_few_jobs_that_keep_their_batches(self):
        findings = self.explain_after('few', 5000, lambda number: number % 25 == 0)
        self.assertEqual(list(findings), ['in-progress', 'kept-batches'])
        self.assertRegex(findings['kept-batches'], r'200 messages keep \d+[KM]iB stored, with 4\d\d\d settled ones')

    def test_harmless_workers_get_no_such_finding(self):
        for queue, count, keeps in (('backlog', 5000, lambda number: number >= 2000),
                                    ('one', 5000, lambda number: number == 0),
                                    ('small', 500, lambda number: number % 25 == 0)):
            self.assertEqual(list(self.explain_after(queue, count, keeps)), ['in-progress'], queue)


if __name__ == '__main__':
    network.main()
