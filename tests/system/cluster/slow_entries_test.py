# SPDX-License-Identifier: Apache-2.0
"""An entry that makes progress may outlast the watchdog's time. One that makes none is a crash of its partition."""

import re

import harness

WATCHDOG = 3
PROGRESS = re.compile(r'q/0: a log entry or checkpoint has taken ([\d.]+) s and still makes progress')
JOBS = [f'job-{i}' for i in range(20)]


class Case(harness.Case):
    def form(self, count, fault):
        self.cluster = self.start(count, {'shards': 1, 'failure': {'watchdog': f'{WATCHDOG}s'}}, start=False)
        for node in self.cluster.nodes:
            node.env = {'MAILROOM_FAULT': f'{fault}:q', 'MAILROOM_FAULT_FILE': str(node.data / 'faulty')}
        self.cluster.start()
        self.do('mailbox create q')
        self.cluster.cli('publish q', *JOBS)

    def subscribe(self):
        """Each replica stays in this entry until its file is removed."""
        for node in self.cluster.nodes:
            (node.data / 'faulty').touch()
        self.cluster.cli('subscription create q late --from first --timeout 1s', check=False)

    def finish_entries(self):
        """Lets each node go on once it has been in the entry for twice the watchdog's time."""
        def overdue():
            return [node for node in waiting if any(float(s) >= 2 * WATCHDOG for s in PROGRESS.findall(node.log()))]
        waiting = list(self.cluster.nodes)
        while waiting:
            for node in harness.until(overdue, 'a replica in the slow entry'):
                (node.data / 'faulty').unlink()
                waiting.remove(node)

    def partition(self):
        return self.cluster.json('mailbox show q')['partitions'][0]

    def expect_all_jobs(self):
        harness.until(lambda: {copy['state'] for copy in self.partition()['copies']} <= {'leader', 'follower'},
                      'all replicas')
        self.assertEqual(harness.bodies(self.cluster.consume('q', len(JOBS), '--subscription', 'late')), JOBS)


class Slow(Case):
    """The harness fails a test in which a process dies."""

    def test_three_replicas_get_past_the_entry(self):
        self.form(3, 'slow')
        self.subscribe()
        self.finish_entries()
        self.expect_all_jobs()

    def test_a_neighbour_keeps_the_messages_in_its_memory(self):
        self.form(1, 'slow')
        self.do('mailbox create memory --durability none', 'publish memory kept')
        self.subscribe()
        self.finish_entries()
        self.assertEqual(harness.bodies(self.cluster.consume('memory', 1)), ['kept'])

    def test_a_start_gets_past_the_entry(self):
        self.form(1, 'slow')
        [node] = self.cluster.nodes
        self.do('subscription create q late --from first', 'publish q last')
        node.kill()
        (node.data / 'faulty').touch()
        node.start(wait=False)
        self.finish_entries()
        self.cluster.wait()
        self.expect_all_jobs()


class Hang(Case):
    def test_an_entry_without_progress_is_quarantined(self):
        harness.allow('n. shard/0 watchdog', 'n. q/0 quarantined')
        self.form(3, 'hang')
        self.subscribe()
        harness.until(lambda: any('q/0: quarantined' in node.log() for node in self.cluster.nodes), 'the quarantine')
        for node in self.cluster.nodes:
            self.assertNotRegex(node.log(), PROGRESS)
            (node.data / 'faulty').unlink()
        self.do('mailbox release q')
        self.expect_all_jobs()


if __name__ == '__main__':
    harness.main()
