# SPDX-License-Identifier: Apache-2.0
"""A trial lets nothing new through: each feature, through each way in, during a trial from each earlier release.

For a new feature, add a row to FEATURES for each way in.
"""

import contextlib
import re
import typing

from proton import symbol

import harness
import earlier
from harness import Failed, bodies, until
from proton_client import Client
from trials import FINISH, amqp091, amqp10, apply, cli, http, named, rabbitmq, run_as, run_with_checkpoint

STREAM = {'x-queue-type': 'stream'}
QUORUM = {'x-queue-type': 'quorum', 'x-dead-letter-exchange': 'dead', 'x-dead-letter-strategy': 'at-least-once',
          'x-overflow': 'reject-publish', 'x-queue-leader-locator': 'client-local'}
TENANTS = 'mail', 'bank', 'shop'


# ---- The ways in. Each returns a function of a node and a name, which replaces every @.
# That function returns the reply as text, or raises Failed.


def restore(*lines):
    """Restores the backup of another cluster, on which these commands have run."""
    def use(node, name):
        if not (node.cluster.folder / name).exists():
            with harness.Cluster() as other:
                for line in lines:
                    other.cli(named(line, name))
                other.cli('backup', node.cluster.folder / name)
        return cli('restore @')(node, name)
    return use


def on_short_stream(way):
    """Creates a stream first. At level 5, that step is the one to be refused."""
    def use(node, name):
        node.cli(f'mailbox create {name} --stream --retain 1KiB')
        return way(node, name)
    return use


def on_new_queue(way):
    """For a way that works only at creation: deletes the queue of an earlier try first."""
    def use(node, name):
        node.cli('mailbox delete', name, check=False)
        return way(node, name)
    return use


def new_by_form(**body):
    return on_new_queue(http('POST', '/api/queues/%2F/@/settings', **body))


class Row(typing.NamedTuple):
    level: int
    use: typing.Callable
    shown: tuple  # a command, and an expression that its JSON matches only if the feature has taken effect
    needs: tuple = ()  # commands that run first, on the earlier release
    refusal: str = 'finish-upgrade'  # in the reply; in the log, if the way in goes on without the feature


EXISTS = 'mailbox list', '"@"'
HAS_EXCHANGE = 'exchange list', '"@"'
IS_STREAM = 'mailbox show @', '"stream": ?true'
IS_QUORUM = 'vhost show @', '"quorum"'
HOST_LIMIT = 'vhost show @', r'\b4711\b'
USER_LIMIT = 'user show @', r'\b4711\b'
HAS_POLICY = 'policy list', '"@"'
IS_LONGER = 'mailbox show @', r'"retain_bytes": ?4711\b'
IS_ASIDE = 'mailbox peek @.aside', 'first'
IS_BY_LOAD = 'mailbox show @', '"dispatch": ?"least-loaded"'
MAILBOX = ('mailbox create @',)
HOST = ('vhost create @',)
USER = ('user create @ --observe --credentials @.credentials',)
MESSAGE = 'mailbox create @ --retain 1h', 'publish @ first'
STREAM_ENTRY = dict(name='@', vhost='/', durable=True, auto_delete=False, arguments=STREAM)
SIZE_POLICY = {'pattern': '^@$', 'apply-to': 'streams', 'definition': {'max-length-bytes': 4711}}
SIZE_POLICIES = [dict(SIZE_POLICY, name='@', vhost='/')]
ALTERNATE_POLICY = {'pattern': '^@$', 'apply-to': 'exchanges', 'definition': {'alternate-exchange': 'rest'}}
BY_LOAD = {'x-dispatch': 'least-loaded'}
LOAD_POLICY = {'pattern': '^@$', 'definition': {'dispatch': 'least-loaded'}}
IS_ISOLATING = 'mailbox show @', r'"isolate_retries_ms": ?7000\b'
ISOLATING = {'x-isolate-retries': 7000}
ISOLATING_ENTRY = dict(STREAM_ENTRY, arguments=ISOLATING)
ISOLATING_POLICY = {'pattern': '^@$', 'definition': {'isolate-retries': 7000}}
WINDOW = {'isolate-retries': '7s'}
IS_FORWARDING = 'mailbox show @', 'refused messages become dead letters'
FORWARDING = {'max-length': 5, 'overflow': 'reject-publish-dlx', 'dead-letter-exchange': 'amq.fanout'}
FORWARDING_QUEUE = {f'x-{key}': value for key, value in FORWARDING.items()}
IS_ORDERED = 'mailbox show @', '"ordered_keys": ?true'
ORDERED = {'x-ordered-keys': True}
ORDERED_FILE = rabbitmq(queues=[dict(STREAM_ENTRY, arguments=ORDERED)])
DECLARE_STREAM = amqp091('queue_declare', queue='@', durable=True, arguments=STREAM)

