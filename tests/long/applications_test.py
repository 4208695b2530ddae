#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Small applications on Celery, NestJS, Symfony Messenger and oslo.messaging, written for RabbitMQ, on three nodes.

A node dies, a disk is full for 5 s, or the majority is gone for 15 s.

    tests/long/applications_test.py [Celery | CeleryWithDefaults | Nest | Symfony | Oslo]

Celery 5.6 comes from conda-forge (micromamba) into .cache/, NestJS from npm, Symfony from Debian.
oslo.messaging and its Python are unpacked from Debian 13 into .cache/.
"""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import time
import unittest
from pathlib import Path

import pika

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402
from frameworks import APPS, INSTALL_S, CeleryPrograms, Programs, reports  # noqa: E402


class Application(Programs):
    def expect_features(self, tag):
        began = time.time()
        self.send(dict(name=f'{tag} delayed', delay=3), dict(name=f'{tag} retried', failures=2))
        done = self.done(f'{tag} delayed', f'{tag} retried')
        self.assertEqual(done[f'{tag} retried']['retries'], 2)
        if self.delays:
            self.assertGreaterEqual(done[f'{tag} delayed']['at'] - began, 3)
        if self.replies:
            self.assertEqual(self.send(dict(name=tag, wait=True))[0]['result'], tag.upper())

    def test_jobs_through_the_death_of_a_node(self):
        self.send(dict(name='low', priority=1), dict(name='high', priority=9))
        victim = self.cluster.leader(self.queue)
        # A framework that can connect to another node loses its connection too.
        self.nodes = sorted(self.nodes, key=lambda node: (node is victim) != self.reconnects)
        self.work()
        self.assertEqual(list(self.done('low', 'high')), ['high', 'low'])
        self.expect_features('before')
        names = [f'job {i}' for i in range(40)]
        self.send(*(dict(name=name, delay=i % 5, failures=i % 2) for i, name in enumerate(names)))
        victim.kill()
        self.done(*names)
        self.expect_features('after')


class Shortages(Programs):
    """One sender and one worker, both on the first node, outlive the shortage and lose no job."""

    def expect_no_loss(self, begin, end, seconds):
        self.nodes = self.nodes[:1]
        self.work()
        with (self.cluster.folder / 'sender').open('w') as output:
            sender = self.cluster.spawn(self.sender, env=self.environment(), stdin=subprocess.PIPE, stdout=output)
        names = []

        def send(count):
            for _ in range(count):
                names.append(f'job {len(names)}')
                job = dict(name=names[-1], wait=self.replies and len(names) % 2 == 0)
                print(json.dumps(job), file=sender.stdin, flush=True)
                time.sleep(0.1)
        send(10)
        self.done(*names)
        begin()
        send(10 * seconds)
        end()
        send(10)
        self.done(*names)
        sender.stdin.close()
        self.assertEqual(sender.wait(harness.PATIENCE), 0)
        self.assertEqual([r['sent'] for r in reports((self.cluster.folder / 'sender').read_text())], names)
        self.assertNotIn('closing AMQP channel', self.nodes[0].log())

    def test_jobs_through_a_full_disk(self):
        majority = self.nodes[:2]  # one full disk would hold up no publisher
        unshare = ['unshare', '--mount', *(['--map-root-user'] if os.getuid() else [])]
        if harness.run([*unshare, 'true'], check=False).returncode:
            self.skipTest('mount namespaces cannot be made here')
        for node in majority:
            node.stop()
            node.prefix = [*unshare, 'sh', '-ec', f'cd {node.folder}; mv data old; mkdir data\n'
                           'mount -t tmpfs -o size=400m,mode=700 none data; cp -a old/. data; exec "$@"', 'sh']
            self.cluster.start()
        self.cluster.cli('mailbox create probe')
        fillers = [Path(f'/proc/{node.process.pid}/root{node.data}/filler') for node in majority]

        def fill():
            for filler in fillers:
                space = os.statvfs(filler.parent)
                with filler.open('wb') as file:
                    os.posix_fallocate(file.fileno(), 0, space.f_bavail * space.f_frsize - (8 << 20))
            harness.until(lambda: 'disk' in self.cluster.cli('publish probe x', check=False).stderr, 'full disks')

        def make_room():
            for filler in fillers:
                filler.unlink()
        self.expect_no_loss(fill, make_room, 5)

    def test_jobs_without_a_majority(self):
        others = self.nodes[1:]
        self.expect_no_loss(lambda: [node.kill() for node in others], lambda: [node.start() for node in others], 15)


class Celery(CeleryPrograms, Application, harness.Case):
    pass


class CeleryWithDefaults(CeleryPrograms, Shortages, harness.Case):
    env, replies = dict(Celery.env, DEFAULTS='1'), False


class CeleryWithExclusiveQueues(Celery):
    env = dict(Celery.env, EXCLUSIVE='1')


class Nest(Application, Shortages, harness.Case):
    queue, delays = 'nest', False
    worker, sender = (['node', APPS / 'nest_app.cjs', role] for role in ('work', 'send'))

    @classmethod
    def setUpClass(cls):
        installed = harness.run([harness.ROOT / 'tests/run_node', harness.BUILD, 'long/applications', 'install'],
                                timeout=INSTALL_S)
        cls.env = {'NODE_PATH': installed.stdout.splitlines()[-1]}

    def test_the_server_outlives_a_caller_that_has_gone(self):
        caller = self.cluster.spawn(self.sender, env=self.environment(), stdin=subprocess.PIPE)
        print(json.dumps(dict(name='orphan', wait=True)), file=caller.stdin, flush=True)
        harness.until(lambda: self.cluster.json('mailbox show nest')['partitions'][0]['messages'], 'the request')
        harness.end(caller)
        harness.until(lambda: len(self.cluster.json('mailbox list')['mailboxes']) == 1, 'the end of its reply queue')
        self.work()
        self.done('orphan')
        self.expect_features('later')


class Symfony(Application, harness.Case):
    queue, env, replies, reconnects = 'messages', {}, False, False
    worker, sender = (['php', APPS / 'symfony_app.php', role] for role in ('work', 'send'))

    @classmethod
    def setUpClass(cls):
        packages = ['php-cli', 'php-amqp', 'php-symfony-amqp-messenger', 'php-symfony-event-dispatcher',
                    'php-symfony-dependency-injection']
        if harness.run(['dpkg', '-s', *packages], check=False).returncode == 0:
            return
        if os.getuid():
            raise unittest.SkipTest('install the packages ' + ' '.join(packages))
        for words in (['update'], ['install', '-y', '--no-install-recommends', *packages]):
            harness.run(['env', 'DEBIAN_FRONTEND=noninteractive', 'apt-get', '-qq', *words], timeout=INSTALL_S)


class Oslo(Programs, harness.Case):
    root = harness.ROOT / '.cache/applications/oslo'
    env = {'PYTHONHOME': f'{root}/usr', 'PYTHONPATH': f'{root}/usr/lib/python3/dist-packages'}

    @classmethod
    def install(cls):
        """The release in Debian 12 has no streams. apt gets lists of its own, so the system does not change."""
        apt = cls.root / 'apt'
        for folder in 'lists', 'archives':
            (apt / folder / 'partial').mkdir(parents=True, exist_ok=True)
        mirror = harness.run(['apt-get', 'indextargets', '--format', '$(REPO_URI)', 'Label: Debian']).stdout.split()[0]
        (apt / 'sources.list').write_text(
            f'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirror} trixie main\n')
        (apt / 'status').touch()
        own = [f'-oDir::Etc::SourceList={apt}/sources.list', f'-oDir::Etc::SourceParts={os.devnull}',
               f'-oDir::State={apt}', f'-oDir::State::status={apt}/status', f'-oDir::Cache={apt}']
        for words in ['update'], ['install', '--download-only', '--no-install-recommends', 'python3-oslo.messaging']:
            harness.run(['apt-get', '-qq', *own, *words], timeout=INSTALL_S)
        for package in apt.glob('archives/*.deb'):
            harness.run(['dpkg-deb', '-x', package, cls.root])
        shutil.rmtree(apt)

    @classmethod
    def setUpClass(cls):
        if not cls.root.exists() or (cls.root / 'apt').exists():
            cls.install()
        loader = next(cls.root.glob('usr/lib/*/ld-linux*'))
        cls.program = [loader, '--library-path', loader.parent, cls.root / 'usr/bin/python3', APPS / 'oslo_app.py']
        cls.sender = [*cls.program, 'send']

    def serve(self, name, node, readers):
        def has_all_readers():
            with node.pika() as connection, contextlib.suppress(pika.exceptions.ChannelClosedByBroker):
                return connection.channel().queue_declare('agents_fanout', True).method.consumer_count == readers
        self.nodes = sorted(self.nodes, key=lambda other: other is not node)
        self.worker = [*self.program, 'work', name]
        self.work()
        harness.until(has_all_readers, f'the server {name}')

    def test_each_server_gets_each_fanout_cast_once_through_the_death_of_a_node(self):
        for readers, node in enumerate(self.cluster.nodes, 1):
            self.serve(node.name, node, readers)
        self.assertTrue(self.cluster.json('mailbox show agents_fanout')['stream'])
        victim = self.cluster.leader('agents_fanout')
        self.nodes = [node for node in self.nodes if node is not victim]
        sender = self.cluster.spawn(self.sender, env=self.environment(), stdin=subprocess.PIPE)
        wanted = []
        for i in range(200):
            print(json.dumps(dict(name=str(i))), file=sender.stdin, flush=True)
            wanted += [f'{node.name}: {i}' for node in self.cluster.nodes]
            if i == 50:
                self.done(*wanted)
            if i == 100:
                victim.kill()
        self.done(*wanted)
        self.assertCountEqual([report['done'] for report in reports(self.output.read_text())], wanted)
        self.assertEqual(self.send(dict(name='call', server=victim.name))[0]['result'], 'CALL')


if __name__ == '__main__':
    harness.main()
