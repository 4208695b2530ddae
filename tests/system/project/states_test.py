# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The table of states is their only home in C, and the manual agrees with it."""

import re

import harness

TABLE = 'proto/model/status/states.h'
ROWS = re.findall(r'X\(\w+,\s+"([^"]+)",\s+(\w+),\s+"(.*?)"', (harness.ROOT / TABLE).read_text().replace('\\\n', ''))
KINDS_OF_EVENTS = {'proto/base/events.h', 'client/json/events.c'}


class States(harness.Case):
    def test_no_other_file_spells_a_state(self):
        """Single words, such as "ready", are also keys of JSON. And "dead-letter" is also a setting."""
        words = {f'"{word}"' for word, _, _ in ROWS if '-' in word} - {'"dead-letter"'}
        spelling = {str(path.relative_to(harness.ROOT)) for top in ('broker', 'client', 'proto')
                    for path in (harness.ROOT / top).rglob('*.[ch]')
                    if words.intersection(re.findall(r'(?s)/\*.*?\*/|"[a-z-]+"', path.read_text()))}
        self.assertEqual(spelling - KINDS_OF_EVENTS, {TABLE})

    def test_the_manual_lists_them(self):
        page = (harness.ROOT / 'docs/reference/states.md').read_text()
        self.assertEqual([word for word, _, label in ROWS if label and f'`{word}`' not in page], [])
        waits = page.split('## Why messages wait')[1].split('\n## ')[0]
        self.assertEqual(re.findall(r'^\| `(.*?)`', waits, re.M), [word for word, kind, _ in ROWS if kind == 'WAIT'])


if __name__ == '__main__':
    harness.main()
