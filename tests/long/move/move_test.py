# SPDX-License-Identifier: Apache-2.0
"""Moves a running site from RabbitMQ to mailroom with the commands of docs/from-rabbitmq.md.

    tests/long/move/run [Move | Rights | Versions]

Both brokers have the default ports, on two loopback addresses. RabbitMQ and Celery come from conda-forge.
"""

import collections
import contextlib
import json
import os
import re
import subprocess
import threading

import pika
import proton.utils

import harness
import rabbitmq
import rights
import shop
import tools
from frameworks import CeleryPrograms, reports
from shop import NEW, OLD

STEPS = dict(re.findall(r'<!-- step (\w+) -->\n```sh\n(.*?)```', (harness.ROOT / 'docs/from-rabbitmq.md').read_text(),
                        re.S))
DEAD, HELD = 5, 3  # of invoices.open: rejected, and delivered without an ack


def install():
    packages = ['jq', 'openssl', 'iproute2', 'python3-pika', 'python3-qpid-proton']
    if harness.run(['dpkg', '-s', *packages], check=False).returncode:
        for words in ['update'], ['install', '-y', '--no-install-recommends', *packages]:
            subprocess.run([*(['sudo'] if os.getuid() else []), 'apt-get', '-qq', *words], check=True)
    rabbitmq.install()
    CeleryPrograms.setUpClass()


class Site(harness.Case):
    """RabbitMQ with the site's definitions, and one shell for the steps of the page."""

    @classmethod
    def setUpClass(cls):
        cls.place = cls.enterClassContext(harness.Cluster(0, start=False))
        nodes = rabbitmq.Nodes(cls.place, 'rabbitmq_management, rabbitmq_federation_management')
        env, folder = nodes.environment, cls.place.folder
        (folder / 'site.json').write_text(json.dumps(shop.definitions()))
        nodes.add((OLD, 5672), f'management.tcp.ip = {OLD}\nload_definitions = {folder}/site.json\n'
                               'collect_statistics_interval = 1000\n')
        harness.until(lambda: shop.get(OLD, 'nodes'), "RabbitMQ's management API")
        cls.shell = cls.place.spawn(['bash', '-e'], stdin=subprocess.PIPE, env=dict(
            env, new=NEW, PATH=f'{os.path.dirname(harness.MAILROOMD)}:{env["PATH"]}', MAILROOM_SERVER=None,
            LC_ALL='C.UTF-8'))

    @classmethod
    def step(cls, name):
        """Returns its output."""
        script, output, done = (cls.place.folder / f'step.{end}' for end in ('sh', 'out', 'done'))
        script.write_text(STEPS[name])
        done.unlink(missing_ok=True)
        print(f'source {script} < /dev/null > {output} 2>&1; touch {done}', file=cls.shell.stdin, flush=True)
        harness.until(lambda: done.exists() or cls.shell.poll() is not None, f'the step {name}', 180)
        if not done.exists():
            raise harness.Failed(f'the step {name} failed:\n{output.read_text()}')
        return output.read_text()


class Rights(Site):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.step('start')
        cls.step('definitions')

    def compare(self, protocol):
        old, new = (rights.outcomes(host, protocol) for host in (OLD, NEW))
        differences = collections.defaultdict(list)
        for key in sorted(old.keys() | new.keys()):
            if old.get(key) != new.get(key) and not rights.is_known(*key, new.get(key)):
                differences[f'{key[2]}: RabbitMQ {old.get(key)}, mailroom {new.get(key)}'].append(' in '.join(key[:2]))
        print(f'{len(old)} outcomes', end=' ', flush=True)
        if differences:
            self.fail(''.join(f'\n{what}, for {", ".join(who)}' for what, who in sorted(differences.items())))

    def test_each_user_can_do_the_same_over_amqp(self):
        self.compare('amqp')

    def test_each_user_can_do_the_same_over_http(self):
        self.compare('http')

    def test_rabbitmqadmin_does_the_same(self):
        self.assertEqual(tools.administer(NEW), tools.administer(OLD))

    def test_policies_apply_to_queues_that_are_declared_later(self):
        def after_six_messages(host, vhost, queue):
            with shop.connect(host, vhost=vhost) as connection:
                channel, refused = shop.confirming(connection), 0
                channel.queue_declare(queue, durable=True)
                for number in range(6):
                    try:
                        channel.basic_publish('', queue, str(number))
                    except pika.exceptions.NackError:
                        refused += 1
                kept = [body for body, _ in take_all(channel, queue)]
                channel.queue_delete(queue)
            return refused, kept
        for vhost, queue, count in ('/', 'capped', 2), ('shop', 'capped', 6), ('shop', 'invoices.short', 3):
            old, new = (after_six_messages(host, vhost, queue) for host in (OLD, NEW))
            self.assertEqual((new, len(new[1])), (old, count))
        for host in OLD, NEW:
            with shop.connect(host) as connection:
                channel = shop.confirming(connection)
                channel.queue_declare('invoices.later', durable=True)
                channel.basic_publish('', 'invoices.later', b'bad')
                channel.basic_reject(channel.basic_get('invoices.later')[0].delivery_tag, requeue=False)
                dead = harness.until(lambda: take_all(channel, 'invoices.dead'), f'the dead letter on {host}')
                self.assertEqual([body for body, _ in dead], ['bad'])
                channel.queue_delete('invoices.later')


