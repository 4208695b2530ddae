# SPDX-License-Identifier: Apache-2.0
"""A node that restarts without a majority lets its stored users read /metrics, and nothing else."""

import harness


class Alone(harness.Case):
    def test_stored_users_read_only_metrics(self):
        cluster = self.start(count=3, tls=True)
        alone, *others = cluster.nodes
        removed, writer, observer = (cluster.user(name, rights) for name, rights in (
            ('removed', '--observe'), ('writer', '--publish q'), ('observer', '--observe')))
        cluster.cli('user delete removed')
        harness.until(lambda: [alone.http('/metrics', user)[0] for user in (observer, removed)] == [200, 401],
                      'the node to know all changes')
        for node in *others, alone:
            node.stop()
        alone.start(wait=False)
        harness.until(lambda: alone.listening() and alone.http('/metrics', observer)[0] == 200, 'the metrics')
        self.assertEqual(alone.http('/metrics', writer)[0], 403)
        for path in '/', '/api/v1/node', '/api/v1/mailboxes', '/api/overview':
            self.assertEqual(alone.http(path, observer)[0], 503, path)
        self.assertEqual(alone.cli('--timeout 1s cluster status', user=observer, check=False).returncode, 3)
        self.assertEqual(alone.http('/api/v1/node')[0], 200, "the node's own administrator")
        self.assertEqual(alone.http('/metrics', removed)[0], 401)
        others[0].start(wait=False)
        harness.until(lambda: alone.http('/api/v1/mailboxes', observer)[0] == 200, 'all rights')


if __name__ == '__main__':
    harness.main()
