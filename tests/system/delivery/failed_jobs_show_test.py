#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Failing and failed jobs show in explain and the metrics. A job in its back-off does not look late."""

import json
import subprocess

import harness
from harness import until

ASIDE = 'mailroom_mailbox_aside_messages'


class Shown(harness.Case):
    shared = dict(count=1, tls=True)

    def findings(self, mailbox):
        return {f['code']: f"{f['text']}. {f['advice']}" for f in self.cluster.json('explain', mailbox)['findings']}

    def finding(self, mailbox, code):
        return until(lambda: self.findings(mailbox).get(code), f'the finding {code}')

    def counts(self, mailbox):
        return self.cluster.json('mailbox show', mailbox)['partitions'][0]['subscriptions'][0]

    def reject_one(self, mailbox):
        self.do(f'publish {mailbox} bad', f'consume {mailbox} --count 1 --exec "exit 65"')

    def test_a_postponed_job_has_no_age(self):
        self.do('mailbox create @ --retry-backoff 1h..1h', 'publish @ bad', 'consume @ --count 1 --exec false')
        self.assertEqual([self.counts(self.name)[field] for field in ('delayed', 'oldest')], [1, None])
        queue = json.loads(self.cluster['n1'].http(f'/api/queues/%2F/{self.name}')[1])
        self.assertIsNone(queue['head_message_timestamp'])
        self.assertIn('back-off', self.finding(self.name, 'delayed'))
        self.do('publish @ good')
        self.assertTrue(self.counts(self.name)['oldest'])

    def test_jobs_that_fail_for_ever_need_attention(self):
        self.do('mailbox create @ --retry-backoff 20ms..20ms', 'publish @ bad --count 3')
        self.cluster.background(f'consume {self.name} --exec false', stderr=subprocess.DEVNULL)
        self.assertIn('fails again and again', self.finding(self.name, 'failing'))
        until(lambda: self.cluster['n1'].metric('mailroom_mailbox_state', mailbox=self.name, state='failing'))

    def test_an_aside_shows_until_it_is_redriven(self):
        aside = f'{self.name}.aside'
        self.do('mailbox create @ --max-deliveries 1 --max-bytes 1MiB', 'publish @ bad',
                'consume @ --count 1 --exec false')
        for mailbox in self.name, aside:
            self.assertRegex(self.finding(mailbox, 'aside'),
                             rf"'{aside}' holds 1 message .*expires in 1[34]d.*beyond 1 ?MiB.*mailbox redrive {aside}'")
        self.assertNotIn('exhausted', self.findings(self.name))
        until(lambda: self.cluster['n1'].metric(ASIDE, mailbox=aside) == 1, 'the metric')
        self.do('mailbox redrive @.aside')
        self.assertNotIn('aside', self.findings(self.name))
        until(lambda: not self.cluster['n1'].metric(ASIDE, mailbox=aside), 'the end of the metric')

    def test_an_aside_that_discards_is_silent(self):
        self.do('mailbox create @')
        self.reject_one(self.name)
        self.finding(self.name, 'aside')
        self.do('mailbox update @.aside --ttl 50s')
        until(lambda: 'aside' not in self.findings(self.name), 'silence')
        self.assertEqual(self.counts(f'{self.name}.aside')['ready'], 1)

    def test_explain_asks_for_no_aside_that_its_user_may_not_see(self):
        self.do('mailbox create @', 'mailbox create @.stream --stream')
        user = self.cluster.user('worker', f'--consume {self.name} --consume {self.name}.stream')
        self.do('explain @', 'explain @.stream', user=user)
        self.reject_one(self.name)
        until(lambda: 'holds 1 message' in self.do('explain @', user=user).stdout, 'the finding')
        self.assertNotIn("user 'worker' may not", self.cluster['n1'].log())

    def test_a_name_is_too_long_for_an_aside(self):
        name = 123 * 'x'
        self.do(f'mailbox create {name}')
        self.reject_one(name)
        self.assertRegex(self.finding(name, 'dead-letter'), 'more than 122 bytes has no aside.*--dead-letter MAILBOX')

    def test_another_mailbox_has_the_name_of_the_aside(self):
        self.do('mailbox create @.aside', 'mailbox create @', 'publish @.aside unrelated')
        self.reject_one(self.name)
        self.assertIn('is an ordinary mailbox', self.finding(self.name, 'dead-letter'))
        self.assertNotIn('aside', {**self.findings(self.name), **self.findings(f'{self.name}.aside')})

    def test_a_target_has_no_subscription(self):
        self.do('mailbox create @.dead --no-default', 'mailbox create @ --dead-letter @.dead')
        self.reject_one(self.name)
        self.assertRegex(self.finding(self.name, 'dead-letter'),
                         f'neither a subscription nor retention.*subscription create {self.name}.dead default')


if __name__ == '__main__':
    harness.main()
