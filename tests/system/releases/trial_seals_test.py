# SPDX-License-Identifier: Apache-2.0
"""A node shortens seals during a trial too, so the last release must read them."""

import harness
import earlier
from harness import bodies, until
from trials import run_as

ROUNDS, SINGLES, LARGE_BYTES = 12, 2000, 100_000  # large messages keep each segment, among many dead records
SMALL_SEGMENTS = {'limits': {'segment': '1MiB'}}


def segment_sizes(node):
    return {path: path.stat().st_size for path in sorted(node.data.glob('shard*/**/*.seg'))}


def large(number):
    return f'{number:03}'.ljust(LARGE_BYTES, 'x')


class Seals(harness.Case):
    def test_the_last_release_reads_short_seals(self):
        release = earlier.LAST
        release.build()
        cluster = self.start(1, SMALL_SEGMENTS, program=release.mailroomd)
        node = cluster['n1']
        for name in 'kept', 'passing':
            node.cli(f'mailbox create {name} --durability written', program=release.mailroom)
        run_as(node, harness.MAILROOMD)
        for number in range(ROUNDS):
            node.cli('publish kept', large(2 * number), large(2 * number + 1))
            node.cli(f'bench publish passing --size 8 --window 1 --publishers 16 --count {SINGLES}')
        sealed = dict(list(segment_sizes(node).items())[:-2])

        def is_shortened():
            node.cli('publish passing', large(0))  # new segments bring checkpoints
            node.cli('mailbox purge passing')
            return any(size < sealed.get(path, 0) for path, size in segment_sizes(node).items())
        until(is_shortened, 'a short seal')

        node.cli('publish passing last')
        run_as(node, release.mailroomd)
        self.assertEqual(bodies(node.consume('kept', 2 * ROUNDS)), [large(n) for n in range(2 * ROUNDS)])
        self.assertEqual(bodies(node.consume('passing', 1)), ['last'])


if __name__ == '__main__':
    harness.main()
