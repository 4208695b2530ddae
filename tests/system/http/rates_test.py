# SPDX-License-Identifier: Apache-2.0
"""The rates of the admin port show only traffic that has happened."""

import json
import signal

import harness
from harness import until


class Rates(harness.Case):
    def test_a_leader_that_answers_again_is_no_traffic(self):
        cluster = self.start(count=1, config={'failure': {'timeout': '15s', 'watchdog': '5m'}})
        node = cluster['n1']

        def series(name):
            return json.loads(node.http('/api/v1/history')[1]).get('series', {}).get(name, [])

        cluster.cli('mailbox create q')
        cluster.cli('publish q job --count 3000')
        until(lambda: series('ready')[-2:] == [3000, 3000] and series('published_per_s')[-1:] == [0], 'the quiet')
        node.signal(signal.SIGSTOP, 'shard')  # with these timeouts, the shard stays the leader
        until(lambda: series('ready')[-1:] == [None], 'a collection without the leader')
        node.signal(signal.SIGCONT, 'shard')
        until(lambda: series('ready')[-1:] == [3000], 'a collection with the leader')
        self.assertIn(series('published_per_s')[-1], (None, 0))
        self.assertFalse(json.loads(node.http('/api/queues/%2f/q')[1])['message_stats']['publish_details']['rate'])


if __name__ == '__main__':
    harness.main()
