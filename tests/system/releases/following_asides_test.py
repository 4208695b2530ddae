# SPDX-License-Identifier: Apache-2.0
"""The asides of the last release hold a full mailbox at once, and follow their sources after the upgrade."""

import harness
import earlier
import upgrading
from asides import Steps
from harness import until
from trials import run_as


class FollowingAsides(upgrading.Case, Steps):
    def exhaust(self, body):
        self.do(f'publish queue {body}')
        self.do('consume queue --count 1 --exec "exit 1"', check=False)

    def test_trial_rollback_and_finish(self):
        release = earlier.LAST
        cluster = self.cluster = self.old_cluster(release)
        node = cluster['n1']
        with node.pika() as connection:
            connection.channel().queue_declare('queue', durable=True, arguments={'x-delivery-limit': 0})
        self.do('mailbox create small --max-bytes 2KiB --replicas 1', 'mailbox create gone',
                'mailbox create gone.aside', 'mailbox delete gone')
        jobs = [f'job{number}' for number in range(30)]
        self.give_up('small', *jobs[:4])
        self.expect('small.aside', jobs[:4])

        run_as(node, harness.MAILROOMD)
        self.give_up('small', *jobs[4:20])
        self.expect('small.aside', jobs[:20])
        self.exhaust('dropped')
        until(lambda: self.count('queue', 'dropped') == 1, 'the drop')
        run_as(node, release.mailroomd)
        self.expect('small.aside', jobs[:20])
        run_as(node, harness.MAILROOMD)
        self.assertIn('gone.aside', self.names())

        upgrading.finish(cluster)
        until(lambda: 'gone.aside' not in self.names(), 'the end of the empty aside')
        self.expect_settings('small.aside', replicas=1)
        self.give_up('small', *jobs[20:])
        self.expect('small.aside', jobs)
        self.exhaust('kept')
        self.expect('queue.aside', ['kept'])
        node.restart()
        cluster.wait()
        self.give_up('small', 'x' * 1800)
        until(lambda: 5 < self.count('small.aside', 'dropped') < 25, 'the drop of the oldest letters')


if __name__ == '__main__':
    harness.main()