def take_all(channel, queue):
    taken = []
    while (message := channel.basic_get(queue, auto_ack=True))[0]:
        taken.append((message[2].decode(), vars(message[1])))
    return taken


class Versions(Site):
    FIELDS = dict(durable=True, id='m1', correlation_id='c1', group_id='eu', creation_time=1700000000, priority=7,
                  reply_to='/queues/mail%2Fin', content_type='application/json',
                  properties={'dry_run': False, 'amount': 250, 'share': 0.5, 'city': 'Köln', 'small': proton.short(-3)})
    BODIES = ('{"order": 7}', {'order': 7, 'items': ['cake']}, b'\1\2\3', [1, 'two'], 'x' * 200000)

    def connect(self, host):
        return contextlib.closing(proton.utils.BlockingConnection(
            f'amqp://{host}', user='admin', password=shop.USERS['admin'][0], allowed_mechs='PLAIN',
            timeout=harness.PATIENCE))

    def test_waiting_messages_of_amqp_10_move_unchanged(self):
        address, noted = '/queues/mail%2Fout', {proton.symbol('x-team'): ['billing', 1]}
        sent = [(body, inferred) for body in self.BODIES for inferred in (False, True)]
        with self.connect(OLD) as connection:
            sender = connection.create_sender(address)
            for body, inferred in sent:
                sender.send(proton.Message(body, inferred=inferred, annotations=noted, **self.FIELDS))
        for name in 'start', 'user', 'definitions', 'shovels':
            self.step(name)
        with self.connect(NEW) as connection:
            receiver = connection.create_receiver(address)
            for body, _ in sent:
                message = receiver.receive()
                receiver.accept()
                self.assertEqual(message.body, body)
                self.assertEqual({name: getattr(message, name) for name in self.FIELDS}, self.FIELDS)
                self.assertEqual({name: type(value) for name, value in message.properties.items()},
                                 {name: type(value) for name, value in self.FIELDS['properties'].items()})
                self.assertEqual(message.annotations['x-team'], noted['x-team'])