FEATURES = {
    # Later levels record more about these, which is no reason to refuse them.
    'quorum-amqp091': Row(5, amqp091('queue_declare', queue='@', durable=True, arguments=QUORUM), EXISTS),
    'quorum-amqp10': Row(5, amqp10('PUT', '/queues/@', arguments=QUORUM), EXISTS),
    'exchange-amqp091': Row(5, amqp091('exchange_declare', exchange='@', arguments={'note': 1}), HAS_EXCHANGE),
    'policy-http': Row(5, http('PUT', '/api/policies/%2F/@', pattern='^@$', definition={'max-length': 5}), HAS_POLICY),
    'user-http': Row(5, http('PUT', '/api/users/@', password='long and secret', tags='own'), ('user list', '"@"')),
    'host-http': Row(5, http('PUT', '/api/vhosts/@', default_queue_type='classic'), ('vhost list', '"@"')),
    'mailbox-restore': Row(5, restore(*MESSAGE), ('mailbox peek @', 'first')),

    'stream-cli': Row(6, cli('mailbox create @ --stream'), IS_STREAM),
    'stream-amqp091': Row(6, DECLARE_STREAM, IS_STREAM),
    'stream-amqp10': Row(6, amqp10('PUT', '/queues/@', arguments=STREAM), IS_STREAM),
    'stream-http': Row(6, http('PUT', '/api/queues/%2F/@', durable=True, arguments=STREAM), IS_STREAM),
    'stream-apply': Row(6, apply(mailboxes=[{'name': '@', 'stream': True}]), IS_STREAM),
    'stream-import': Row(6, apply(**rabbitmq(queues=[STREAM_ENTRY])), IS_STREAM),
    'stream-http-import': Row(6, http('POST', '/api/definitions', **rabbitmq(queues=[STREAM_ENTRY])), IS_STREAM),
    'stream-restore': Row(6, restore('mailbox create @ --stream', 'publish @ first'), IS_STREAM),
    'reader-cli': Row(6, cli('consume @ --from first --count 1'), (), MESSAGE, 'all nodes to be upgraded'),
    'queue-type-cli': Row(6, cli('vhost create @ --default-queue-type quorum'), IS_QUORUM),
    'queue-type-http': Row(6, http('PUT', '/api/vhosts/@', default_queue_type='quorum'), IS_QUORUM),
    'queue-type-import': Row(6, apply(**rabbitmq(vhosts=[{'name': '@', 'default_queue_type': 'quorum'}])), IS_QUORUM),
    'host-notes-http': Row(6, http('PUT', '/api/vhosts/@', description='noted'), ('vhost show @', 'noted')),
    'host-limit-cli': Row(6, cli('vhost update @ --max-queues 4711'), HOST_LIMIT, HOST),
    'host-limit-http': Row(6, http('PUT', '/api/vhost-limits/@/max-queues', value=4711), HOST_LIMIT, HOST),
    'host-limit-apply': Row(6, apply(vhosts={'@': {'max-queues': 4711}}), HOST_LIMIT),
    'host-limit-restore': Row(6, restore('vhost create @ --max-queues 4711'), HOST_LIMIT),
    'user-limit-cli': Row(6, cli('user update @ --max-connections 4711'), USER_LIMIT, USER),
    'user-limit-http': Row(6, http('PUT', '/api/user-limits/@/max-channels', value=4711), USER_LIMIT, USER),
    'stream-policy-cli': Row(6, cli('policy set @ ^@$ --apply-to streams --retain 1d'), HAS_POLICY),
    'stream-policy-http': Row(6, http('PUT', '/api/operator-policies/%2F/@', **SIZE_POLICY), HAS_POLICY),
    'longer-http': Row(7, on_short_stream(http('PUT', '/api/policies/%2F/@', **SIZE_POLICY)), IS_LONGER),
    'longer-apply': Row(7, on_short_stream(apply(policies=SIZE_POLICIES)), IS_LONGER),
    'longer-import': Row(7, on_short_stream(apply(**rabbitmq(policies=SIZE_POLICIES))), IS_LONGER),
    'longer-http-import': Row(7, on_short_stream(http('POST', '/api/definitions', policies=SIZE_POLICIES)), IS_LONGER),
    'dispatch-cli': Row(7, cli('mailbox update @ --dispatch least-loaded'), IS_BY_LOAD, MAILBOX),
    'dispatch-http': Row(7, http('POST', '/api/v1/mailboxes/@/dispatch', dispatch='least-loaded'), IS_BY_LOAD, MAILBOX),
    'dispatch-form': Row(7, http('PUT', '/api/queues/%2F/@/settings', settings={'dispatch': 'least-loaded'}),
                         IS_BY_LOAD, MAILBOX),
    'dispatch-policy-form': Row(7, http('PUT', '/api/policies/%2F/@/settings', pattern='^@$', definition={},
                                        settings={'dispatch': 'least-loaded'}), IS_BY_LOAD, MAILBOX),
    'dispatch-apply': Row(7, apply(mailboxes={'@': {'dispatch': 'least-loaded'}}), IS_BY_LOAD, MAILBOX),
    'x-dispatch-amqp091': Row(7, amqp091('queue_declare', queue='@', durable=True, arguments=BY_LOAD), IS_BY_LOAD),
    'x-dispatch-amqp10': Row(7, amqp10('PUT', '/queues/@', arguments=BY_LOAD), IS_BY_LOAD),
    'x-dispatch-http': Row(7, http('PUT', '/api/queues/%2F/@', durable=True, arguments=BY_LOAD), IS_BY_LOAD),
    'x-dispatch-import': Row(7, apply(**rabbitmq(queues=[dict(STREAM_ENTRY, arguments=BY_LOAD)])), IS_BY_LOAD),
    'x-dispatch-form': Row(7, new_by_form(arguments=BY_LOAD, settings={}), IS_BY_LOAD),
    'round-robin-form': Row(7, new_by_form(settings={'dispatch': 'round-robin'}), EXISTS),
    'round-robin-dry-run': Row(7, http('POST', '/api/queues/%2F/@/settings?dry-run=true',
                                       settings={'dispatch': 'round-robin'}), ()),
    'round-robin-apply': Row(7, apply(mailboxes={'@': {'dispatch': ['round-robin']}}), EXISTS),
    'dispatch-policy-cli': Row(7, cli('policy set @ ^@$ --dispatch least-loaded'), IS_BY_LOAD, MAILBOX),
    'dispatch-policy-http': Row(7, http('PUT', '/api/policies/%2F/@', **LOAD_POLICY), IS_BY_LOAD, MAILBOX),
    'dispatch-policy-apply': Row(7, apply(policies={'@': LOAD_POLICY}), IS_BY_LOAD, MAILBOX),
    'dispatch-policy-import': Row(7, apply(**rabbitmq(policies=[dict(LOAD_POLICY, name='@', vhost='/')])), IS_BY_LOAD,
                                  MAILBOX),
    'isolate-cli': Row(8, cli('mailbox create @ --isolate-retries 7s'), IS_ISOLATING),
    'isolate-update': Row(8, cli('mailbox update @ --isolate-retries 7s'), IS_ISOLATING, MAILBOX),
    'isolate-form': Row(8, http('PUT', '/api/queues/%2F/@/settings', settings=WINDOW), IS_ISOLATING, MAILBOX),
    'isolate-new-form': Row(8, new_by_form(settings=WINDOW), IS_ISOLATING),
    'isolate-off-form': Row(8, new_by_form(settings={'isolate-retries': '0s'}), EXISTS),
    'isolate-apply': Row(8, apply(mailboxes={'@': WINDOW}), IS_ISOLATING),
    'isolate-apply-update': Row(8, apply(mailboxes={'@': WINDOW}), IS_ISOLATING, MAILBOX),
    'isolate-restore': Row(8, restore('mailbox create @ --isolate-retries 7s'), IS_ISOLATING),
    'x-isolate-amqp091': Row(8, amqp091('queue_declare', queue='@', durable=True, arguments=ISOLATING), IS_ISOLATING),
    'x-isolate-amqp10': Row(8, amqp10('PUT', '/queues/@', arguments=ISOLATING), IS_ISOLATING),
    'x-isolate-http': Row(8, http('PUT', '/api/queues/%2F/@', durable=True, arguments=ISOLATING), IS_ISOLATING),
    'x-isolate-import': Row(8, apply(**rabbitmq(queues=[ISOLATING_ENTRY])), IS_ISOLATING),
    'x-isolate-form': Row(8, new_by_form(arguments=ISOLATING, settings={}), IS_ISOLATING),
    'isolate-policy-cli': Row(8, cli('policy set @ ^@$ --isolate-retries 7s'), IS_ISOLATING, MAILBOX),
    'isolate-policy-http': Row(8, http('PUT', '/api/policies/%2F/@', **ISOLATING_POLICY), IS_ISOLATING, MAILBOX),
    'isolate-policy-apply': Row(8, apply(policies={'@': ISOLATING_POLICY}), IS_ISOLATING, MAILBOX),
    'isolate-policy-import': Row(8, apply(**rabbitmq(policies=[dict(ISOLATING_POLICY, name='@', vhost='/')])),
                                 IS_ISOLATING, MAILBOX),
    'dlx-amqp091': Row(8, amqp091('queue_declare', queue='@', durable=True, arguments=FORWARDING_QUEUE), IS_FORWARDING),
    'dlx-amqp10': Row(8, amqp10('PUT', '/queues/@', arguments=FORWARDING_QUEUE), IS_FORWARDING),
    'dlx-http': Row(8, http('PUT', '/api/queues/%2F/@', durable=True, arguments=FORWARDING_QUEUE), IS_FORWARDING),
    'dlx-import': Row(8, on_new_queue(apply(**rabbitmq(queues=[dict(STREAM_ENTRY, arguments=FORWARDING_QUEUE)]))),
                      IS_FORWARDING),
    'ordered-cli': Row(9, cli('mailbox create @ --ordered-keys'), IS_ORDERED),
    'ordered-form': Row(9, new_by_form(settings={'ordered-keys': 'true'}), IS_ORDERED),
    'ordered-apply': Row(9, apply(mailboxes={'@': {'ordered-keys': True}}), IS_ORDERED),
    'ordered-restore': Row(9, restore('mailbox create @ --ordered-keys'), IS_ORDERED),
    'x-ordered-amqp091': Row(9, amqp091('queue_declare', queue='@', durable=True, arguments=ORDERED), IS_ORDERED),
    'x-ordered-exclusive': Row(9, amqp091('queue_declare', queue='@', exclusive=True, arguments=ORDERED), ()),
    'x-ordered-amqp10': Row(9, amqp10('PUT', '/queues/@', arguments=ORDERED), IS_ORDERED),
    'x-ordered-http': Row(9, http('PUT', '/api/queues/%2F/@', durable=True, arguments=ORDERED), IS_ORDERED),
    'x-ordered-import': Row(9, apply(**ORDERED_FILE), IS_ORDERED),
    'x-ordered-http-import': Row(9, http('POST', '/api/definitions', **ORDERED_FILE), IS_ORDERED),
    'x-ordered-form': Row(9, new_by_form(arguments=ORDERED, settings={}), IS_ORDERED),
    'alternate-cli': Row(6, cli('policy set @ ^@$ --alternate rest'), HAS_POLICY),
    'alternate-http': Row(6, http('PUT', '/api/policies/%2F/@', **ALTERNATE_POLICY), HAS_POLICY),
    'alternate-import': Row(6, apply(**rabbitmq(policies=[dict(ALTERNATE_POLICY, name='@', vhost='/')])), HAS_POLICY,
                            refusal='not to later ones'),
    'strategy-cli': Row(6, cli('policy set @ ^@$ --dead-letter-strategy at-least-once'), HAS_POLICY),
    'transient-cli': Row(6, cli('exchange create @ --type direct --transient'), HAS_EXCHANGE),
    'aside-cli': Row(6, cli('mailbox set-aside @ --offset 0'), IS_ASIDE, MESSAGE),
    'aside-http': Row(6, http('POST', '/api/v1/mailboxes/@/set-aside', place='0-0-0'), IS_ASIDE, MESSAGE),
}


