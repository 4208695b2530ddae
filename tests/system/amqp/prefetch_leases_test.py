# SPDX-License-Identifier: Apache-2.0
"""Deliveries that wait in an AMQP client keep their leases while it settles earlier ones."""

import time

import proton.handlers
import proton.utils

import harness

ACK_TIMEOUT_S, JOB_S, JOBS = 4, 0.5, 12


class Pika:
    def __init__(self, case, queues):
        self.connection, self.waiting = case.cluster['n1'].pika(), []
        case.addCleanup(self.connection.close)
        self.channel = self.connection.channel()
        for queue in queues:
            self.channel.basic_consume(queue, lambda _, method, __, body: self.waiting.append((method, body)))
            harness.until(lambda: self.connection.process_data_events(0.05) or case.ready(queue) == 0, 'the prefetch')

    def take(self):
        """The next job's body, and the function that acks it."""
        harness.until(lambda: self.connection.process_data_events(0.01) or self.waiting, 'a delivery')
        method, body = self.waiting.pop(0)
        return body.decode(), lambda: self.channel.basic_ack(method.delivery_tag)


class Proton:
    def __init__(self, case, queues):
        self.waiting, self.links = [], []
        node = case.cluster['n1']
        self.connection = proton.utils.BlockingConnection(f'{node.address}:{node.amqp_port}', timeout=30)
        case.addCleanup(self.connection.close)
        for queue in queues:
            handler = proton.handlers.MessagingHandler(prefetch=0, auto_accept=False)
            handler.on_message = lambda event: self.waiting.append((event.delivery, event.message.body))
            self.links.append(self.connection.create_receiver(f'/queues/{queue}', credit=100, handler=handler))
            harness.until(lambda: self.send_and_receive() or case.ready(queue) == 0, 'the prefetch')

    def send_and_receive(self):
        try:
            self.connection.wait(lambda: False, timeout=0.05)
        except proton.Timeout:
            pass

    def take(self):
        self.connection.wait(lambda: self.waiting)
        delivery, body = self.waiting.pop(0)

        def ack():
            delivery.update(proton.Delivery.ACCEPTED)
            delivery.settle()
            self.send_and_receive()
        return bytes(body).decode(), ack


class Prefetch(harness.Case):
    shared = {}

    def total(self, queue, counter):
        return self.cluster.json('mailbox show', queue)['partitions'][0]['subscriptions'][0][counter]

    def ready(self, queue):
        return self.total(queue, 'ready')

    def fill(self, suffix, bodies):
        queue = f'{self.name}.{suffix}'
        self.cluster.cli(f'mailbox create {queue} --ack-timeout {ACK_TIMEOUT_S}s')
        self.cluster.cli('publish', queue, *bodies)
        return queue

    def expect_each_job_once(self, client):
        """The job of the second queue waits for all of the first."""
        queues = self.fill('first', map(str, range(JOBS))), self.fill('second', ['last'])
        worker = client(self, queues)
        for _ in range(JOBS + 1):
            _, ack = worker.take()
            time.sleep(JOB_S)
            ack()
        for queue, count in zip(queues, (JOBS, 1)):
            self.assertEqual(self.total(queue, 'delivered'), count)
            harness.until(lambda: self.total(queue, 'acked') == count, 'the acks')

    def expect_return_of_a_forgotten_job(self, client):
        queue = self.fill('jobs', ['forgotten', 'job'])
        worker = client(self, [queue])
        self.assertEqual(worker.take()[0], 'forgotten')
        for _ in range(int(2 * ACK_TIMEOUT_S / JOB_S)):
            body, ack = worker.take()
            if body == 'forgotten':
                return
            time.sleep(JOB_S)
            ack()
            self.cluster.cli('publish', queue, 'job')
        self.fail('the acks of later jobs have kept its lease')

    def test_jobs_that_wait_in_a_091_client_run_once(self):
        self.expect_each_job_once(Pika)

    def test_jobs_that_wait_in_a_10_client_run_once(self):
        self.expect_each_job_once(Proton)

    def test_forgotten_job_of_a_091_client_returns(self):
        self.expect_return_of_a_forgotten_job(Pika)

    def test_forgotten_job_of_a_10_client_returns(self):
        self.expect_return_of_a_forgotten_job(Proton)


if __name__ == '__main__':
    harness.main()
