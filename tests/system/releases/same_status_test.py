# SPDX-License-Identifier: Apache-2.0
"""After the same work, JSON and the metrics of mailboxes equal those of the last release, apart from additions."""

import json
import re

import harness
import earlier

# One message in each command, because timing decides how several would be packed into batches.
WORK = """
mailbox create dead --route key --ack-timeout 30s
mailbox create jobs --partitions 3 --route key --dead-letter dead --ack-timeout 30s
mailbox create held --route key --dead-letter dead --ack-timeout 30s
mailbox create paused --route key --max-messages 2 --ack-timeout 30s
mailbox create log --route key --stream --retain 1d --ack-timeout 30s
subscription create jobs audit
subscription pause paused default
publish jobs a --key one
publish jobs b --key one
publish jobs c --key one
publish jobs d --key two
publish jobs e --key two
publish jobs f --key three
publish jobs later --key one --delay 1h
consume jobs --count 6
publish held a
publish held b
publish held c
publish paused a
publish paused b
publish log a
publish log b
publish log c
consume log --from first --count 3
"""
NAMES = 'dead', 'jobs', 'held', 'paused', 'log'
# Only the types of these fields are compared: times, addresses, and the sizes of structs.
VARYING = {'oldest', 'next_due', 'holds_since', 'idle_since', 'head_message_timestamp', 'id', 'host', 'memory'}
CHANGED = {'/api/queues.2.messages = 1'}  # 0.8.0 counts the scheduled message of `jobs` there


def leaves(value, path):
    if isinstance(value, (dict, list)) and value:
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from leaves(type(item) if key in VARYING else item, f'{path}.{key}')
    else:
        yield re.sub(r'for \d[\w.]*', 'for a while', f'{path} = {value!r}')


def status(node, cli):
    found = {line for line in node.http('/metrics')[1].splitlines() if 'mailroom_mailbox' in line}
    found = {re.sub(r'(age_seconds{.*) \d+', r'\1', line) for line in found}
    for route in '/api/v1/mailboxes?sort=name', '/api/queues', '/api/queues/%2F/log', '/api/queues/%2F/held':
        found.update(leaves(json.loads(node.http(route)[1]), route))
    for name in NAMES:
        found.update(leaves(node.json('mailbox show', name, program=cli), name))
    return found


class SameStatus(harness.Case):
    def node_after_work(self, program):
        node = self.start(program=program)['n1']
        for line in WORK.strip().splitlines():
            node.cli(line)
        channel = self.enterContext(node.pika()).channel()
        channel.basic_qos(prefetch_count=1)
        deliveries = channel.consume('held')
        channel.basic_reject(next(deliveries)[0].delivery_tag, requeue=False)
        next(deliveries)
        return node

    def test_nothing_differs(self):
        release = earlier.LAST
        release.build()
        old, new = self.node_after_work(release.mailroomd), self.node_after_work(harness.MAILROOMD)
        harness.until(lambda: old.metric('mailroom_mailbox_state', mailbox='held', level='attention'), 'a steady state')
        missing = set()

        def are_equal():
            nonlocal missing
            missing = status(old, release.mailroom) - status(new, harness.MAILROOM) - CHANGED
            return not missing
        try:
            harness.until(are_equal)
        finally:
            self.assertEqual(missing, set())
        for node, cli in (old, harness.MAILROOM), (new, release.mailroom):
            self.assertIn('no consumer has credit', node.cli('explain held', program=cli, check=False).stdout)


if __name__ == '__main__':
    harness.main()
