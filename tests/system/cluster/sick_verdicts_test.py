# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""Each kind of sick node is avoided and comes back by itself. The verdict destroys nothing, and has limits."""

import harness
import ailments
import network
import puppets
import verdicts
from harness import until

OWNER_GRACE_S = 10  # a temporary mailbox outlasts its lost owner for so long


class Faults(verdicts.Case):
    def expect_avoidance_and_return(self, fault, sick, size=ailments.SMALL):
        self.expect_reactions(fault, sick, size)
        self.net.heal()
        self.await_no_verdict()
        until(lambda: verdicts.gauge(sick, 'mailroom_node_sick') == 0, 'the gauge')
        self.expect_jobs()

    def test_lost_packets(self):
        _, _, sick = self.form()
        self.expect_avoidance_and_return(ailments.lose_packets, sick)

    def test_starvation(self):
        _, _, sick = self.form()
        self.expect_avoidance_and_return(ailments.starve, sick)
        until(lambda: sick.name in verdicts.leaders(sick, self.queues), f'{sick} to lead again', verdicts.PATIENCE)

    def test_a_slow_link_of_the_controller(self):
        sick, _, _ = self.form()
        self.expect_avoidance_and_return(ailments.slow_link, sick, ailments.LARGE)

    def test_flapping(self):
        _, _, sick = self.form()
        self.expect_avoidance_and_return(ailments.flap, sick)


class Harmless(verdicts.Case):
    """The node's pauses are far shorter than the timeout, so only the verdict can do harm."""

    def led_by(self, node, prefix, options):
        for number in range(50):
            mailbox = f'{prefix}.{number}'
            self.cluster.cli(f'mailbox create {mailbox} {options}')
            if self.cluster.leader(mailbox) is node:
                return mailbox
        raise harness.Failed(f'{node} leads no new mailbox')

    def partition(self, mailbox):
        return self.witness.json('mailbox show', mailbox)['partitions'][0]

    def hold_job(self, node, leader, name, prefix=()):
        """Returns a mailbox whose only job has one attempt, and a client of the node that holds the job."""
        mailbox = self.led_by(leader, name, '--max-deliveries 1 --dead-letter dead --ack-timeout 30m')
        client = puppets.C(node, mailbox, prefix)
        client.publish(['job'], ailments.SMALL)
        client.consume(prefetch=1, acks=True)
        until(client.take, 'the job')
        return mailbox, client

    def expect_end_of_job(self, mailbox, client):
        """The job may come once more, but must not become a dead letter."""
        def is_acked():
            client.take()
            client.ack()
            self.assertEqual(self.partition('dead')['messages'], 0, 'the move has cost an attempt')
            return self.partition(mailbox)['subscriptions'][0]['acked'] == 1
        until(is_acked, f'the ack in {mailbox}')

    def temporary_mailboxes(self):
        names = {mailbox['name'] for mailbox in self.witness.json('mailbox list')['mailboxes']}
        return {name for name in names if name.startswith('amq.gen')}

    def test_the_verdict_destroys_nothing(self):
        self.witness, other, self.sick = self.form(config={'failure': {'timeout': '1500ms'}})
        self.cluster.cli('cluster balance pause')
        for mailbox in 'dead', 'service':
            self.cluster.cli('mailbox create', mailbox)
        moving = [self.hold_job(self.sick, leader, f'held-at-{leader}') for leader in (self.sick, other)]
        outpost = self.net.host()
        self.net.cut(outpost, self.witness, other)
        stranded_mailbox, stranded = self.hold_job(self.sick, other, 'stranded', outpost.prefix)
        request = self.sick.background('--timeout 10m request service question')
        reply_mailboxes = until(self.temporary_mailboxes, 'the mailbox for the reply')
        volatile, empty = (self.led_by(self.sick, name, '--durability none') for name in ('volatile', 'empty'))
        self.cluster.cli(f'publish {volatile} x --count 100')
        channel = self.sick.pika(heartbeat=0).channel()
        channel.confirm_delivery()
        channel.queue_declare('exclusive', exclusive=True)
        channel.basic_publish('', 'exclusive', b'event')
        self.queues = [empty, *(mailbox for mailbox, _ in moving)]

        ailments.starve(self.sick, stopped_s=0.6, running_s=0.1)
        self.await_verdict(self.sick)
        self.await_hand_over(self.sick, self.witness)
        self.await_move(self.sick, request, *(client.process for _, client in moving))
        verdicts.throughout(OWNER_GRACE_S + 5, lambda: self.assertEqual(self.temporary_mailboxes(), reply_mailboxes))

        with self.subTest('held jobs keep their attempt'):
            for mailbox, client in moving:
                self.expect_end_of_job(mailbox, client)
        with self.subTest('the reply arrives in the temporary mailbox'):
            self.witness.cli('consume service --count 1 --reply --exec', 'echo answer')
            self.assertEqual(request.communicate(timeout=harness.PATIENCE)[0].strip(), 'answer')
        with self.subTest('durability none keeps its messages'):
            self.assertEqual(len(self.witness.consume(volatile, 100)), 100)
            self.assertEqual(channel.basic_get('exclusive', auto_ack=True)[2], b'event')
        with self.subTest('a client that reaches no other node goes on'):
            self.expect_end_of_job(stranded_mailbox, stranded)
            stranded.publish(['next'], ailments.SMALL)
            self.assertEqual(until(stranded.take, 'the next job'), 'next')
        for where, prefix in ('all nodes', ()), ('no other node', outpost.prefix):
            with self.subTest(f'a new client has only the address of the sick node, and reaches {where}'):
                self.sick.cli('publish service new', prefix=prefix)
                self.assertEqual(harness.bodies(self.sick.consume('service', 1, prefix=prefix)), ['new'])
        self.assertEqual(verdicts.named_by(self.witness), [self.sick.name])
        with self.subTest("in contrast, the death of a healthy node's client costs the attempt"):
            _, doomed = self.hold_job(self.witness, other, 'doomed')
            doomed.process.kill()
            until(lambda: self.partition('dead')['messages'], 'the dead letter')


