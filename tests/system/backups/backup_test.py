# SPDX-License-Identifier: Apache-2.0
"""A backup has every job, and replaces only what it may."""

import itertools
import json
import os
import shutil
import signal
import time

import harness
import network
import small_disks
from backed_up import consume, files, publish, waiting

COUNT = 6000  # more than one reply
MIB = 1 << 20


def saved(folder, mailbox='*'):
    return [json.loads(line) for file in folder.glob(f'data-*/*-{mailbox}.jsonl')
            for line in file.read_text().splitlines()]


def stopped_backup(cluster, folder):
    """Stops while it reads the mailbox `large`, before any with more messages."""
    def attempt():
        shutil.rmtree(folder, ignore_errors=True)
        backup = cluster.background('--json backup', folder)
        while backup.poll() is None and not any(folder.glob('*/*-large.jsonl')):
            time.sleep(0.002)
        backup.send_signal(signal.SIGSTOP)
        if backup.poll() is None and not any(folder.glob('*/*-source.jsonl')):
            return backup
        backup.kill()
        backup.wait()
    return harness.until(attempt, 'the backup of a large mailbox')


def finish(backup):
    backup.send_signal(signal.SIGCONT)
    return json.loads(backup.communicate(timeout=harness.PATIENCE)[0])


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
        backup = stopped_backup(cluster, folder)
        cluster.cli('publish --lines arrived', input='\n'.join(jobs + later))
        consume(cluster, 'source', 100)
        cluster.cli('mailbox purge source')
        afterwards(cluster)
        self.assertFalse(finish(backup)['may_lack_moved'])
        return len(set(jobs + later) - {line['body'] for line in saved(folder) if not line.get('settled')})

    def test_settled_jobs_are_held(self):
        for options in ('--partitions 2', '--durability none'):
            self.assertEqual(self.back_up_around_moves(options), 0)

    def test_a_new_leader_starts_it_again(self):
        self.assertEqual(self.back_up_around_moves(afterwards=lambda cluster: cluster.nodes[0].kill('shard')), 0)

    def test_a_deleted_mailbox_starts_it_again(self):
        self.assertEqual(self.back_up_around_moves(afterwards=lambda c: c.cli('mailbox delete source')), 0)

    def test_jobs_that_pass_through_short_lived_queues(self):
        cluster = self.start()
        cluster.cli('mailbox create home')
        jobs = publish(cluster, 'home', 1)
        with cluster['n1'].pika() as connection:
            channel, numbers = connection.channel(), itertools.count()
            channel.confirm_delivery()

            def move(source, target):
                method, _, body = harness.until(lambda: (got := channel.basic_get(source))[0] and got, 'the job')
                channel.basic_publish('', target, body)
                channel.basic_ack(method.delivery_tag)

            for _ in range(3):
                backup = cluster.background('backup copy')
                while backup.poll() is None:
                    queue = channel.queue_declare(f'step{next(numbers)}', durable=True).method.queue
                    move('home', queue)
                    move(queue, 'home')
                    channel.queue_delete(queue)
                self.assertEqual(backup.returncode, 0)
                self.assertIn(jobs[0], [line.get('body') for line in saved(cluster.folder / 'copy')])

    def test_a_job_in_queues_that_are_made_anew_is_never_missed_silently(self):
        cluster = self.start()
        with cluster['n1'].pika() as connection:
            channel, source, target = connection.channel(), 'one', 'other'
            channel.confirm_delivery()
            channel.queue_declare(source, durable=True)
            channel.basic_publish('', source, 'job')
            cluster.cli('backup copy')
            for _ in range(5):
                backup = cluster.background('--json backup copy')
                while backup.poll() is None:
                    channel.queue_declare(target, durable=True)
                    channel.basic_publish('', target, 'job')
                    channel.queue_delete(source)
                    source, target = target, source
                may_lack_moved = finish(backup)['may_lack_moved']
                self.assertTrue(may_lack_moved or saved(cluster.folder / 'copy'))
                kept = (cluster.folder / 'copy').glob('**/backup.json')
                self.assertIn(False, [json.loads(index.read_text())['summary']['may_lack_moved'] for index in kept])

    def test_a_redrive_and_a_new_subscription(self):
        cluster = self.start()
        folder = cluster.folder / 'backup'
        for line in ('large', 'source', 'jobs --dead-letter source --dead-letter-on expired --ttl 1ms'):
            cluster.cli(f'mailbox create {line}')
        others = publish(cluster, 'large', 2000, padding='x' * 1000)
        jobs = publish(cluster, 'jobs', 2001)
        harness.until(lambda: len(waiting(cluster, 'source')) == len(jobs), 'dead letters')
        cluster.cli('mailbox update jobs --ttl 1h')
        backup = stopped_backup(cluster, folder)
        self.assertEqual(cluster.json('mailbox redrive source')['moved'], len(jobs))
        cluster.cli('subscription create large late --from first')
        cluster.cli('subscription delete large default')
        finish(backup)
        fresh = self.start()
        fresh.cli('restore', folder)
        self.assertCountEqual(waiting(fresh, 'source'), jobs)
        self.assertEqual(waiting(fresh, 'large'), others)


class Room(harness.Case):
    def fill(self, options='', memory='256MiB'):
        cluster = self.start(config={'limits': {'segment': '1MiB', 'message': '128KiB', 'memory': memory}}, start=False)
        self.data = cluster['n1'].data
        small_disks.mount(cluster['n1'], 400)
        cluster.start()
        cluster.cli('mailbox create large')
        cluster.cli(f'mailbox create source {options}')
        publish(cluster, 'large', COUNT - 1)
        publish(cluster, 'source', 3 * COUNT, padding='x' * 1000)
        return cluster, cluster.folder / 'backup'

    def test_an_abandoned_backup_frees_the_disk(self):
        cluster, folder = self.fill()
        stopped_backup(cluster, folder).kill()
        before = shutil.disk_usage(self.data).used
        cluster.cli('mailbox purge source')
        harness.until(lambda: shutil.disk_usage(self.data).used < before - 8 * MIB, 'free space')

    def test_a_full_disk_does_not_stop_it(self):
        cluster, folder = self.fill()
        with open(self.data / 'filler', 'wb') as filler:
            os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(self.data).free - 8 * MIB)
        harness.until(lambda: 'disk' in cluster.cli('publish large x', check=False).stderr, 'a full disk')
        backup = stopped_backup(cluster, folder)
        before = shutil.disk_usage(self.data).used
        consume(cluster, 'source', 2 * COUNT)
        harness.until(lambda: shutil.disk_usage(self.data).used < before - 4 * MIB, 'free space')
        finish(backup)
        self.assertEqual(len(saved(folder, 'source')), COUNT)
        self.assertNotIn('cannot read', cluster['n1'].log())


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
    network.main()
