# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""amqp.close_when_cut_off in a cluster with a standby site."""

import pika

import harness
import two_sites
from cut_offs import CLOSING
from harness import until


class Sites(harness.Case):
    def test_the_active_site_does_not_need_its_standby(self):
        sites = self.enterContext(two_sites.Sites(config=CLOSING))
        (east,), (west,) = sites.east.nodes, sites.west.nodes
        connection = east.pika()
        west.kill()
        connection.sleep(4)  # twice the limit
        connection.channel().queue_declare('served')
        west.start()
        sites.await_state('following')
        east.kill()
        until(lambda: not west.metric('mailroom_others_may_serve'), 'the refusal of the active site')
        self.assertRaisesRegex(pika.exceptions.AMQPConnectionError, 'stands by', west.pika)
        until(lambda: sites.west.cli('site promote west --accept-loss'), 'the promotion')
        until(lambda: west.http('/readyz/serving')[0] == 200, 'the service')
        west.pika().channel().queue_declare('promoted')


if __name__ == '__main__':
    harness.main()
