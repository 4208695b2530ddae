# SPDX-License-Identifier: Apache-2.0
"""A single node's own delay uses up no attempt. cluster/passing_faults_test.py has the same promise for clusters."""
import signal
import time

import harness
import passing_faults
from faulty_storage import STALL, Storage

ACK_TIMEOUT_S, DELAY_S = 4, 5


class OwnDelay(harness.Case):
    def counts(self):
        return self.cluster.json('mailbox show jobs')['partitions'][0]['subscriptions'][0]

    def check_lease_stands(self, fault):
        self.cluster = self.start(start=False)
        node = self.cluster['n1']
        node.storage = Storage(node)
        self.cluster.start()
        self.do(f'mailbox create jobs --max-deliveries 1 --ack-timeout {ACK_TIMEOUT_S}s', 'mailbox create results',
                'publish jobs done', 'publish jobs forgotten')
        worker = node.pika(heartbeat=0).channel()
        done, _ = (worker.basic_get('jobs')[0] for _ in range(2))
        with fault(node):
            worker.basic_publish('', 'results', b'another mailbox waits for the same node')
            time.sleep(DELAY_S)
        worker.basic_ack(done.delivery_tag)
        harness.until(lambda: (c := self.counts())['acked'] + c['dead'] == 2, 'the end of both leases')
        self.assertEqual((self.counts()['acked'], self.counts()['dead']), (1, 1))

    def test_pause(self):
        self.check_lease_stands(passing_faults.pause)

    def test_stalled_disk(self):
        self.check_lease_stands(passing_faults.storage(syncs=STALL))

    def test_a_job_that_is_read_after_its_gateway_has_died(self):
        self.cluster = self.start(start=False)
        node = self.cluster['n1']
        storage = Storage(node)
        self.cluster.start()
        self.do('mailbox create jobs --max-deliveries 1', 'publish jobs unsent')
        node.stop()
        self.cluster.start()
        harness.until(lambda: self.counts()['ready'], 'the partition to serve')
        storage.set(reads=STALL)
        worker = node.background('consume jobs --wait 100s')
        harness.until(lambda: self.counts()['leased'] and storage.hits(), 'the read of the job')
        worker.send_signal(signal.SIGSTOP)  # the worker must not come back through the new gateway
        node.kill('gateway')
        harness.until(self.counts, 'the shard to answer a new gateway')
        storage.set()
        harness.until(lambda: self.counts()['ready'] or self.counts()['dead'], 'the end of the lease')
        self.assertEqual((self.counts()['ready'], self.counts()['dead']), (1, 0))


if __name__ == '__main__':
    harness.main()
