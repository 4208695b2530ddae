# SPDX-License-Identifier: Apache-2.0
"""Bodies, parsed JSON and replies of the HTTP APIs stay within limits.memory, and count for their virtual host."""

import base64
import concurrent.futures
import http.client
import json
import threading
from pathlib import Path

import harness
from raw_http import send

MIB = 1 << 20
MEMORY = 128 * MIB
TAKE = dict(count=1, ackmode='ack_requeue_false', encoding='auto')
PUBLISH = '/api/exchanges/%s/amq.default/publish'


def compact(value):
    return json.dumps(value, separators=(',', ':')).encode()


def message(payload='x', **more):
    return dict(routing_key='q', properties={}, payload=payload, payload_encoding='string', **more)


def json_of(link):
    with link, http.client.HTTPResponse(link) as response:
        response.begin()
        return json.load(response)


def is_read(link):
    """Neither end of the connection has bytes in the kernel on their way to the node."""
    own, peer = (f'0100007F:{address[1]:04X}' for address in (link.getsockname(), link.getpeername()))
    rows = map(str.split, Path('/proc/net/tcp').read_text().splitlines()[1:])
    queues = {(row[1], row[2]): [int(size, 16) for size in row[4].split(':')] for row in rows}
    sending, receiving = queues.get((own, peer)), queues.get((peer, own))
    return sending and receiving and sending[0] + receiving[1] == 0


