#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The tables that tests/bench/compare makes of its runs, and how it names a build."""

import json
import os
import shutil
import sys
import tempfile
from pathlib import Path

import harness

sys.path.append(str(harness.ROOT / 'tests/bench'))
import brokers  # noqa: E402
import compare_loads as loads  # noqa: E402
import compare_manual as manual  # noqa: E402
import compare_report as report  # noqa: E402
import compare_summary as summary  # noqa: E402
from features import runner, verdicts  # noqa: E402

BULK = 'publish, consume and ack, 256 B'


def rates(*values):
    return [{'rate': value, 'score': value, 'p50': 3, 'p99': 777} for value in values]


RUNS = {
    'Load': {
        BULK: {'mailroom': rates(590_123, 600_456, 710_789), 'mailroom over AMQP': rates(300_000),
               'RabbitMQ': rates(10_000), 'NATS': rates(30_000, 30_000, 30_000)},
        f'{BULK}; with single acks': {'mailroom over AMQP': rates(100_000), 'RabbitMQ': rates(5000)},
        f'{BULK}; with prefetch 300': {'mailroom over AMQP': rates(200_000), 'RabbitMQ': rates(20_000)},
        f'{BULK}; with batches': {'NATS': rates(100_000, 100_000, 100_000)},
        'publish, consume and ack, 1 in flight': {'mailroom': rates(1000), 'NATS': rates(500)},
        'publish, consume and ack, 1 in flight; with SendAsap': {'NATS': rates(2000)}},
    'Equal durability': {
        'publish, consume and ack, written, 1 in flight': {'mailroom': rates(4400), 'NATS': rates(2000)},
        'publish, consume and ack, synced, 1 in flight': {'mailroom': rates(1000), 'NATS': rates(250)}},
    'Stalls': {'kill -KILL': {'mailroom': [{'ms': 13.8, 'score': 1 / 13.8}]},
               'kill -STOP': {'mailroom': [{'ms': 798, 'score': 1 / 798}]}},
}


class Tables(harness.Case):
    def test_numbers_have_two_digits(self):
        self.assertEqual([report.number(value) for value in (799_772, 996, 18.7, 9.96, 1, 0.895, 0.0432, 0)],
                         ['800,000', '1,000', '19', '10', '1.0', '0.90', '0.043', ''])

    def test_the_reference_has_each_form_with_its_terms_and_ranges(self):
        text = report.markdown(RUNS, {('Load', BULK, 'mailroom'): ('20,000', 'synced'),
                                      ('Load', BULK, 'NATS with batches'): ('20,000', 'written')})
        self.assertIn('| mailroom | 20,000 | synced | 600,000 (590,000 to 710,000) |', text)
        self.assertIn('| NATS with batches (best) | 20,000 | written | 100,000 | 3.0 | 6.0 (5.9 to 7.1) |', text)
        self.assertIn('| NATS |  |  | 30,000 | 3.0 | 20 (20 to 24) |', text)
        self.assertIn('| RabbitMQ with single acks |  |  | 5,000 | 3.0 | 20 |', text)

    def test_no_table_has_a_tail_latency(self):
        self.assertNotRegex(summary.markdown(RUNS) + report.markdown(RUNS, {}), 'p99|777|780')

    def test_the_summary_and_the_chart_take_the_best_forms(self):
        text = summary.markdown(RUNS)
        self.assertIn('| 1 | 1,000 | **0.50** |  | 2.2 | 4.0 |', text)
        self.assertIn('| 20,000 | 600,000 | 6.0 | 10 |  |  |', text)
        self.assertIn('loses 1 of 5 comparisons', text)
        self.assertIn('| Load: publish, consume and ack, 1 in flight | NATS | **0.50** |', text)
        self.assertRegex(report.chart(RUNS), f'{BULK}: NATS</text>\n<text[^>]*>6.0<')

    def test_the_summary_has_both_failovers(self):
        self.assertRegex(summary.markdown(RUNS), r'`kill -9`.* \| 14 \|\n.*falls silent \| 800 \|')

    def test_no_broker_and_no_form_changes_the_window_of_its_row(self):
        for window in loads.WINDOWS:
            for load in loads.by_window(window), loads.at_equal_durability('written', window):
                for driver, words in load.drivers.items():
                    for changes in '', *load.forms.get(driver, {}).values():
                        self.assertEqual(loads.settings_of(f'{load.words} {words} {changes}')['window'], window)


