# SPDX-License-Identifier: Apache-2.0
"""Stops and reloads under each kind of traffic. No process crashes, and the next boot suspects no loss."""

import contextlib
import http.client
import subprocess
import threading
import uuid

import pika

import harness
import network
from harness import until

ROUNDS = 6
ALARMS = 'damaged|may be lost|may lack|died:'
FLOW = '--size 4000 --rate 1000 --count 100000000'
BENCH = f'bench publish {{}} {FLOW} --accept-loss'


class Traffic(harness.Case):
    def form(self, count=1, **options):
        """Little memory, so that the shards have to read from disk."""
        network.require()
        limits = {'memory': '64MiB', 'segment': '4MiB', 'message': '512KiB'}
        self.cluster = self.start(count, {'limits': limits}, **options)
        self.node = self.cluster['n1']
        self.do('mailbox create witness --durability written', 'publish witness kept')

    def repeat(self, step):
        """Calls `step` again and again until the test ends."""
        ended = threading.Event()

        def run():
            while not ended.is_set():
                with contextlib.suppress(OSError, http.client.HTTPException, pika.exceptions.AMQPError):
                    step(ended)
                ended.wait(0.02)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        self.addCleanup(thread.join, harness.PATIENCE)
        self.addCleanup(ended.set)

    def commands(self, *lines):
        def step(line, ended):
            program = self.cluster.background(line, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            while program.poll() is None and not ended.wait(0.05):
                pass
            harness.end(program)

        for line in lines:
            self.repeat(lambda ended, line=line: step(line, ended))

    def await_progress(self, mailbox, counter):
        def count():
            partitions = self.cluster.json('mailbox show', mailbox)['partitions']
            return sum(s[counter] for p in partitions for s in p['subscriptions'])

        before = until(lambda: [count()], f'the counters of {mailbox}')[0]
        until(lambda: count() > before, f'more {counter} messages in {mailbox}')

    def reboot(self):
        self.assertEqual(self.node.stop(), 0)
        boot = self.node.folder / 'boot'
        boot.write_text(f'{uuid.uuid4()}\n')
        script = 'mount --bind "$0" /proc/sys/kernel/random/boot_id; exec "$@"'
        self.node.prefix = ['unshare', '--mount', 'sh', '-ec', script, boot]
        self.cluster.start()

    def reload(self):
        """Replaces all processes."""
        self.node.configure({'sandbox': not self.node.config.get('sandbox', True)})
        harness.run([harness.MAILROOMD, '--config', self.node.config_file, '--reload'],
                    env=self.cluster.plain_environment)

    def interrupt(self, mailbox, counter):
        for step in (self.reboot, self.reload) * ROUNDS:
            self.await_progress(mailbox, counter)
            step()
            self.assertNotRegex(self.node.log(), ALARMS)
        self.assertEqual(harness.bodies(self.cluster.consume('witness', 1)), ['kept'])

    def test_expiry_schedules_and_redrive(self):
        self.form()
        self.do('mailbox create dead --max-messages 1000 --overflow drop-oldest',
                'mailbox create jobs --partitions 16 --ttl 1s --dead-letter dead --dead-letter-on expired',
                'mailbox create later --partitions 16')
        self.commands(BENCH.format('jobs'), 'mailbox redrive dead --count 100', 'consume later',
                      f'publish later {"x" * 4000} --count 200 --delay 1s')
        self.interrupt('dead', 'published')

    def test_consumers_readers_and_merging(self):
        self.form()
        self.do('mailbox create jobs --partitions 4', 'mailbox create history --stream', 'mailbox create backlog')
        self.commands(f'bench both jobs {FLOW} --accept-loss', BENCH.format('history'), 'mailbox export history',
                      'consume history --from first --wait 1s',
                      'bench publish backlog --size 32 --window 1 --count 100000000 --accept-loss')
        self.interrupt('jobs', 'acked')

    def test_amqp_and_http_with_tls(self):
        def amqp(ended):
            with self.node.pika() as connection:
                channel = connection.channel()
                channel.confirm_delivery()
                channel.queue_declare('', exclusive=True)
                while not ended.is_set():
                    channel.basic_publish('', 'jobs', bytes(4000))
                    channel.basic_get('jobs', auto_ack=True)

        self.form(tls=True)
        self.do('mailbox create jobs')
        self.repeat(amqp)
        for path in '/api/queues', '/api/overview', '/metrics':
            self.repeat(lambda ended, path=path: self.node.http(path))
        self.interrupt('jobs', 'acked')

    def test_replication_and_catching_up(self):
        self.form(3)
        self.do('mailbox create jobs --partitions 6 --durability written')
        self.commands(f'bench both jobs {FLOW} --accept-loss')
        self.interrupt('jobs', 'acked')


if __name__ == '__main__':
    network.main()
