# SPDX-License-Identifier: Apache-2.0
"""The harness for tests in other languages: three nodes with TLS, until standard input ends.

The first line of output describes the cluster, in JSON. Each line of input gets one in reply when it is done:
`start NAME`, `kill NAME`, `allow MISHAP` (mishaps.py), `signalled SIGNAL COMMAND` for a program that a signal has
ended, or `logs`, which prints the end of each log to standard error.
"""

import json
import signal
import sys

import harness
import mishaps


def signalled(name, *command):
    harness.witness.note(mishaps.in_status(-signal.Signals[name], ' '.join(command)))


with harness.Cluster(3, tls=True) as cluster:
    print(json.dumps({'secure': str(cluster.secure), 'server': cluster.server, 'admin': cluster['n1'].admin_port,
                      'amqp': [node.amqp_port for node in cluster.nodes]}), flush=True)
    actions = {'start': lambda name: cluster[name].start(wait=False), 'kill': lambda name: cluster[name].kill(),
               'allow': lambda *words: harness.allow(' '.join(words)), 'signalled': signalled,
               'logs': lambda: print(cluster.last_words(), file=sys.stderr)}
    for action, *names in map(str.split, sys.stdin):
        actions[action](*names)
        print('true', flush=True)
