# SPDX-License-Identifier: Apache-2.0
"""What operators see of a worker that fails every job, and of a job whose lease is renewed for long."""

import json

import harness
from harness import until


class NamedWorkers(harness.Case):
    shared = dict(count=1)

    def setUp(self):
        super().setUp()
        self.node = self.cluster['n1']

    def finding(self, code):
        explanation = json.loads(self.node.cli('--json explain', self.name, check=False).stdout)
        return next((finding['text'] for finding in explanation['findings'] if finding['code'] == code), None)

    def metric(self, name):
        return self.node.metric(f'mailroom_mailbox_{name}', mailbox=self.name)

    def consumers(self):
        partitions = self.node.json('mailbox show', self.name)['partitions']
        return [c for p in partitions for c in p['subscriptions'][0]['consumers']]

    def start_worker(self, script):
        """Returns the process and the id of its consumer."""
        before = {c['id'] for c in self.consumers()}
        process = self.cluster.background('consume', self.name, '--exec', script)
        self.addCleanup(harness.end, process)
        return process, until(lambda: {c['id'] for c in self.consumers()} - before, 'the consumer').pop()

    def test_a_renewed_job_is_named_beyond_the_ack_timeout(self):
        self.do('mailbox create @ --partitions 3 --route key --ack-timeout 1h', 'publish @ quick --key k')
        first, = self.cluster.consume(self.name, 1)
        self.do('publish @ slow --key k')
        gate = self.cluster.folder / f'{self.name}.done'
        _, worker = self.start_worker(f'until [ -e {gate} ]; do sleep 0.2; done')
        until(lambda: self.metric('leased_messages') == 1, 'the delivery')
        self.assertEqual((self.finding('long-job'), self.metric('long_job_age_seconds')), (None, None))
        self.do('mailbox update @ --ack-timeout 2s --yes')
        self.assertRegex(until(lambda: self.finding('long-job'), 'the finding'),
                         f'message {first["partition"]}/1 has been held .* timeout of 2s, by consumer {worker[:8]}')
        until(lambda: self.metric('long_job_age_seconds'), 'the metric')
        until(lambda: 'a job runs beyond the ack timeout' in self.do('explain @', check=False).stdout, 'the first line')
        gate.touch()
        until(lambda: self.metric('long_job_age_seconds') is None and not self.finding('long-job'), 'the end')

    def test_a_failing_worker_is_named_until_it_is_repaired(self):
        self.do('mailbox create @ --partitions 3')
        repaired = self.cluster.folder / f'{self.name}.repaired'
        self.start_worker('true')
        _, broken = self.start_worker(f'[ -e {repaired} ]')

        def failing():
            self.do('publish @ job --count 6')
            return {c['id'] for c in self.consumers() if c['failures']}
        self.assertEqual(until(failing, 'an outlier'), {broken})
        self.assertRegex(self.finding('failing-consumer'), f'^1 consumer is out of turn .*: {broken[:8]} ')
        self.assertNotIn('nothing is stuck', self.do('explain @', check=False).stdout)
        self.assertRegex(self.do('mailbox show @').stdout, f'consumer {broken[:8]} .*; failing: out of turn')
        until(lambda: self.metric('failing_consumers') == 1, 'the metric')
        repaired.touch()
        until(lambda: not failing(), 'its return')
        until(lambda: self.metric('failing_consumers') == 0 and not self.finding('failing-consumer'), 'the end')


if __name__ == '__main__':
    harness.main()
