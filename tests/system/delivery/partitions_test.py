# SPDX-License-Identifier: Apache-2.0
"""Settings that mean something else with several partitions."""

import harness


class Partitions(harness.Case):
    shared = dict(count=1)

    def test_a_burst_that_fits_into_partitions_that_drop_their_oldest(self):
        self.do('mailbox create @ --partitions 8 --max-messages 400 --overflow drop-oldest')
        for burst in range(2):
            self.do('publish @ ' + ' '.join(map(str, range(200))))
        partitions = self.cluster.json('mailbox show', self.name)['partitions']
        self.assertEqual([p['messages'] for p in partitions], [50] * 8)

    def test_dispatch_by_key_without_that_route_gets_a_warning(self):
        self.assertIn('route key', self.do('mailbox create @ --partitions 2 --dispatch key --route round-robin').stderr)
        self.assertEqual(self.do('mailbox create @.right --partitions 2 --dispatch key --route key').stderr, '')


if __name__ == '__main__':
    harness.main()
