# SPDX-License-Identifier: Apache-2.0
"""A trial lets nothing new through, and refuses nothing that the last release has: each feature, through each way in.

For a new feature, add a row to FEATURES for each way in, with level=LEVEL. Remove that argument in the next release.
"""

import re
import typing

import harness
import earlier
from harness import Failed, bodies, until
from trials import FINISH, amqp091, amqp10, apply, cli, http, named, rabbitmq, run_as, run_with_checkpoint
from upgrading import LAST_LEVEL, LEVEL, level

STREAM = {'x-queue-type': 'stream'}
QUORUM = {'x-queue-type': 'quorum', 'x-dead-letter-exchange': 'dead', 'x-dead-letter-strategy': 'at-least-once',
          'x-overflow': 'reject-publish', 'x-queue-leader-locator': 'client-local'}
TENANTS = 'mail', 'bank', 'shop'
REFUSAL = 'finish-upgrade'  # in the reply; in the log, if the way in goes on without the feature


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
    use: typing.Callable
    shown: tuple  # a command, and an expression that its JSON matches only if the feature has taken effect
    needs: tuple = ()  # commands that run first, on the earlier release
    level: int = LAST_LEVEL


EXISTS = 'mailbox list', '"@"'
HAS_EXCHANGE = 'exchange list', '"@"'
IS_STREAM = 'mailbox show @', '"stream": ?true'
IS_QUORUM = 'vhost show @', '"quorum"'
HOST_LIMIT = 'vhost show @', r'\b4711\b'
USER_LIMIT = 'user show @', r'\b4711\b'
HAS_POLICY = 'policy list', '"@"'
IS_LONGER = 'mailbox show @', r'"retain_bytes": ?4711\b'
IS_ASIDE = 'mailbox peek @.aside', 'first'
HAS_ASIDE_FLAG = 'mailbox show @', '"aside": ?true'
IS_BY_LOAD = 'mailbox show @', '"dispatch": ?"least-loaded"'
MAILBOX = ('mailbox create @',)
HOST = ('vhost create @',)
USER = ('user create @ --observe --credentials @.credentials',)
MESSAGE = 'mailbox create @ --retain 1h', 'publish @ first'
JOBS = 'mailbox create @', 'publish @ job --id 1 --key k --delay 1h', 'publish @ other --delay 1h'
IS_REMOVED = 'mailbox show @', r'"scheduled": ?1\b'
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
IS_LIMITED = 'mailbox show @', r'"key_limit": ?47\b'
LIMITED = {'x-key-limit': 47}
LIMITED_FILE = rabbitmq(queues=[dict(STREAM_ENTRY, arguments=LIMITED)])
DECLARE_STREAM = amqp091('queue_declare', queue='@', durable=True, arguments=STREAM)