class Move(Site):
    maxDiff = None

    def fill(self):
        """Returns the messages of each queue, as take_all() does."""
        sent = collections.defaultdict(list)
        for (vhost, queue), (_, count) in shop.BACKLOG.items():
            user = 'app@corp' if vhost == 'shop' else 'sender'
            with shop.connect(OLD, user, vhost) as connection:
                channel = shop.confirming(connection)
                for number in range(count):
                    properties = pika.BasicProperties(
                        delivery_mode=2, message_id=str(number), content_type='text/plain', timestamp=1700000000,
                        headers={'number': number, 'tags': ['a', 'ö']}, user_id=user if number % 3 else None)
                    channel.basic_publish('', queue, f'{queue} {number}', properties, mandatory=True)
                    sent[vhost, queue].append((f'{queue} {number}', vars(properties)))
        with shop.connect(OLD, 'app@corp') as connection:
            channel = connection.channel()
            for _ in range(DEAD):
                channel.basic_reject(channel.basic_get('invoices.open')[0].delivery_tag, requeue=False)
        return sent

    def start_consumers(self, host):
        """Two Celery workers, and a consumer that holds some invoices.

        Returns a stack that ends them, and a function that waits for the invoices."""
        running = self.enterContext(contextlib.ExitStack())
        for name in 'w1', 'w2':
            with (self.place.folder / name).open('a') as output:
                worker = self.place.spawn([*CeleryPrograms.worker, '--hostname', f'celery@{name}'],
                                          env=self.celery(host),
                                          stdout=output, stderr=subprocess.STDOUT)
            running.callback(worker.wait, harness.PATIENCE)
            running.callback(worker.terminate)
        channel, held = running.enter_context(shop.connect(host, 'app@corp')).channel(), []
        channel.basic_qos(prefetch_count=HELD)
        channel.basic_consume('invoices.open', lambda *delivery: held.append(delivery))
        return running, lambda: harness.until(lambda: channel.connection.process_data_events(0) or len(held) == HELD,
                                              'the invoices')

    def celery(self, host):
        return dict(CeleryPrograms.env, DEFAULTS='1', BROKERS=shop.url(host, 'celery', 'shop'))

    @contextlib.contextmanager
    def publishing(self, host):
        """A Celery program calls ten tasks a second."""
        def feed():
            while not stop.wait(0.1):
                self.tasks.append(f'task {len(self.tasks)}')
                print(json.dumps(dict(name=self.tasks[-1])), file=sender.stdin, flush=True)
        sender = self.place.spawn(CeleryPrograms.sender, env=self.celery(host), stdin=subprocess.PIPE,
                                  stdout=subprocess.DEVNULL)
        stop, feeder = threading.Event(), threading.Thread(target=feed)
        feeder.start()
        try:
            yield
        finally:
            stop.set()
            feeder.join()
            sender.stdin.close()
        self.assertEqual(sender.wait(harness.PATIENCE), 0)

    def done(self):
        return [report['done'] for name in ('w1', 'w2')
                for report in reports((self.place.folder / name).read_text())]

    def expect_tasks(self, more=0):
        count = len(self.tasks) + more
        harness.until(lambda: set(self.done()) >= {f'task {number}' for number in range(count)}, f'{count} tasks')

    def look_at_rabbitmq(self):
        """The tools' view of a broker, once its statistics have caught up."""
        waiting = sum(count for _, count in shop.BACKLOG.values())

        def settled():
            seen = {tool: tool(OLD) for tool in tools.READERS}
            totals = seen[tools.telegraf]
            if (totals['messages'], totals['objects']) != ([waiting, waiting - HELD, HELD], [len(shop.BACKLOG) + 4, 7]):
                raise harness.Failed(totals)
            return seen == {tool: tool(OLD) for tool in tools.READERS} and seen
        return harness.until(settled, "RabbitMQ's statistics")

    def expect_the_same_numbers(self, seen):
        for tool, expected in seen.items():
            with self.subTest(tool.__name__):
                with contextlib.suppress(harness.Failed):
                    harness.until(lambda: tool(NEW) == expected)
                self.assertEqual(tool(NEW), expected)

    def expect_backlog(self, sent):
        """Held and dead messages have changed their places, and have more headers."""
        def kept(messages):
            return sorted((body, sorted({**properties, 'headers': [properties['headers'][key] for key in (
                'number', 'tags')]}.items())) for body, properties in messages)
        for vhost, queue in shop.BACKLOG:
            with self.subTest(f'{queue} in {vhost}'), shop.connect(NEW, vhost=vhost) as connection:
                taken = take_all(connection.channel(), queue)
                self.assertEqual(kept(taken), kept(sent[vhost, queue]))
                if (vhost, queue) != ('shop', 'invoices.open'):
                    self.assertEqual([body for body, _ in taken], [body for body, _ in sent[vhost, queue]])

    def test_a_running_site_moves_without_a_loss(self):
        self.tasks, sent = [], self.fill()
        old_consumers, await_invoices = self.start_consumers(OLD)
        await_invoices()
        with self.publishing(OLD):
            self.expect_tasks(10)
        self.expect_tasks()
        seen = self.look_at_rabbitmq()
        with self.publishing(OLD):
            for name in 'start', 'user', 'definitions', 'limit':
                self.step(name)
            consumers, await_invoices = self.start_consumers(NEW)
            for name in 'shovels', 'definitions', 'shovels':  # as after a queue has been added
                self.step(name)
            await_invoices()
            old_consumers.close()
            self.expect_tasks(10)
        with self.publishing(NEW):
            self.expect_tasks(10)
            harness.until(lambda: set(re.findall(r'^\d+', self.step('waiting'), re.M)) == {'0'}, 'empty queues')
            self.step('finish')
            self.expect_tasks(10)
        self.expect_tasks()
        self.assertCountEqual(self.done(), self.tasks)
        self.expect_the_same_numbers(seen)
        consumers.close()
        self.step('redrive')
        self.expect_backlog(sent)
        print(f'{len(self.tasks)} tasks and {sum(map(len, sent.values()))} waiting messages', end=' ', flush=True)


if __name__ == '__main__':
    harness.main()