class Memory(harness.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.start(tls=True, config={'limits': {'memory': f'{MEMORY // MIB}MiB', 'message': '8MiB'}})
        self.node, self.users = self.cluster['n1'], {}
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(21))
        for host in 'ab':
            self.users[host] = self.cluster.user(host)
            self.do(f'user permit {host} .* .* .* --vhost {host}', f'mailbox create q --vhost {host}')
        self.beside_admin = self.node.memory() - self.node.memory('admin')
        self.is_measured = threading.Event()
        self.highest_sample = self.pool.submit(self.sample_memory)
        self.addCleanup(self.is_measured.set)

    def sample_memory(self):
        highest = self.node.memory()
        while not self.is_measured.wait(0.01):
            highest = max(highest, self.node.memory())
        return highest

    def assert_peak_is_within_the_limit(self, overshoot=0):
        """The processes have their peaks at different times, so the whole node is sampled. The kernel keeps the
        admin process's peak, so no short one of that process is missed."""
        self.is_measured.set()
        self.assertLess(self.highest_sample.result(), MEMORY + overshoot)
        status = Path(f'/proc/{self.node.pids("admin")[0]}/status').read_text()
        peak, now = (int(status.split(field)[1].split()[0]) * 1024 for field in ('VmHWM:', 'VmRSS:'))
        self.assertLess(self.beside_admin + self.node.memory('admin') + peak - now, MEMORY + overshoot)
        harness.until(lambda: self.counted() < 1000, 'empty accounts')
        harness.until(lambda: self.node.memory('admin') < MEMORY / 5, 'the return of freed memory')

    def counted(self):
        return self.node.metric('mailroom_memory_counted_bytes', role='admin')

    def post(self, host, path, body):
        return self.node.http(path, self.users.get(host), {'Content-Type': 'application/json'}, data=compact(body))

    def begin(self, host, path, data, withheld=0):
        """Sends a POST without its last bytes, and returns the connection."""
        headers = f'Content-Type: application/json\r\nContent-Length: {len(data)}\r\n'
        link = self.enterContext(send(self.node, path, self.users[host], 'POST', headers))
        link.sendall(data[:len(data) - withheld])
        return link

    def fill(self, host, bodies):
        with self.node.pika(virtual_host=host) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for body in bodies:
                channel.basic_publish('', 'q', body)

    def test_bodies_of_many_values_take_turns(self):
        requests = [(host, PUBLISH % host, message(junk=[{}] * 250000)) for host in 'abab']
        requests += [('a', '/api/bindings/a/e/amq.direct/q/q', dict(junk=[{}] * 80000))] * 2
        requests += [('b', '/api/v1/mailboxes/vh.b.q/redrive', dict(junk=[{}] * 80000))] * 2
        statuses = list(self.pool.map(lambda request: self.post(*request)[0], requests))
        self.assertEqual(statuses, [200] * 4 + [201] * 2 + [400] * 2)
        self.assert_peak_is_within_the_limit()

    def test_a_body_that_can_never_fit_is_refused(self):
        for user, path in ('a', PUBLISH % 'a'), (None, '/api/definitions'):
            status, text = self.post(user, path, message(junk=[{}] * 690000))
            self.assertEqual((status, 'limits.memory' in text), (413, True), text)
        self.assert_peak_is_within_the_limit()

    def test_definitions_may_take_more_than_a_share(self):
        bindings = [dict(source='amq.direct', vhost='a', destination='q', destination_type='queue',
                         routing_key=f'key{n}', arguments={}) for n in range(28000)]
        status, text = self.post(None, '/api/definitions?dry-run=true', dict(bindings=bindings))
        self.assertEqual(status, 200, text)
        self.assert_peak_is_within_the_limit()

    def test_gets_of_zeros(self):
        self.fill('a', [bytes(7000000)] * 3)
        links = [self.begin('a', '/api/queues/a/q/get', compact(TAKE)) for _ in range(3)]
        for got, in self.pool.map(json_of, links):
            self.assertTrue(got['payload'] == '\0' * 7000000)
        self.assert_peak_is_within_the_limit()

    def test_payloads_keep_their_bytes(self):
        texts = ['', '\0', (''.join(map(chr, range(128))) + 'é€😀') * 1000]
        others = [b'\xed\xa0\x80', bytes(range(256)) * 100]
        self.fill('a', texts + others)
        got = [m['payload'] for m in json.loads(self.post('a', '/api/queues/a/q/get', TAKE | dict(count=9))[1])]
        self.assertEqual(got, texts + [base64.b64encode(body).decode() for body in others])

    def test_unread_replies_hold_up_only_their_host(self):
        count, size = 14, 8 * MIB - 1000
        self.fill('a', (b'%-*d' % (size, n) for n in range(count)))
        self.fill('b', [b'b' * size])
        hurry = threading.Event()
        self.addCleanup(hurry.set)

        def get_slowly():
            with http.client.HTTPResponse(self.begin('a', '/api/queues/a/q/get', compact(TAKE))) as response:
                response.begin()
                text = b''
                while not hurry.wait(0.2):
                    text += response.read(100000)
                text += response.read()
            return get_slowly() if response.status == 503 else int(json.loads(text)[0]['payload'].strip())

        gets = [self.pool.submit(get_slowly) for _ in range(count)]
        harness.until(lambda: self.counted() > 3 * size, 'unread replies')
        self.assertEqual(len(json.loads(self.post('b', '/api/queues/b/q/get', TAKE)[1])[0]['payload']), size)
        for path in '/healthz', '/api/health/checks/alarms', '/api/queues/a/q', '/api/queues':
            self.assertEqual(self.node.http(path)[0], 200, path)
        hurry.set()
        self.assertEqual(sorted(get.result() for get in gets), list(range(count)))
        # In each virtual host, one get may go on without room. That get holds a message, and the message as text.
        self.assert_peak_is_within_the_limit(overshoot=len(self.users) * 2 * size)

    def test_unfinished_bodies_use_up_only_their_hosts_share(self):
        large, links = message('x' * 2000000), []

        def keep_open():
            for link in links:  # an idle connection would be closed
                link.sendall(b' ')
        for size in [2000000] * 56 + [300000] * 8:  # the small ones take the rest of the room
            links.append(self.begin('a', PUBLISH % 'a', compact(message('x' * size)) + b' ' * 1000, withheld=1000))
            # Bodies that arrive together would be refused together, and leave room.
            harness.until(lambda: is_read(links[-1]), 'the node to read the body')
            keep_open()
        refusal = self.pool.submit(self.post, 'a', PUBLISH % 'a', large)
        while concurrent.futures.wait([refusal], 0.5).not_done:  # if its body has just fitted, it waits for more room
            keep_open()
        status, text = refusal.result()
        self.assertEqual((status, "virtual host 'a' has no room" in text), (503, True), text)
        self.assertEqual(self.post('b', PUBLISH % 'b', large)[0], 200)
        self.assertEqual(self.post('a', PUBLISH % 'a', message())[0], 200)
        for link in links:
            link.close()
        self.assert_peak_is_within_the_limit()
        self.assertEqual(self.post('a', PUBLISH % 'a', large)[0], 200)


if __name__ == '__main__':
    harness.main()
