#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The manual as a text: generated pages, configuration keys, links, and where history may stand."""

import re

import harness

README = harness.ROOT / 'README.md'
PAGES = [README, *sorted(harness.ROOT.glob('docs/**/*.md'))]
CHANGELOG = harness.ROOT / 'CHANGELOG.md'
WORDS_MAX = 70_000
FOR_DEVELOPERS = [path for top in ('broker', 'client', 'deploy', 'proto', 'tests')
                  for path in harness.ROOT.glob(f'{top}/**/README.md') if 'node_modules' not in path.parts]


def prose(path):
    return re.sub(r'^```.*?^```', '', path.read_text(), flags=re.M | re.S)


def anchors(path):
    headings = re.findall(r'^#+ (.*)', prose(path), re.M)
    return {re.sub(r'[^\w -]', '', heading.lower()).replace(' ', '-') for heading in headings}


def keys(path=()):
    """An unknown key makes the program list the valid ones of its section."""
    text = ''.join(f'{{{name}: ' for name in (*path, 'nonsense')) + '1' + '}' * (len(path) + 1)
    errors = harness.run([harness.MAILROOMD, '--check-config', '/dev/stdin'], input=text, check=False).stderr
    listed = re.search(r"unknown key 'nonsense', expected one of (.*)", errors)
    return [key for name in listed[1].split(', ') for key in keys((*path, name))] if listed else ['.'.join(path)]


class Manual(harness.Case):
    def test_generated_pages_are_current(self):
        harness.run([harness.ROOT / 'client/man/write-pages', '--check', harness.MAILROOM])

    def test_each_configuration_key_has_a_sentence(self):
        page = prose(harness.ROOT / 'docs/reference/configuration.md')
        rows = re.findall(r'^\| (`.*?`): .*? \| [^|]{20,}\. \|$', page, re.M)
        self.assertCountEqual(re.findall(r'`(.*?)`', ''.join(rows)), keys(), 'see client/man/mailroomd.8')

    def test_the_manual_stays_short(self):
        """Counts as `wc -w` does. The C reference is generated from the headers."""
        pages = [page for page in PAGES if not page.is_relative_to(harness.ROOT / 'docs/reference/c')]
        words = sum(len(page.read_text().split()) for page in pages)
        self.assertLessEqual(words, WORDS_MAX, 'add a sentence only if users must act differently, or cut another')

    def test_links_lead_somewhere(self):
        broken = []
        for page in [*PAGES, CHANGELOG, *FOR_DEVELOPERS]:
            for name, anchor in re.findall(r'\]\((?!\w+:)([^)#\s]*)#?([^)\s]*)\)', prose(page)):
                target = page.parent / name if name else page
                if not target.exists() or anchor and anchor not in anchors(target):
                    broken.append(f'{page.relative_to(harness.ROOT)}: {name}#{anchor}')
        self.assertEqual(broken, [])

    def test_users_are_not_sent_to_the_pages_for_developers(self):
        found = []
        for page in PAGES:
            text = re.sub(r'(?m)^\| change it \|.*', '', prose(page))
            links = re.findall(r'\]\(([^)#\s]*README\.md)', '' if page.name == 'contributing.md' else text)
            found += [f'{page.name}: {link}' for link in links if (page.parent / link).resolve() != README]
        self.assertEqual(found, [], 'move that text to docs/reference')

    def test_the_c_programs_compile_without_warnings(self):
        programs = [text for page in PAGES for text in re.findall(r'```c\n(.*?)```', page.read_text(), re.S)
                    if 'int main' in text]
        self.assertGreater(len(programs), 5)
        for text in programs:
            harness.run(['cc', '-Wall', '-Wextra', '-Werror', '-O2', '-I', harness.ROOT / 'client/include',
                         '-x', 'c', '-c', '-o', '/dev/null', '-'], input=text)

    def test_the_terms_that_readers_search_for_are_in_headings(self):
        headings = ' '.join(' '.join(anchors(page)) for page in PAGES)
        terms = 'rollback', 'split-brain', 'backpressure', 'poison', 'idempotent', 'dead-letter-queue'
        terms += 'repartition', 'lost-administrator'
        self.assertEqual([term for term in terms if term not in headings], [])

    def test_only_upgrading_speaks_of_earlier_releases(self):
        current = re.escape(harness.run([harness.MAILROOM, '--version']).stdout.split()[1])
        history = re.compile(rf'(?<![\d.])(?!{current})0\.\d+\.\d+(?!\.?\d)|'
                             r'\b(releases?|before|until|since)\s+0\.\d\b(?! s)|'
                             r'\b(earlier|older|previous)\s+(release|librar|version)', re.I)
        # the benchmark names what it has run
        measured = re.compile(r'^\| mailroom \| [\d.]+ \| synced|^mailroom is [\d.]+, commit ', re.M)
        found = [f'{page.name}: {match[0]}' for page in PAGES if page.name != 'upgrading.md'
                 for match in history.finditer(measured.sub('', page.read_text()))]
        self.assertEqual(found, [], 'move these remarks to CHANGELOG.md')


if __name__ == '__main__':
    harness.main()
