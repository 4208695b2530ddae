# SPDX-License-Identifier: Apache-2.0
"""The steps that the tests of this folder share."""

import json
import os

import harness
import answers
import features
import frozen


class Case(harness.Case):
    """A subclass gets one test for each frozen release from `first` on, which calls its check(version)."""
    first = frozen.VERSIONS[0]

    def __init_subclass__(cls):
        for version in frozen.VERSIONS[frozen.VERSIONS.index(cls.first):]:
            setattr(cls, f'test_{version.replace(".", "_")}', lambda self, version=version: self.run_check(version))

    def run_check(self, version):
        is_at_an_end = version in (self.first, frozen.VERSIONS[-1])
        if os.environ.get('TEST_FEW_FROZEN') and not is_at_an_end:
            self.skipTest(f'left to --all: the data of release {version}')
        self.check(version)

    def load(self, version, files):
        self.recorded = answers.in_present_form(json.loads((files / 'answers.json').read_text()), version)
        self.features = [kind(self.cluster, files, self) for kind in features.up_to(version)]

    def step(self, name):
        for each in self.features:
            getattr(each, name)()

    def expect_answers(self, then, ignored=answers.OF_THE_MOMENT):
        now = answers.ask_again(self.cluster['n1'], then)
        if found := list(answers.differences(then, now, ignored=ignored)):
            self.fail('\n'.join(found))

    def open_folder(self, version, name):
        """Compares the answers at the first start, and after the end of the upgrade and a restart."""
        cluster = self.cluster = self.enterContext(frozen.Cluster())
        self.load(version, cluster.thaw(version, name))
        cluster.start()
        self.expect_answers(self.recorded)
        cluster.cli('cluster finish-upgrade')
        if name == 'killed':
            cluster.kill()
        else:
            cluster['n1'].stop()
        cluster.start()
        self.expect_answers(self.recorded)

    def use_folder(self):
        self.step('check')
        self.step('check_folder')
        self.cluster['n1'].stop()
        self.cluster.set_date(frozen.MADE + 40 * frozen.DAY)
        self.cluster.start()
        self.step('check_later')