class Limits(verdicts.Case):
    def test_the_verdict_yields_when_another_node_dies(self):
        victim, witness, sick = self.form()
        self.add_application(puppets.C, sick)
        self.add_application(puppets.Amqp091, witness)
        ailments.starve(sick)
        self.await_verdict(sick)
        self.await_hand_over(sick, witness)
        victim.kill()
        self.await_no_verdict()
        self.expect_jobs()
        verdicts.throughout(verdicts.WATCH_S, lambda: self.assertEqual(verdicts.named_by(witness), []))

    def test_two_of_five_nodes_are_never_named_together(self):
        *healthy, first, second = self.form(5)
        self.add_application(puppets.C, healthy[0])
        ailments.starve(first, stopped_s=0.2)
        self.await_verdict(first)
        ailments.starve(second)

        def check():
            for node in self.cluster.nodes:
                self.assertIn(verdicts.named_by(node), ([], [first.name], [second.name]))
            # The verdict may pass from one node to the other between two questions, but not also back.
            self.assertFalse(all(verdicts.gauge(node, 'mailroom_node_sick') for node in (first, second, first)))
        verdicts.throughout(2 * verdicts.WATCH_S, check)
        self.expect_jobs()

    def test_one_key_turns_it_off(self):
        _, _, sick = self.form(config={'failure': {'avoid_sick_nodes': False}})
        self.add_application(puppets.C, sick)
        ailments.starve(sick)
        self.expect_nobody_named()
        self.assertEqual(verdicts.gauge(sick, 'mailroom_node_sick'), 0)
        until(lambda: verdicts.serves(sick), f'{sick} to serve')
        self.expect_jobs()


if __name__ == '__main__':
    network.main()
