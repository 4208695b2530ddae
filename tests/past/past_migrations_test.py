# SPDX-License-Identifier: Apache-2.0
"""The mailboxes and policies of release 0.7.0 keep their choices under the later defaults, and get asides."""

import harness
import earlier
import frozen
from asides import Steps
from defaults import DROP, REJECT, Limits, backs_off, declare, get, overflows, put
from harness import bodies, until
from trials import run_as

SECONDS_30, MINUTES_30 = 30_000, 1_800_000


class Frozen(Steps):
    def thaw(self):
        self.cluster = self.enterContext(frozen.Cluster())
        self.cluster.thaw('0.7.0', 'killed')
        self.cluster.start()

    def restore(self):
        self.cluster = self.enterContext(frozen.Cluster())
        files = frozen.unpack('0.7.0', 'backup', self.cluster.folder)
        self.cluster.start()
        self.cluster.cli('restore', files / 'backup')

    def test_only_new_mailboxes_get_the_new_settings(self):
        self.thaw()
        self.do('mailbox create new', 'mailbox create typed', 'mailbox update rest --ttl 1h', 'mailbox purge rest')
        self.assertEqual(self.cluster['n1'].metric('mailroom_ignored_declarations_total'), 0)
        self.assertIn('different route', self.do('mailbox create typed --route key', check=False).stderr)
        for name, route, timeout, repeats in ('rest', 'round-robin', SECONDS_30, 0), ('new', 'key', MINUTES_30, 1):
            self.expect_settings(name, route=route, ack_timeout_ms=timeout)
            self.assertTrue(backs_off(self.cluster, name))
            self.do(f'publish {name} x --id a')
            self.assertEqual(self.cluster.json(f'publish {name} x --id a')['duplicates'], repeats, name)

    def test_the_target_of_set_aside_becomes_an_aside(self):
        for begin in self.thaw, self.restore:
            begin()
            self.expect_settings('poisoned.aside', aside=True, ttl_ms=0, overflow='reject')
            self.give_up('poisoned', 'new')
            self.expect('poisoned.aside', ['poison', 'new'])
            other = self.cluster.user('other', '--consume poisoned.*')
            self.assertIn('may not', self.do('mailbox peek poisoned.aside', user=other, check=False).stderr)
            self.assertNotIn('large.aside', self.names())
            self.give_up('large', 'kept')
            self.expect('large.aside', ['kept'])

    def test_a_stored_policy_drops_until_its_limit_changes(self):
        def overflow():
            return overflows(self.cluster)['lasting-queue']
        for begin in self.thaw, self.restore:
            begin()
            declare(self.cluster, 'lasting-queue')
            self.assertEqual(overflow(), DROP)
            self.do('policy set late ^lasting --max-messages 11 --ttl 1h')
            put(self.cluster, 'late/settings', pattern='^lasting', definition={}, settings={'ttl': '2h'})
            shown = get(self.cluster, 'policies/%2F/late')['definition']
            put(self.cluster, 'late', pattern='^lastin', definition=shown)
            self.assertEqual(overflow(), DROP)
            self.do('policy set late ^lasting --max-messages 5')
            self.assertEqual(overflow(), REJECT)


class Made(Steps, Limits):
    """The frozen data lack these cases, so the release's programs make them."""

    def make(self, *lines, count=1):
        earlier.V0_7.build()
        self.cluster = self.start(count, tls=True, program=earlier.V0_7.mailroomd)
        self.do(*lines)

    def upgrade(self):
        run_as(self.cluster['n1'], harness.MAILROOMD)

    def test_a_mailbox_that_only_has_the_name_becomes_no_aside(self):
        self.make('mailbox create taken', 'mailbox create taken.aside', 'publish taken.aside own', 'backup saved')
        saved = self.cluster.folder / 'saved'
        self.upgrade()
        restored = self.start(tls=True)
        restored.cli('restore', saved)
        for self.cluster in self.cluster, restored:
            self.expect_settings('taken.aside', aside=False, ttl_ms=0, max_bytes=0)
            self.give_up('taken', 'private')
            self.await_refusal('taken')
            other = self.cluster.user('other', '--consume taken.*')
            self.assertEqual(self.do('mailbox peek taken.aside', user=other).stdout, 'own\n')

    def test_a_zero_turns_off_the_back_off_but_yields_to_a_policy(self):
        self.make('mailbox create off', 'mailbox update off --retry-backoff 0s', 'policy set p ^q --dedup-window 1m',
                  'mailbox create q --dedup-window 5s', 'mailbox update q --dedup-window 0s')
        self.upgrade()
        self.assertFalse(backs_off(self.cluster, 'off'))
        self.do('mailbox update q --ttl 1h')
        self.expect_settings('q', dedup_window_ms=60000)
        self.do('mailbox update q --dedup-window 0s')
        self.expect_settings('q', dedup_window_ms=0)

    def test_copies_keep_a_policy_that_drops(self):
        self.make('policy set old ^old --max-messages 10')
        self.upgrade()
        self.do('policy set new ^new --max-messages 10')
        for name in 'old', 'new':
            declare(self.cluster, name)
        self.expect_in_copies(self.cluster, {'old': DROP, 'new': REJECT})

    def test_two_nodes_get_a_second_copy(self):
        self.make('mailbox create old', 'mailbox create single --replicas 1', 'publish old kept', count=2)
        cluster, holder = self.cluster, self.cluster.leader('old')
        other, = set(cluster.nodes) - {holder}
        for node in cluster.nodes:
            node.stop()
            node.program = harness.MAILROOMD
        cluster.start()

        def replicas():
            return [len(cluster.json('mailbox show', name)['partitions'][0]['replicas']) for name in ('old', 'single')]
        until(lambda: replicas() == [2, 1] and not cluster.json('cluster status')['warnings'], 'the copies')
        holder.kill()
        until(lambda: other.cli(f'--timeout 5s node remove {holder} --accept-loss'), 'the removal')
        self.assertEqual(bodies(other.consume('old', 1)), ['kept'])


if __name__ == '__main__':
    harness.main()