FEATURES = {
    'quorum-amqp091': Row(amqp091('queue_declare', queue='@', durable=True, arguments=QUORUM), EXISTS),
    'quorum-amqp10': Row(amqp10('PUT', '/queues/@', arguments=QUORUM), EXISTS),
    'exchange-amqp091': Row(amqp091('exchange_declare', exchange='@', arguments={'note': 1}), HAS_EXCHANGE),
    'policy-http': Row(http('PUT', '/api/policies/%2F/@', pattern='^@$', definition={'max-length': 5}), HAS_POLICY),
    'user-http': Row(http('PUT', '/api/users/@', password='long and secret', tags='own'), ('user list', '"@"')),
    'host-http': Row(http('PUT', '/api/vhosts/@', default_queue_type='classic'), ('vhost list', '"@"')),
    'mailbox-restore': Row(restore(*MESSAGE), ('mailbox peek @', 'first')),
    'stream-cli': Row(cli('mailbox create @ --stream'), IS_STREAM),
    'stream-amqp091': Row(DECLARE_STREAM, IS_STREAM),
    'stream-amqp10': Row(amqp10('PUT', '/queues/@', arguments=STREAM), IS_STREAM),
    'stream-http': Row(http('PUT', '/api/queues/%2F/@', durable=True, arguments=STREAM), IS_STREAM),
    'stream-apply': Row(apply(mailboxes=[{'name': '@', 'stream': True}]), IS_STREAM),
    'stream-import': Row(apply(**rabbitmq(queues=[STREAM_ENTRY])), IS_STREAM),
    'stream-http-import': Row(http('POST', '/api/definitions', **rabbitmq(queues=[STREAM_ENTRY])), IS_STREAM),
    'stream-restore': Row(restore('mailbox create @ --stream', 'publish @ first'), IS_STREAM),
    'reader-cli': Row(cli('consume @ --from first --count 1'), (), MESSAGE),
    'queue-type-cli': Row(cli('vhost create @ --default-queue-type quorum'), IS_QUORUM),
    'queue-type-http': Row(http('PUT', '/api/vhosts/@', default_queue_type='quorum'), IS_QUORUM),
    'queue-type-import': Row(apply(**rabbitmq(vhosts=[{'name': '@', 'default_queue_type': 'quorum'}])), IS_QUORUM),
    'host-notes-http': Row(http('PUT', '/api/vhosts/@', description='noted'), ('vhost show @', 'noted')),
    'host-limit-cli': Row(cli('vhost update @ --max-queues 4711'), HOST_LIMIT, HOST),
    'host-limit-http': Row(http('PUT', '/api/vhost-limits/@/max-queues', value=4711), HOST_LIMIT, HOST),
    'host-limit-apply': Row(apply(vhosts={'@': {'max-queues': 4711}}), HOST_LIMIT),
    'host-limit-restore': Row(restore('vhost create @ --max-queues 4711'), HOST_LIMIT),
    'user-limit-cli': Row(cli('user update @ --max-connections 4711'), USER_LIMIT, USER),
    'user-limit-http': Row(http('PUT', '/api/user-limits/@/max-channels', value=4711), USER_LIMIT, USER),
    'stream-policy-cli': Row(cli('policy set @ ^@$ --apply-to streams --retain 1d'), HAS_POLICY),
    'stream-policy-http': Row(http('PUT', '/api/operator-policies/%2F/@', **SIZE_POLICY), HAS_POLICY),
    'longer-http': Row(on_short_stream(http('PUT', '/api/policies/%2F/@', **SIZE_POLICY)), IS_LONGER),
    'longer-apply': Row(on_short_stream(apply(policies=SIZE_POLICIES)), IS_LONGER),
    'longer-import': Row(on_short_stream(apply(**rabbitmq(policies=SIZE_POLICIES))), IS_LONGER),
    'longer-http-import': Row(on_short_stream(http('POST', '/api/definitions', policies=SIZE_POLICIES)), IS_LONGER),
    'dispatch-cli': Row(cli('mailbox update @ --dispatch least-loaded'), IS_BY_LOAD, MAILBOX),
    'dispatch-http': Row(http('POST', '/api/v1/mailboxes/@/dispatch', dispatch='least-loaded'), IS_BY_LOAD, MAILBOX),
    'dispatch-form': Row(http('PUT', '/api/queues/%2F/@/settings', settings={'dispatch': 'least-loaded'}),
                         IS_BY_LOAD, MAILBOX),
    'dispatch-policy-form': Row(http('PUT', '/api/policies/%2F/@/settings', pattern='^@$', definition={},
                                     settings={'dispatch': 'least-loaded'}), IS_BY_LOAD, MAILBOX),
    'dispatch-apply': Row(apply(mailboxes={'@': {'dispatch': 'least-loaded'}}), IS_BY_LOAD, MAILBOX),
    'x-dispatch-amqp091': Row(amqp091('queue_declare', queue='@', durable=True, arguments=BY_LOAD), IS_BY_LOAD),
    'x-dispatch-amqp10': Row(amqp10('PUT', '/queues/@', arguments=BY_LOAD), IS_BY_LOAD),
    'x-dispatch-http': Row(http('PUT', '/api/queues/%2F/@', durable=True, arguments=BY_LOAD), IS_BY_LOAD),
    'x-dispatch-import': Row(apply(**rabbitmq(queues=[dict(STREAM_ENTRY, arguments=BY_LOAD)])), IS_BY_LOAD),
    'x-dispatch-form': Row(new_by_form(arguments=BY_LOAD, settings={}), IS_BY_LOAD),
    'round-robin-form': Row(new_by_form(settings={'dispatch': 'round-robin'}), EXISTS),
    'round-robin-dry-run': Row(http('POST', '/api/queues/%2F/@/settings?dry-run=true',
                                    settings={'dispatch': 'round-robin'}), ()),
    'round-robin-apply': Row(apply(mailboxes={'@': {'dispatch': ['round-robin']}}), EXISTS),
    'dispatch-policy-cli': Row(cli('policy set @ ^@$ --dispatch least-loaded'), IS_BY_LOAD, MAILBOX),
    'dispatch-policy-http': Row(http('PUT', '/api/policies/%2F/@', **LOAD_POLICY), IS_BY_LOAD, MAILBOX),
    'dispatch-policy-apply': Row(apply(policies={'@': LOAD_POLICY}), IS_BY_LOAD, MAILBOX),
    'dispatch-policy-import': Row(apply(**rabbitmq(policies=[dict(LOAD_POLICY, name='@', vhost='/')])), IS_BY_LOAD,
                                  MAILBOX),
    'isolate-cli': Row(cli('mailbox create @ --isolate-retries 7s'), IS_ISOLATING),
    'isolate-update': Row(cli('mailbox update @ --isolate-retries 7s'), IS_ISOLATING, MAILBOX),
    'isolate-form': Row(http('PUT', '/api/queues/%2F/@/settings', settings=WINDOW), IS_ISOLATING, MAILBOX),
    'isolate-new-form': Row(new_by_form(settings=WINDOW), IS_ISOLATING),
    'isolate-off-form': Row(new_by_form(settings={'isolate-retries': '0s'}), EXISTS),
    'isolate-apply': Row(apply(mailboxes={'@': WINDOW}), IS_ISOLATING),
    'isolate-apply-update': Row(apply(mailboxes={'@': WINDOW}), IS_ISOLATING, MAILBOX),
    'isolate-restore': Row(restore('mailbox create @ --isolate-retries 7s'), IS_ISOLATING),
    'x-isolate-amqp091': Row(amqp091('queue_declare', queue='@', durable=True, arguments=ISOLATING), IS_ISOLATING),
    'x-isolate-amqp10': Row(amqp10('PUT', '/queues/@', arguments=ISOLATING), IS_ISOLATING),
    'x-isolate-http': Row(http('PUT', '/api/queues/%2F/@', durable=True, arguments=ISOLATING), IS_ISOLATING),
    'x-isolate-import': Row(apply(**rabbitmq(queues=[ISOLATING_ENTRY])), IS_ISOLATING),
    'x-isolate-form': Row(new_by_form(arguments=ISOLATING, settings={}), IS_ISOLATING),
    'isolate-policy-cli': Row(cli('policy set @ ^@$ --isolate-retries 7s'), IS_ISOLATING, MAILBOX),
    'isolate-policy-http': Row(http('PUT', '/api/policies/%2F/@', **ISOLATING_POLICY), IS_ISOLATING, MAILBOX),
    'isolate-policy-apply': Row(apply(policies={'@': ISOLATING_POLICY}), IS_ISOLATING, MAILBOX),
    'isolate-policy-import': Row(apply(**rabbitmq(policies=[dict(ISOLATING_POLICY, name='@', vhost='/')])),
                                 IS_ISOLATING, MAILBOX),
    'dlx-amqp091': Row(amqp091('queue_declare', queue='@', durable=True, arguments=FORWARDING_QUEUE), IS_FORWARDING),
    'dlx-amqp10': Row(amqp10('PUT', '/queues/@', arguments=FORWARDING_QUEUE), IS_FORWARDING),
    'dlx-http': Row(http('PUT', '/api/queues/%2F/@', durable=True, arguments=FORWARDING_QUEUE), IS_FORWARDING),
    'dlx-import': Row(on_new_queue(apply(**rabbitmq(queues=[dict(STREAM_ENTRY, arguments=FORWARDING_QUEUE)]))),
                      IS_FORWARDING),
    'ordered-cli': Row(cli('mailbox create @ --ordered-keys'), IS_ORDERED),
    'ordered-form': Row(new_by_form(settings={'ordered-keys': 'true'}), IS_ORDERED),
    'ordered-apply': Row(apply(mailboxes={'@': {'ordered-keys': True}}), IS_ORDERED),
    'ordered-restore': Row(restore('mailbox create @ --ordered-keys'), IS_ORDERED),
    'x-ordered-amqp091': Row(amqp091('queue_declare', queue='@', durable=True, arguments=ORDERED), IS_ORDERED),
    'x-ordered-exclusive': Row(amqp091('queue_declare', queue='@', exclusive=True, arguments=ORDERED), ()),
    'x-ordered-amqp10': Row(amqp10('PUT', '/queues/@', arguments=ORDERED), IS_ORDERED),
    'x-ordered-http': Row(http('PUT', '/api/queues/%2F/@', durable=True, arguments=ORDERED), IS_ORDERED),
    'x-ordered-import': Row(apply(**ORDERED_FILE), IS_ORDERED),
    'x-ordered-http-import': Row(http('POST', '/api/definitions', **ORDERED_FILE), IS_ORDERED),
    'x-ordered-form': Row(new_by_form(arguments=ORDERED, settings={}), IS_ORDERED),
    'alternate-cli': Row(cli('policy set @ ^@$ --alternate rest'), HAS_POLICY),
    'alternate-http': Row(http('PUT', '/api/policies/%2F/@', **ALTERNATE_POLICY), HAS_POLICY),
    'alternate-import': Row(apply(**rabbitmq(policies=[dict(ALTERNATE_POLICY, name='@', vhost='/')])), HAS_POLICY),
    'strategy-cli': Row(cli('policy set @ ^@$ --dead-letter-strategy at-least-once'), HAS_POLICY),
    'transient-cli': Row(cli('exchange create @ --type direct --transient'), HAS_EXCHANGE),
    'aside-cli': Row(cli('mailbox set-aside @ --offset 0'), IS_ASIDE, MESSAGE),
    'aside-http': Row(http('POST', '/api/v1/mailboxes/@/set-aside', place='0-0-0'), IS_ASIDE, MESSAGE),
    'limit-cli': Row(cli('mailbox create @ --key-limit 47'), IS_LIMITED),
    'limit-form': Row(new_by_form(settings={'key-limit': '47'}), IS_LIMITED),
    'limit-apply': Row(apply(mailboxes={'@': {'key-limit': 47}}), IS_LIMITED),
    'limit-restore': Row(restore('mailbox create @ --key-limit 47'), IS_LIMITED),
    'limit-policy-cli': Row(cli('policy set @ ^@$ --key-limit 47'), HAS_POLICY),
    'limit-policy-http': Row(http('PUT', '/api/policies/%2F/@', pattern='^@$', definition={'key-limit': 47}),
                             HAS_POLICY),
    'x-limit-amqp091': Row(amqp091('queue_declare', queue='@', durable=True, arguments=LIMITED), IS_LIMITED),
    'x-limit-amqp10': Row(amqp10('PUT', '/queues/@', arguments=LIMITED), IS_LIMITED),
    'x-limit-http': Row(http('PUT', '/api/queues/%2F/@', durable=True, arguments=LIMITED), IS_LIMITED),
    'x-limit-import': Row(apply(**LIMITED_FILE), IS_LIMITED),
    'x-limit-http-import': Row(http('POST', '/api/definitions', **LIMITED_FILE), IS_LIMITED),
    'search-cli': Row(cli('mailbox peek @ --id 1'), (), MESSAGE),
    'remove-cli': Row(cli('mailbox purge @ --id 1'), IS_REMOVED, JOBS),
    'remove-key-cli': Row(cli('mailbox purge @ --key k'), IS_REMOVED, JOBS),
    'remove-dry-run': Row(cli('mailbox purge @ --id 1 --dry-run'), (), JOBS),
    'cancel-cli': Row(cli('mailbox purge @ --id 1 --scheduled'), IS_REMOVED, JOBS),
    'rewind-cli': Row(cli('subscription rewind @ default --from first'), ('mailbox peek @', 'first'),
                      (*MESSAGE, 'consume @ --count 1')),
    'rewind-restore': Row(restore(*MESSAGE, 'consume @ --count 1', 'subscription rewind @ default --from first'),
                          ('mailbox show @', '"replaying": ?1')),
    'kept.aside': Row(apply(mailboxes=[{'name': '@', 'aside': True}]), HAS_ASIDE_FLAG),
    'restored.aside': Row(restore('mailbox create restored', 'mailbox create @'), HAS_ASIDE_FLAG),
}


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
                    self.assertIn(REFUSAL, str(error))
                    self.assertFalse(row.shown and is_shown(node, name, row.shown), 'refused, but in effect')
                else:
                    self.assertFalse(row.shown and is_shown(node, name, row.shown), 'accepted')
                    about_it = f"'{name}'.*{REFUSAL}"  # a node does not log the same event again at once
                    until(lambda: REFUSAL in reply + node.log()[logged:] or re.search(about_it, node.log()),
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

    def test_round_trip(self):
        release = earlier.LAST
        release.build()
        node = self.start(tls=True, program=release.mailroomd, config={'processes': {'gateway': 1, 'amqp': 1}})['n1']
        run_as(node, harness.MAILROOMD)
        known, new = self.prepare(node)
        self.check_refused(node, new)
        self.check_working(node, known)
        fill_tenants(node)
        self.assertEqual(level(node), LAST_LEVEL)
        defined = node.json('definitions export', program=release.mailroom)
        run_as(node, release.mailroomd)
        self.assertEqual(node.json('definitions export', program=release.mailroom), defined)
        run_with_checkpoint(node, harness.MAILROOMD)
        run_as(node, release.mailroomd)
        self.assertEqual(node.json('definitions export', program=release.mailroom), defined)
        self.check_tenants(node)
        run_as(node, harness.MAILROOMD)
        node.cli(FINISH)
        until(lambda: level(node) == LEVEL, 'the new level')
        self.check_working(node, new)


if __name__ == '__main__':
    harness.main()
