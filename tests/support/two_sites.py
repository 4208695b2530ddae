# SPDX-License-Identifier: Apache-2.0
"""A cluster with TLS at two sites: east is active, and west stands by.

    sites = self.enterContext(two_sites.Sites(3, 3))    # n1 to n3, n4 to n6
    sites.cli('mailbox create q')                       # lists the running nodes of both sites
    sites.await_state('following')
    sites.east.kill()
    sites.west.cli('site promote west --accept-loss')   # only the nodes of that site
    sites.east.rejoin()
"""

import json
import shutil
import signal
import time

import harness


class Site(harness.Client):
    def __init__(self, cluster, name, nodes=()):
        self.cluster, self.name, self.nodes = cluster, name, list(nodes)

    @property
    def server(self):
        return ','.join(node.server for node in self.running() or self.nodes)

    @property
    def other(self):
        return self.cluster.west if self is self.cluster.east else self.cluster.east

    def running(self):
        return [node for node in self.nodes if node.running()]

    def add(self):
        """A new node that joins at the next start()."""
        self.nodes.append(self.cluster.add({'site': self.name}, start=False))
        return self.nodes[-1]

    def start(self):
        """Start the nodes that do not run, and wait for their ports."""
        for node in self.nodes:
            if not node.running():
                node.start(wait=False)
        for node in self.nodes:
            harness.until(node.listening, f'the ports of {node.name}')

    def join(self):
        """start(), and wait until the other site counts the nodes as alive."""
        def alive():
            status = json.loads(self.other.cli('--json --timeout 5s cluster status', check=False).stdout or '{}')
            return {n['name'] for n in status.get('nodes', []) if n['state'] == 'alive'}
        self.start()
        harness.until(lambda: alive() >= {node.name for node in self.nodes}, f'the nodes of {self.name}')

    def signal(self, number):
        for node in self.nodes:
            node.signal(number)

    def kill(self):
        self.signal(signal.SIGSTOP)  # none sees the others die
        for node in self.nodes:
            node.kill()

    def rejoin(self):
        """Empty the data folders, and join the other site as its standby."""
        self.kill()
        for node in self.nodes:
            shutil.rmtree(node.data)
            node.configure({'cluster': {'initial': None, 'join': [n.peer for n in self.other.nodes]}})
        self.join()


class Sites(harness.Cluster):
    """`east` and `west` are numbers of nodes; the options are those of harness.Cluster."""

    def __init__(self, east=1, west=1, **options):
        self.west_count = west
        super().__init__(east, tls=True, **options)

    def _form(self, count):
        super()._form(count)
        self.east, self.west = Site(self, 'east', self.nodes), Site(self, 'west')
        for node in self.nodes:
            node.configure({'site': 'east'})
        for _ in range(self.west_count):
            self.west.add()

    def start(self):
        self.east.start()
        self.west.start()
        harness.until(lambda: self.east.cli('cluster status --wait'), 'site east')
        self.west.join()

    def await_state(self, state, at=None):
        """Until `site status` shows this state at a Site or Node; returns that status."""
        def reached():
            result = (at or self).cli('--json --timeout 5s site status', check=False)
            status = json.loads(result.stdout or '{}')
            if status.get('state') != state:
                raise harness.Failed(result.stdout + result.stderr)
            return status
        return harness.until(reached, f'the state {state}')

    def cut(self):
        """Cut the link until network.heal(). This and delay() need the option `network`."""
        for node in self.east.nodes:
            self.network.cut(node, *self.west.nodes)

    def delay(self, round_trip_ms):
        self.network.delay_between(self.east.nodes, self.west.nodes, round_trip_ms)


def await_safe_point(site):
    now = time.time() * 1e6
    harness.until(lambda: site.cluster.await_state('following', site)['safe_point_us'] > now, 'the safe point')


def allow_promotion(site):
    """A promotion chooses one copy of each partition, and erases the site's others."""
    if len(site.nodes) > 1:
        harness.allow(*(f'{node} .* erased' for node in site.nodes))


def promote(site, words='--accept-loss', **options):
    """Repeats the command while the other site has not been silent for long enough."""
    allow_promotion(site)
    return harness.until(lambda: site.json(f'site promote {site.name} {words}', **options), 'the promotion')
