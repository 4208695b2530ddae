# SPDX-License-Identifier: Apache-2.0
"""The JSON API finds, removes and cancels messages, and rewinds a subscription. No wrong filter purges everything."""

import json
import time
import urllib.parse

import harness

NOTHING = dict(scheduled=0, stored=0, running=0)


class Api(harness.Case):
    shared = dict(tls=True)

    def setUp(self):
        super().setUp()
        self.node, self.path = self.cluster['n1'], f'/api/v1/mailboxes/{self.name}'
        self.cluster.cli('mailbox create --retain 1d --partitions 2', self.name)
        self.cluster.cli('publish', self.name, 'order', '--id', '47 & 11', '--key', 'ada')
        self.cluster.cli('publish', self.name, 'reminder', '--id', 'later', '--key', 'ada', '--delay', '7d')
        self.cluster.cli('publish', self.name, 'other', '--key', 'adam')

    def send(self, path, body, user=None, method='POST'):
        return self.node.http(path, user, {'Content-Type': 'application/json'}, method=method,
                              data=json.dumps(body).encode())

    def post(self, action, body):
        status, text = self.send(f'{self.path}/{action}', body)
        self.assertEqual(status, 200, text)
        return json.loads(text)

    def search(self, **arguments):
        status, text = self.node.http(f'{self.path}/messages?{urllib.parse.urlencode(arguments)}')
        self.assertEqual(status, 200, text)
        return json.loads(text)

    def bodies(self, **arguments):
        return sorted(m['body'] for m in self.search(**arguments)['messages'])

    def test_a_search_shows_the_states_of_whole_matches(self):
        match, = self.search(id='47 & 11')['messages']
        self.assertEqual(match['subscriptions'], dict(default=dict(state='ready', attempts=0, holder=None)))
        self.assertEqual(self.bodies(at=match['place']), ['order'])
        self.assertEqual(self.bodies(key='ada'), ['order', 'reminder'])
        self.assertEqual(self.bodies(key='ada', scheduled=1), ['reminder'])
        self.assertEqual([self.search(key='ada', count=n)['more'] for n in (1, 2)], [True, False])
        self.assertIn('id', ' '.join(self.search(id='47')['notes']))
        for wrong in 'id', 'id=', 'key=', 'id=later&key=ada', 'id=&key=ada', 'id=' + 'x' * 256:
            self.assertEqual(self.node.http(f'{self.path}/messages?{wrong}')[0], 400, wrong)

    def test_only_the_matches_are_removed(self):
        self.assertEqual(self.post('purge', dict(key='ada', dry_run=True)), {**NOTHING, 'scheduled': 1, 'stored': 1})
        for cancelled, id in (0, '47 & 11'), (1, 'later'), (0, 'later'):
            self.assertEqual(self.post('purge', dict(id=id, scheduled=True))['scheduled'], cancelled)
        self.assertEqual(self.post('purge', dict(key='ada', dry_run=False)), {**NOTHING, 'stored': 1})
        self.assertEqual((self.bodies(key='ada'), self.bodies(key='adam')), ([], ['other']))

    def test_a_wrong_filter_removes_nothing(self):
        wrong = [{name: value} for name in ('id', 'key') for value in ('', None, 4711, False, ['ada'], 'ada\0')]
        wrong += [{name: value} for name in ('scheduled', 'dry_run') for value in (True, False)]
        wrong += [dict(ID='later'), dict(id='later', key='ada'), dict(id='', key='ada'), dict(key='ada', dryrun=True),
                  dict(key='ada', dry_run='true'), dict(key='ada', scheduled=None), None, [], 'later']
        for body in wrong:
            self.assertEqual(self.send(f'{self.path}/purge', body)[0], 400, body)
        queue = f'/api/queues/%2F/{self.name}'
        for path, method in (f'{self.path}/purge', 'POST'), (f'{queue}/contents', 'DELETE'), (queue, 'DELETE'):
            for query in 'id=later', 'id', 'key=', 'message_id=later', 'scheduled=true':
                self.assertEqual(self.send(f'{path}?{query}', {}, method=method)[0], 400, (path, query))
            self.assertEqual(self.send(path, dict(id=''), method=method)[0], 400, path)
        self.assertEqual(self.send(f'{self.path}/purge?dry_run=true', dict(key='ada'))[0], 400)
        self.assertEqual((self.bodies(key='ada'), self.bodies(key='adam')), (['order', 'reminder'], ['other']))

        as_rabbitmqs_page = dict(vhost='/', name=self.name, mode='purge')
        self.assertEqual(self.send(f'{queue}/contents?request_id=1', as_rabbitmqs_page, method='DELETE')[0], 204)
        self.assertEqual(self.post('purge?dry-run=false', {}), dict(purged=self.name))
        self.assertEqual(self.bodies(key='ada'), [])

    def test_a_rewind_delivers_again(self):
        def replay():
            partitions = json.loads(self.node.http(self.path)[1])['partitions']
            return [sum(p['subscriptions'][0].get(n, 0) for p in partitions) for n in ('replaying', 'replay_size')]
        self.cluster.consume(self.name, 2)
        for wrong in {}, {'from': ''}, {'from': 'soon'}, {'from': 'first', 'dry-run': True}:
            self.assertEqual(self.send(f'{self.path}/rewind', wrong)[0], 400, wrong)
        self.assertEqual(self.send(f'{self.path}/rewind?dry_run=true', {'from': 'first'})[0], 400)
        self.assertEqual(self.send(f'{self.path}/rewind', {'from': 'first', 'subscription': 'missing'})[0], 404)
        for dry_run, progress in (True, [0, 0]), (False, [2, 2]):
            reply = self.post('rewind', {'from': '1h', 'dry_run': dry_run})
            self.assertEqual((reply['messages'], reply['complete'], replay()), (2, True, progress))
            self.assertAlmostEqual(reply['starts_us'] / 1e6, time.time(), delta=600)
        self.assertEqual(sorted(m['body'] for m in self.cluster.consume(self.name, 2)), ['order', 'other'])

    def test_each_needs_its_right(self):
        for right, statuses in ('publish', [403, 403, 403]), ('consume', [200, 403, 403]), ('manage', [403, 200, 200]):
            user = self.cluster.user(f'may-{right}', f'--{right} {self.name}')
            self.assertEqual([self.node.http(f'{self.path}/messages?key=ada', user)[0],
                              self.send(f'{self.path}/purge', dict(key='ada', dry_run=True), user)[0],
                              self.send(f'{self.path}/rewind', {'from': 'first'}, user)[0]], statuses, right)


if __name__ == '__main__':
    harness.main()