def level(node):
    return int((node.data / 'level').read_text().split()[0])


def is_shown(node, name, shown):
    line, expression = named(shown, name)
    as_text = shown is IS_FORWARDING  # JSON has no derived settings
    return re.search(expression, node.cli(line if as_text else '--json ' + line, check=False).stdout)


def fill_tenants(node):
    """A node that has skipped the creation of a mailbox mixes up the later ones."""
    for tenant in TENANTS:
        node.cli(f'mailbox create vh.{tenant}.jobs')
        node.cli(f'publish vh.{tenant}.jobs {tenant}')


class Features(harness.Case):
    def old_cluster(self, release, count=1):
        release.build()
        return self.start(count, tls=True, program=release.mailroomd,
                          config={'processes': {'gateway': 1, 'amqp': 1}})

    def check_tenants(self, node):
        for tenant in TENANTS:
            self.assertEqual(bodies(node.consume(f'vh.{tenant}.jobs', 1)), [tenant])

    def check_refused(self, node, rows):
        for name, row in rows.items():
            with self.subTest(refused=name):
                logged = len(node.log())
                try:
                    reply = row.use(node, name)
                except Failed as error:
                    self.assertIn(row.refusal, str(error))
                    self.assertFalse(row.shown and is_shown(node, name, row.shown), 'refused, but in effect')
                else:
                    self.assertFalse(row.shown and is_shown(node, name, row.shown), 'accepted')
                    about_it = f"'{name}'.*{row.refusal}"  # a node does not log the same event again at once
                    until(lambda: row.refusal in reply + node.log()[logged:] or re.search(about_it, node.log()),
                          f'a reason besides {reply!r}')

    def check_working(self, node, rows):
        for name, row in rows.items():
            with self.subTest(works=name):
                row.use(node, name)
                until(lambda: not row.shown or is_shown(node, name, row.shown), 'the effect')

    def prepare(self, node):
        """Returns the rows that the cluster's level allows, and the others."""
        node.cli('policy set some ^some --ttl 1h')  # the leader now adds its choice of policies to commands
        for name, row in FEATURES.items():
            for line in row.needs:
                node.cli(named(line, name))
        known = {name: row for name, row in FEATURES.items() if row.level <= level(node)}
        return known, {name: row for name, row in FEATURES.items() if name not in known}

    def round_trip(self, release, kept_level):
        node = self.old_cluster(release)['n1']
        run_as(node, harness.MAILROOMD)
        known, new = self.prepare(node)
        self.check_refused(node, new)
        self.check_working(node, known)
        fill_tenants(node)
        self.assertEqual(level(node), kept_level)
        defined = node.json('definitions export', program=release.mailroom)
        run_as(node, release.mailroomd)
        self.assertEqual(node.json('definitions export', program=release.mailroom), defined)
        run_with_checkpoint(node, harness.MAILROOMD)
        run_as(node, release.mailroomd)
        self.assertEqual(node.json('definitions export', program=release.mailroom), defined)
        self.check_tenants(node)
        run_as(node, harness.MAILROOMD)
        node.cli(FINISH)
        self.check_working(node, new)

    def test_from_0_3(self):
        self.round_trip(earlier.V0_3, 5)

    def test_from_0_4(self):
        self.round_trip(earlier.V0_4, 6)

    def test_from_0_5(self):
        self.round_trip(earlier.V0_5, 7)

    def test_from_0_6(self):
        self.round_trip(earlier.V0_6, 8)

    def test_annotations_route_from_the_end_of_the_trial_also_on_an_open_connection(self):
        earlier.V0_5.build()
        node = self.start(1, program=earlier.V0_5.mailroomd)['n1']
        node.configure({'amqp': {'convert_messages': True}})
        run_as(node, harness.MAILROOMD)
        channel = self.enterContext(node.pika()).channel()
        client = self.enterContext(contextlib.closing(Client(node)))
        channel.queue_declare('found', durable=True)
        channel.queue_bind('found', 'amq.headers', '', {'x-match': 'all-with-x', 'x-team': 'billing'})
        channel.queue_declare('expiring', durable=True,
                              arguments={'x-message-ttl': 0, 'x-dead-letter-exchange': 'amq.headers'})
        channel.queue_declare('all', durable=True)
        channel.queue_bind('all', 'amq.headers', '', {'letter': 'yes'})
        team, copy = {symbol('x-team'): 'billing'}, {symbol('x-cc'): ['found']}

        def count(queue):
            return channel.queue_declare(queue, passive=True).method.message_count

        def send_letter():
            before = count('all')
            client.send('/queues/expiring', 'job', annotations=team, properties={'letter': 'yes'})
            until(lambda: count('all') > before, 'the dead letter')

        for annotations in copy, {symbol('x-delay'): 1000}:
            self.assertRegex(client.send('/exchanges/amq.fanout', 'job', annotations=annotations),
                             'REJECTED.*finish-upgrade')
        self.assertEqual(client.send('/exchanges/amq.headers', 'job', annotations=team), 'RELEASED')
        send_letter()
        self.assertEqual(count('found'), 0)

        node.cli(FINISH)
        until(lambda: client.send('/exchanges/amq.headers', 'job', annotations=team) == 'ACCEPTED', 'the routing')
        self.assertEqual(client.send('/queues/all', 'job', annotations=copy), 'ACCEPTED')
        until(lambda: send_letter() or count('found') > 2, 'a dead letter that is routed by its annotation')

    def lead(self, node):
        def leads():
            leader = node.cluster.controller()
            if leader is not node:
                leader.kill()
                node.cluster.controller()
                node.cluster.start()
            return leader is node
        until(leads, f'the election of {node}', 3 * harness.PATIENCE)

    def test_three_releases_with_an_earlier_leader(self):
        earlier.V0_4.build()
        cluster = self.old_cluster(earlier.V0_3, 3)
        oldest = cluster.controller()
        previous, newest = (node for node in cluster.nodes if node is not oldest)
        run_as(previous, earlier.V0_4.mailroomd)
        run_as(newest, harness.MAILROOMD)
        _, new = self.prepare(newest)
        for leader in oldest, previous:
            self.lead(leader)
            self.check_refused(newest, new)
        fill_tenants(newest)
        self.check_tenants(oldest)

        run_as(oldest, harness.MAILROOMD)
        until(lambda: previous.cli(FINISH), 'the end of the trial of 0.4.0')
        until(lambda: level(newest) == 6, 'the level of 0.4.0')
        self.check_working(newest, {'stream': FEATURES['stream-amqp091']})
        if cluster.controller() is previous:
            previous.kill()
            cluster.controller()
            cluster.start()
        for node in previous, newest:
            until(lambda: 'runs an earlier release' in node.cli(FINISH, check=False).stderr, 'the refusal')
        run_as(previous, harness.MAILROOMD)
        until(lambda: previous.cli(FINISH), 'the end of the trial')
        until(lambda: level(newest) > 6, 'the level of this release')

    def test_streams_that_0_4_has_stored_during_its_trial_are_whole(self):
        earlier.V0_4.build()
        node = self.old_cluster(earlier.V0_3)['n1']
        streams = 'in-checkpoint', 'in-log'
        for name in streams:
            run_with_checkpoint(node, earlier.V0_4.mailroomd)
            DECLARE_STREAM(node, name)
            node.cli('publish', name, 'before')
        fill_tenants(node)
        node.kill()
        node.program = harness.MAILROOMD
        node.cluster.start()
        self.assertEqual(level(node), 5)
        self.check_tenants(node)
        for name in streams:
            for way in 'amqp091', 'amqp10', 'http':
                FEATURES[f'stream-{way}'].use(node, name)  # as programs do at each start
            node.cli('publish', name, 'during')
        run_as(node, harness.MAILROOMD)
        node.cli(FINISH)
        for name in streams:
            self.assertEqual(bodies(node.consume(name, 2, '--from', 'first')), ['before', 'during'])


if __name__ == '__main__':
    harness.main()