class Manual(harness.Case):
    def test_a_peer_has_one_row_with_its_best_form_and_the_terms_of_both_sides(self):
        terms = {(part, title, name): ('20,000', 'written' if 'NATS' in name else 'synced')
                 for part in ('Load', 'Equal durability') for title, row in report.fold(RUNS[part]).items()
                 for name in row}
        text = manual.by_window(RUNS, terms)
        self.assertIn('| NATS | 20,000 | synced; written | 600,000 | 6.0 (5.9 to 7.1) |\n', text)
        self.assertIn('| RabbitMQ | 20,000 | synced | 200,000 | 10 |\n', text)

    def test_a_partial_or_failed_run_changes_no_page(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        page = '<!-- figures summary -->\nold\n<!-- end -->\n'
        (folder / 'README.md').write_text(page)
        (folder / 'compare.json').write_text(json.dumps(RUNS))
        for failures, reason in ([], 'not a full one'), (['create a queue: NATS'], 'create a queue: NATS'):
            (folder / 'about.json').write_text(json.dumps({'failures': failures, 'terms': []}))
            result = harness.run([harness.ROOT / 'tests/bench/write_figures', folder, '--root', folder], check=False)
            self.assertEqual(result.returncode, 1)
            self.assertIn(reason, result.stderr)
            self.assertEqual((folder / 'README.md').read_text(), page)


class Features(harness.Case):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_the_rows_do_their_work_at_a_tiny_size(self):
        """The rows on three nodes repeat the code of others. At this size, a missed goal means nothing."""
        if 'san.so' in harness.run(['ldd', harness.MAILROOMD]).stdout:
            self.skipTest('the load programs are built without sanitizers')
        result = harness.run([harness.ROOT / 'tests/bench/compare', '--parts', 'features', '--brokers', 'mailroom',
                              '--rounds', 1, '--seconds', 0.01, '--population', 0.0001, '--out', self.folder,
                              '--match', '^(?!.*three nodes)'], check=False, timeout=10 * harness.PATIENCE)
        self.assertNotIn('Traceback', result.stderr)
        self.assertEqual(json.loads((self.folder / 'about.json').read_text())['failures'], [])
        self.assertCountEqual(json.loads((self.folder / 'compare.json').read_text())[report.FEATURES],
                              [row.title for row in runner.ROWS if 'three nodes' not in row.title])

    def measured(self, changes):
        def figures(row):
            return {'ratio': 0.1, 'ratio_max': row.ratio_max or 5, 'growth': 1, 'growth_max': row.growth_max or 15}
        return {row.title: {'mailroom': [figures(row) | changes.get(row.name, {})]} for row in runner.ROWS}

    def test_a_ratio_or_a_growth_misses_its_goal_only_above_it(self):
        rows = self.measured({'headers exchange': {'ratio': 2.1}, 'TTL': {'ratio': 5}, 'peek': {'growth': 40},
                              'login with a password': {'ratio': 11, 'ratio_max': 0}})
        self.assertCountEqual(verdicts.missed(rows), ['headers exchange, beside direct: ratio', 'peek: growth'])

    def test_a_run_of_this_part_changes_only_its_table_and_needs_all_rows(self):
        def write(rows):
            (self.folder / 'compare.json').write_text(json.dumps({report.FEATURES: rows}))
            return harness.run([harness.ROOT / 'tests/bench/write_figures', self.folder, '--root', self.folder],
                               check=False)
        other, page = '<!-- figures summary -->\nold\n<!-- end -->\n', self.folder / 'tests/bench/README.md'
        page.parent.mkdir(parents=True)
        (self.folder / 'docs').mkdir()
        (self.folder / 'docs/performance.md').write_text(other)
        page.write_text(f'{other}<!-- figures features -->\n<!-- end -->\n')
        (self.folder / 'README.md').write_text(other)
        (self.folder / 'about.json').write_text(json.dumps({'failures': [], 'terms': [], 'origin': 'a command\n'}))
        rows = self.measured({'files: import': {'ratio': 6}, 'priorities': {'ratio': 4}})
        self.assertIn('not a full one', write(dict(list(rows.items())[1:])).stderr)
        self.assertEqual(write(rows).returncode, 0)
        text = page.read_text()
        self.assertTrue(text.startswith(other))
        self.assertEqual(os.listdir(self.folder / 'docs'), ['performance.md'])
        self.assertIn('| files: import, beside plain | **6.0** | 1.0 | 5 |', text)
        self.assertIn('| priorities, beside plain | 4.0 | 1.0 | 5 |', text)
        self.assertEqual(text.count('files:'), 1)


class Builds(harness.Case):
    def test_a_build_is_named_by_its_records(self):
        source = Path(self.enterContext(tempfile.TemporaryDirectory()))
        program, records = source / 'build/broker/mailroomd', source / 'build/meson-info'
        program.parent.mkdir(parents=True)
        program.write_text('#!/bin/sh\necho mailroomd 1.2.3\n')
        program.chmod(0o755)
        self.assertEqual(brokers.describe_build(program), '1.2.3, commit and optimization unknown')

        def describe(lto, pgo):
            options = [{'name': 'b_lto', 'value': lto}, {'name': 'b_pgo', 'value': pgo}]
            (records / 'intro-buildoptions.json').write_text(json.dumps(options))
            return brokers.describe_build(program)

        records.mkdir()
        (records / 'meson-info.json').write_text(json.dumps({'directories': {'source': str(source)}}))
        self.assertEqual(describe(False, 'off'),
                         '1.2.3, commit unknown, without link-time optimization, without a profile')
        if not shutil.which('git'):
            self.skipTest('git is not installed')
        git = ['git', '-C', source, '-c', 'user.name=test', '-c', 'user.email=test@example.com']
        (source / 'meson.build').write_text('first')
        for words in 'init', 'add meson.build', 'commit -m first':
            harness.run([*git, *words.split()])
        commit = harness.run([*git, 'rev-parse', '--short', 'HEAD']).stdout.strip()
        (source / 'README.md').write_text('no part of the build')
        for words in 'add README.md', 'commit -m manual':
            harness.run([*git, *words.split()])
        os.utime(program, (0, 0))
        self.assertIn(f'built before commit {commit},', describe(True, 'use'))
        os.utime(program, (2 ** 32, 2 ** 32))
        self.assertEqual(describe(True, 'use'), f'1.2.3, commit {commit}, with link-time optimization, with a profile')
        (source / 'meson.build').write_text('second')
        self.assertIn(f'commit {commit} with changes,', describe(True, 'use'))


if __name__ == '__main__':
    harness.main()
