# SPDX-License-Identifier: Apache-2.0
"""A backup has every job, and replaces only what it may."""

import json
import signal
import subprocess

import harness
from restore_test import consume, files, publish

COUNT = 6000  # more than one reply


def saved(folder, mailbox='*'):
    return [json.loads(line) for file in folder.glob(f'data-*/*-{mailbox}.jsonl')
            for line in file.read_text().splitlines()]


class Moves(harness.Case):
    def back_up_around_moves(self, options='', afterwards=lambda cluster: None):
        """The mailbox `source` is last both by name and by size. Returns the jobs that the backup lacks."""
        cluster = self.start()
        folder = cluster.folder / 'backup'
        for line in ('arrived', 'large', f'source {options}'):
            cluster.cli(f'mailbox create {line}')
        publish(cluster, 'large', COUNT - 1)
        jobs = publish(cluster, 'source', COUNT)
        later = publish(cluster, 'source', 3, '--delay', '1h', first=COUNT)
        backup = cluster.background('backup', folder, stderr=subprocess.DEVNULL)
        harness.until(lambda: any(folder.glob('*/*-large.jsonl')), 'the backup of a large mailbox')
        backup.send_signal(signal.SIGSTOP)
        cluster.cli('publish --lines arrived', input='\n'.join(jobs + later))
        consume(cluster, 'source', 100)
        cluster.cli('mailbox purge source')
        afterwards(cluster)
        backup.send_signal(signal.SIGCONT)
        self.assertEqual(backup.wait(harness.PATIENCE), 0)
        return len(set(jobs + later) - {line['body'] for line in saved(folder) if not line.get('settled')})

    def test_settled_jobs_are_held(self):
        for options in ('--partitions 2', '--durability none'):
            self.assertEqual(self.back_up_around_moves(options), 0)

    def test_a_new_leader_starts_it_again(self):
        self.assertEqual(self.back_up_around_moves(afterwards=lambda cluster: cluster.nodes[0].kill('shard')), 0)

    def test_a_deleted_mailbox_starts_it_again(self):
        self.assertEqual(self.back_up_around_moves(afterwards=lambda c: c.cli('mailbox delete source')), 0)


class Folder(harness.Case):
    def test_the_backup_of_another_cluster_stays(self):
        first, second = self.start(), self.start()
        folder = first.folder / 'backup'
        first.cli('mailbox create jobs')
        publish(first, 'jobs', 3)
        first.cli('backup', folder)
        index = folder / 'backup.json'
        whole = index.read_text()
        huge = json.dumps({**json.loads(whole), 'padding': [0] * 1300000})
        for text, error in ((whole, 'another cluster'), (whole[:-9], 'damaged'), (huge, 'damaged')):
            index.write_text(text)
            before = files(folder)
            self.assertIn(error, second.cli('backup', folder, check=False).stderr)
            self.assertEqual(files(folder), before)
        index.unlink()
        second.cli('backup', folder)
        self.assertEqual(len(saved(next(folder.glob('earlier-*')))), 3)

    def test_unreachable_mailboxes_are_left_out_on_request(self):
        cluster = self.start(3)
        folder = cluster.folder / 'backup'
        for name, replicas in (('single', 1), ('safe', 3)):
            cluster.cli(f'mailbox create {name} --replicas {replicas}')
            publish(cluster, name, 2)
        cluster.cli('backup', folder)
        cluster.leader('single').kill()
        publish(cluster, 'safe', 1)

        def left_out():
            result = cluster.cli('--timeout 2s --json backup --skip-unreachable', folder, check=False)
            return not result.returncode and json.loads(result.stdout)['left_out']

        self.assertEqual(cluster.cli('--timeout 1s backup', folder, check=False).returncode, 3)
        harness.until(lambda: left_out() == ['single'], 'a backup of the rest')
        self.assertEqual(len(saved(folder)), 3)
        self.assertEqual(len(saved(next(folder.glob('earlier-*')), 'single')), 2)


if __name__ == '__main__':
    harness.main()
