# SPDX-License-Identifier: Apache-2.0
"""What must hold while a fault lasts. The limits are those of the manual, plus an allowance for a slow machine."""

import itertools
import os
import re
import time

RELEASE_S = 4 + 8  # until a silent node has no consumer and no lease
SERVICE_S = 5 + 10  # until declarations succeed, and until each subscription delivers
NOTICED_S = 2  # an earlier success may not have met the fault
TAIL_BYTES = 1 << 16


def last_delivery(path):
    """The monotonic time in seconds, from a consumer's log; 0 if there is none."""
    if not os.path.exists(path):
        return 0
    with open(path, 'rb') as log:
        log.seek(max(0, os.path.getsize(path) - TAIL_BYTES))
        return max(map(int, re.findall(rb'\nD (?:\d+ ){5}(\d+) ', log.read())), default=0) / 1e6


class Watch:
    def __init__(self, run):
        self.run, self.numbers = run, itertools.count()

    def subscriptions(self):
        return sorted({(consumer.mailbox, consumer.subscription) for consumer in self.run.consumers})

    def expect_none(self, what, find, since, seconds):
        """Waits until find() returns nothing. Only a search that began after the deadline can fail."""
        while True:
            late = time.monotonic() > since + seconds
            found = find()
            if not found:
                self.run.say(f'no {what} after {time.monotonic() - since:.1f} s')
                return True
            if late:
                self.run.error(f'{what} after {seconds} s: {"; ".join(found)}')
                return False
            self.run.mind()
            time.sleep(0.2)

    def holders(self, node, through):
        """The consumers on the node's host, and the partitions that cannot tell. Their leases are listed with them."""
        found = []
        for name in sorted({mailbox for mailbox, _ in self.subscriptions()}):
            shown = self.run.mailroom('mailbox', 'show', name, timeout_s=3, through=through)
            if 'error' in shown:
                return [f'{name}: {shown["error"]["text"]}']
            for partition in shown['partitions']:
                where = f'{name}/{partition["partition"]}'
                if not partition['subscriptions']:
                    found.append(f'{where} does not reply ({partition["state"]})')
                for subscription in partition['subscriptions']:
                    consumers = subscription['consumers']
                    found += [f'{where}/{subscription["name"]} with {consumer["leased"]} leases'
                              for consumer in consumers if consumer['host'].startswith(f'{node.address}:')]
        return found

    def stalled(self, since):
        served = {(consumer.mailbox, consumer.subscription) for consumer in self.run.consumers
                  if last_delivery(consumer.log) > since}
        return ['/'.join(subscription) for subscription in self.subscriptions() if subscription not in served]

    def refusals(self, nodes):
        """Messages can flow without the controllers, but a declaration needs them."""
        for node in nodes:
            name = f'probe{next(self.numbers)}'
            for words in ('create', name, '--type', 'fanout'), ('delete', name):
                reply = self.run.mailroom('exchange', *words, timeout_s=5, through=node)
                if 'error' in reply:
                    return [f'{node.name}: {reply["error"]["text"]}']
        return []

    def expect_service(self, seconds, silent=None):
        """Checks once, and then again until the seconds have passed or a check has failed."""
        nodes = [node for node in self.run.nodes if node.member and node is not silent]
        end = time.monotonic() + seconds
        while self.serves(nodes, silent) and time.monotonic() < end:
            pass

    def serves(self, nodes, silent):
        since = time.monotonic()
        checks = [('stalled subscriptions', lambda: self.stalled(since + NOTICED_S), SERVICE_S),
                  ('failed declarations', lambda: self.refusals(nodes), SERVICE_S)]
        if silent:
            checks.insert(0, (f'consumers of the silent {silent.name}', lambda: self.holders(silent, nodes[0]),
                              RELEASE_S))
        return all(self.expect_none(what, find, since, seconds) for what, find, seconds in checks)
