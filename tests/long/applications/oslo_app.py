# SPDX-License-Identifier: Apache-2.0
"""An RPC server and client on OpenStack's oslo.messaging, with quorum queues and a stream for fanout casts.

`work NAME` serves. `send` casts the job on each line of its input to all servers, or calls the job's `server`.
"""

import json
import os
import random
import sys

import oslo_messaging
from oslo_config import cfg

random.shuffle = lambda hosts: None  # the first broker is tried first, so a test knows who loses a connection
hosts = ','.join(url.replace('amqp://', 'guest:guest@') for url in os.environ['BROKERS'].split())
transport = oslo_messaging.get_rpc_transport(cfg.CONF, (
    f'rabbit://{hosts}/?rabbit_stream_fanout=true&rabbit_quorum_queue=true&rabbit_transient_quorum_queue=true'
    '&rabbit_qos_prefetch_count=5'))


class Endpoint:
    def work(self, context, name):
        os.write(1, (json.dumps(dict(done=f'{sys.argv[2]}: {name}')) + '\n').encode())
        return name.upper()


if sys.argv[1] == 'work':
    server = oslo_messaging.get_rpc_server(transport, oslo_messaging.Target(topic='agents', server=sys.argv[2]),
                                           [Endpoint()], executor='threading')
    server.start()
    server.wait()
else:
    client = oslo_messaging.get_rpc_client(transport, oslo_messaging.Target(topic='agents'))
    for job in map(json.loads, sys.stdin):
        send = client.prepare(server=job['server']).call if 'server' in job else client.prepare(fanout=True).cast
        print(json.dumps(dict(sent=job['name'], result=send({}, 'work', name=job['name']))), flush=True)
