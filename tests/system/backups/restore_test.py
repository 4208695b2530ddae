# SPDX-License-Identifier: Apache-2.0
"""mailroom backup and mailroom restore."""

import base64
import collections
import hashlib
import json
import os
import pty
import signal
import threading

import pika

import harness
from backed_up import consume, files, publish, waiting

SITE = """
mailboxes:
  arrived:
  large:
  leaving: {dead-letter: arrived}
  later: {partitions: 2}
  pay: {partitions: 3, route: key, retain: 7d, subscriptions: {audit: }}
  wait: {ttl: 20ms, dead-letter-on: expired, dead-letter-exchange: retry, dead-letter-key: again}
  work: {dead-letter: wait}
exchanges:
  retry: {type: topic, bindings: [{mailbox: work, key: again}, {mailbox: wait, key: never}]}
"""


def reject_all(node, queue, stop):
    with node.pika() as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=20)
        for method, _, _ in channel.consume(queue, inactivity_timeout=0.05):
            if stop.is_set():
                break
            if method:
                channel.basic_reject(method.delivery_tag, requeue=False)


class Load(harness.Case):
    def test_a_cluster_under_load_is_restored_into_a_smaller_one(self):
        old = self.start(3, tls=True)
        old.cli('definitions apply -', input=SITE)
        user = old.user('app', '--consume pay')
        salt = b'salt'
        hashed = base64.b64encode(salt + hashlib.sha256(salt + b'old password').digest()).decode()
        old.cli('definitions apply -', input=json.dumps({'users': {'moved': {'password-hash': hashed, 'admin': True}}}))
        paid = [body for key in range(6) for body in publish(old, 'pay', 300, '--key', f'k{key}', first=300 * key)]
        settled = {'default': consume(old, 'pay', 700), 'audit': consume(old, 'pay', 100, '--subscription', 'audit')}
        large = publish(old, 'large', 5000, padding='.' * 200)
        leaving, circling = publish(old, 'leaving', 50), publish(old, 'work', 100)
        later = [body for i in range(5) for body in publish(old, 'later', 20, '--delay', f'{i * 200}ms', first=20 * i)]
        later += publish(old, 'later', 20, '--delay', '1h', first=100)

        stop = threading.Event()
        self.addCleanup(stop.set)
        rejecter = threading.Thread(target=reject_all, args=(old.nodes[0], 'work', stop))
        rejecter.start()
        workers = [old.background('consume pay --exec true'),
                   old.spawn(['sh', '-c', 'while mailroom publish pay new --key k0; do :; done'])]
        folder = old.folder / 'backup'
        backup = old.background('backup', folder)
        harness.until(lambda: any(folder.glob('*/*-large.jsonl')), 'the backup of a large mailbox')
        backup.send_signal(signal.SIGSTOP)
        old.cli('consume leaving --count 50 --exec', 'exit 65')
        harness.until(lambda: not waiting(old, 'leaving'), 'the dead letters')
        old.leader('pay').kill('shard')
        backup.send_signal(signal.SIGCONT)
        self.assertEqual(backup.wait(harness.PATIENCE), 0)
        stop.set()
        rejecter.join()
        for worker in workers:
            worker.terminate()
            worker.wait()
        unsettled = {name: set(waiting(old, 'pay', name)) - {'new'} for name in settled}
        self.assertEqual([path for path in [folder, *folder.rglob('*')] if path.stat().st_mode & 0o077], [])
        for command in ('backup', 'restore'):
            self.assertIn('administrator', old.cli(command, folder, user=user, check=False).stderr)
        old.kill()

        new = self.start(tls=True)
        new.cli('restore', folder)
        for name in settled:
            restored = waiting(new, 'pay', name)
            self.assertLessEqual(unsettled[name], set(restored))
            self.assertEqual(settled[name] & set(restored), set())
        new.cli('subscription create pay replay --from first')
        replayed = [body for body in waiting(new, 'pay', 'replay') if body != 'new']
        self.assertEqual(sorted(replayed, key=lambda body: int(body.split()[1]) // 300), paid)
        self.assertEqual(waiting(new, 'large'), large)
        self.assertEqual(set(waiting(new, 'arrived') + waiting(new, 'leaving')), set(leaving))
        self.assertEqual(set(waiting(new, 'later')), set(later))
        self.assertEqual(len(new.cli('mailbox peek later --scheduled --count 100 --json').stdout.splitlines()), 20)
        harness.until(lambda: not waiting(new, 'wait'), 'the end of the pauses')
        self.assertEqual(set(waiting(new, 'work')), set(circling))
        new.nodes[0].pika(user).close()
        new.nodes[0].pika(credentials=pika.PlainCredentials('moved', 'old password')).close()


class Faults(harness.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.start()
        self.folder = self.cluster.folder / 'backup'
        self.cluster.cli('definitions apply -', input="""
            mailboxes: {jobs: {partitions: 2}, other: }
            exchanges: {x: {type: fanout, bindings: [{mailbox: jobs}, {mailbox: other}]}}""")
        self.jobs = publish(self.cluster, 'jobs', 5000, padding='.' * 200)
        # Only now: each partition has half of the limit, and batches do not spread evenly.
        self.cluster.cli('mailbox update jobs --max-messages 6000')
        self.other = publish(self.cluster, 'other', 3)
        self.cluster.cli('backup', self.folder)

    def test_an_interrupted_backup_leaves_the_earlier_one(self):
        cluster, before = self.cluster, files(self.folder)
        failed = cluster.cli('backup', self.folder, prefix=['prlimit', '--fsize=20000'], check=False)
        self.assertEqual((failed.returncode, files(self.folder)), (1, before))
        self.assertIn('File too large', failed.stderr)
        for number in (signal.SIGTERM, signal.SIGKILL):
            cluster.nodes[0].signal(signal.SIGSTOP, 'shard')
            backup = cluster.background('backup', self.folder)
            harness.until(lambda: len(list(self.folder.iterdir())) == 3, 'the start of the backup')
            self.assertIn('in use', cluster.cli('backup', self.folder, check=False).stderr)
            backup.send_signal(number)
            cluster.nodes[0].signal(signal.SIGCONT, 'shard')
            self.assertEqual((backup.wait(), files(self.folder)), (-number, before))
        (self.folder / 'notes').write_text('mine')
        terminal, device = pty.openpty()
        backup = cluster.background('--json backup', self.folder, stderr=device)
        self.assertEqual(json.loads(backup.communicate()[0])['messages'], 5003)
        self.assertRegex(os.read(terminal, 4096), rb'read \d+ messages.*mailbox 2 of 2')
        os.close(terminal), os.close(device)
        self.assertEqual(set(before) & set(files(self.folder)), {self.folder / 'backup.json'})
        self.assertEqual(len(list(self.folder.iterdir())), 3)

    def test_an_interrupted_restore_is_repeated_without_duplicates(self):
        new = self.start()
        file = next(self.folder.glob('*/*-jobs.jsonl'))
        whole = file.read_text()
        file.write_text(whole.replace('jobs 700.', 'jobs 7o0.'))
        for options in (['--dry-run'], []):
            result = new.cli('restore', self.folder, *options, check=False)
            self.assertEqual(result.returncode, 1)
            self.assertRegex(result.stderr, r'jobs.jsonl, line \d+: damaged: the checksum does not match\n')
        self.assertEqual(waiting(new, 'other'), self.other)
        done = consume(new, 'jobs', 10)
        file.write_text(whole)
        before = len(waiting(new, 'jobs'))
        restore = new.background('restore', self.folder)
        harness.until(lambda: sum(p['messages'] for p in new.json('mailbox show jobs')['partitions']) > before)
        restore.kill()
        new.restart()
        new.cli('mailbox update jobs --max-messages 10')
        new.cli('restore', self.folder)
        self.assertEqual(collections.Counter(waiting(new, 'jobs') + list(done)), collections.Counter(self.jobs))
        again = new.json('restore', self.folder)
        self.assertEqual((again['restored'], again['restored_before'], again['changes']), (0, 5003, 0))

    def test_a_running_cluster_gets_back_only_what_it_has_lost(self):
        cluster = self.cluster
        consume(cluster, 'jobs', 10)
        cluster.cli('subscription create other late')
        harness.until(lambda: all(any(s['name'] == 'late' for s in p['subscriptions'])
                                  for p in cluster.json('mailbox show other')['partitions']), 'the subscription')
        self.assertEqual(cluster.cli('mailbox export other').stdout.count('"settled":["late"]'), 3)
        cluster.cli('mailbox delete other')
        result = cluster.json('restore', self.folder)
        self.assertEqual((result['restored'], result['intact']), (3, ['jobs']))
        self.assertEqual((len(waiting(cluster, 'jobs')), waiting(cluster, 'other')), (4990, self.other))
        cluster.cli('mailbox delete other')
        cluster.cli('mailbox purge jobs')
        cluster.cli('exchange delete x')
        self.assertEqual(cluster.json('restore --mailbox jobs', self.folder)['restored'], 5000)
        self.assertEqual([m['name'] for m in cluster.json('mailbox list')['mailboxes']], ['jobs'])
        cluster.cli('mailbox update jobs --max-messages 0')  # one partition may have more than its half
        cluster.cli('publish any routed --exchange x')
        self.assertEqual(sorted(waiting(cluster, 'jobs')), sorted([*self.jobs, 'routed']))

        def refused(text, *options):
            result = cluster.cli('restore', self.folder, *options, check=False)
            self.assertEqual(result.returncode, 1)
            self.assertIn(text, result.stderr)

        refused("the backup has no mailbox 'job'", '--mailbox', 'job')
        next(self.folder.glob('*/*-other.jsonl')).write_text('{"n":0,"last":true}\n')
        refused('not as many messages')
        next(self.folder.glob('*/definitions.yaml')).write_text('mailboxes: {jobs: }\n')
        refused('definitions.yaml is damaged')
        (self.folder / 'backup.json').write_text('{"format": 2}')
        refused('from a later release')
        (self.folder / 'backup.json').unlink()
        refused('no complete backup')


if __name__ == '__main__':
    harness.main()
