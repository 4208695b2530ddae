# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The host changes while its node is stopped: the run folder vanishes, or cores are added."""

import os
import shutil

import harness

# Without its capabilities, root obeys the permissions of folders as every owner does.
UNPRIVILEGED = [] if os.geteuid() else ['setpriv', '--bounding-set=-all', '--inh-caps=-all']


class HostChanges(harness.Case):
    def test_only_a_start_needs_the_run_folder(self):
        node = self.start(config=lambda node: {'run': node.folder / 'system/run'})['n1']
        node.stop()
        shutil.rmtree(node.config['run'])
        node.config['run'].parent.chmod(0o500)

        def mailroomd(*words, **options):
            return harness.run([*UNPRIVILEGED, harness.MAILROOMD, *words, node.config_file], **options)
        self.assertIn('must exist at the start', mailroomd('--check-config').stderr)
        self.assertIn('Done.', mailroomd('--recover-cluster', '--accept-loss', '--config').stdout)
        self.assertIn('cannot create folder', mailroomd('--config', check=False).stderr)
        node.configure({'run': node.config['run'].parent})
        self.assertIn('cannot use folder', mailroomd('--check-config', check=False).stderr)

    def test_a_grown_host_warns_of_too_few_shards(self):
        two_cores = ['taskset', '--cpu-list', ','.join(map(str, sorted(os.sched_getaffinity(0))[:2]))]
        node = self.start(config={'shards': 'auto'}, start=False)['n1']
        node.prefix = two_cores
        node.start()
        node.stop()
        if '(shards 2,' not in node.log():
            self.skipTest('needs two cores')
        shutil.rmtree(node.data)
        node.configure({'shards': 1})
        node.start()
        node.restart()
        self.assertNotIn('has cores for', node.log())
        node.configure({'shards': 'auto'})
        node.restart()
        self.assertIn('has cores for 2 shards, but the data folder was created with 1', node.log())


if __name__ == '__main__':
    harness.main()
