#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
# tests/run: manual
"""The C reference: it is current, it has every exported function, and what it says about callbacks is true."""

import re
import shutil
import tempfile
from pathlib import Path

import harness

MAN = harness.ROOT / 'client/man'
LIBRARY = harness.BUILD / 'client/lib'
ENTRIES = {name: text for page in harness.ROOT.glob('docs/reference/c/*.md')
           for name, text in re.findall(r'^### (mr_\w+)\n(.*?)(?=^##|\Z)', page.read_text(), re.M | re.S)}
# Valid arguments, by their type or name. Any other pointer gets zeroed memory, and any other number is 1.
ARGUMENTS = {
    'mr_client *': 'client', 'const char *': '"ttl"', 'flags': '0', 'from,': 'MR_FROM_NEW', 'address': '":a"',
    'const mr_settings *': '&settings', 'const mr_setting *': '&(mr_setting){"ttl", "1m"}', 'mr_error *': '&error',
    'const mr_consumer_options *': 'NULL', 'const mr_redrive_options *': 'NULL', 'timeout_ms': '1000',
    'const mr_access *': 'NULL', 'const mr_user_limits *': 'NULL', 'tag_names': 'NULL', 'arguments': 'NULL',
    'const char *const *': '(const char *[]){"a"}',
    'const mr_publication *': '&(mr_publication){sizeof(mr_publication)}',
    'const mr_user *': '&(mr_user){sizeof(mr_user), "a"}',
    'const mr_filter *': '&(mr_filter){sizeof(mr_filter), "a"}',
    'const mr_user_permission *': '&(mr_user_permission){"/"}',
    'const mr_vhost *': '&(mr_vhost){sizeof(mr_vhost), "a"}',
    'const mr_policy *': '&(mr_policy){sizeof(mr_policy), "a", "/", "", &settings, MR_UPDATE_TTL}',
    'const mr_full_policy *': '&(mr_full_policy){sizeof(mr_full_policy), "a", "/", "", &settings, MR_UPDATE_TTL}',
    'const mr_exchange_options *': '&(mr_exchange_options){sizeof(mr_exchange_options), "a"}',
    'const mr_binding_options *': '&(mr_binding_options){sizeof(mr_binding_options), "a", "b"}',
}
# No node listens at its address, so the first notice comes at once.
PROGRAM = '''
#include <mailroom.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static mr_client *_Atomic client;

static void ignore(void) {}

static void notice(void *ctx, int kind, const mr_error *detail) {
    mr_settings settings;
    mr_error error;
    mr_settings_init(&settings);
    while (!client)
        continue;
    CALLS
    fflush(stdout);
    _exit(0);
}

int main(int count, char **words) {
    mr_client *opened;
    if (mr_client_open(&(mr_client_options){sizeof(mr_client_options), words[1], .notice = notice}, &opened, NULL))
        return 1;
    client = opened;
    pause();
}
'''


def statement(name, label):
    """Without its links."""
    found = re.search(rf'^\*\*{label}:\*\* (.+)', ENTRIES.get(name, ''), re.M)
    return re.sub(r'[`\[]|\]\(.*?\)', '', found[1]) if found else ''


def parameters(name):
    return re.findall(r'\s*([^,]*?)(\w+)(\[.*?\])?(?:,|$)', re.search(r'\((.*?)\);', ENTRIES[name], re.S)[1])


def argument(kind, name, array):
    if array or kind == 'char *':
        return 'calloc(1, 4096)'
    if kind == 'int ':
        return '0'
    if known := ARGUMENTS.get(name) or ARGUMENTS.get(kind):
        return known
    return 'calloc(1, 4096)' if '*' in kind else f'({kind})ignore' if kind.startswith('mr_') else '1'


class Reference(harness.Case):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_the_pages_are_current(self):
        harness.run([MAN / 'write-reference', '--check'])

    def test_each_exported_function_has_its_result_ownership_and_threads(self):
        listed = set(re.findall(r'\b(mr_\w+);', (harness.ROOT / 'client/lib/exports.map').read_text()))
        symbols = harness.run(['nm', '-Dj', '--defined-only', LIBRARY / 'libmailroom.so']).stdout
        exported = set(re.findall(r'^mr_\w+', symbols, re.M))  # also those that only the pattern names
        self.assertLessEqual({'mr_ack'}, listed & exported)
        self.assertEqual([(name, label) for name in sorted(listed | exported)
                          for label in ('Returns', 'Ownership', 'Threads') if not statement(name, label)], [])

    def test_a_function_whose_signature_does_not_tell_needs_a_statement(self):
        shutil.copytree(harness.ROOT / 'client/include', self.folder / 'include')
        header = self.folder / 'include/mailroom.h'
        text = header.read_text()
        for label, comment, declaration in (('Returns', '', 'size_t mr_new(int number)'),
                                            ('Ownership', '\n * Returns: a name.', 'char *mr_new(int number)'),
                                            ('Ownership', '', 'void mr_new(void **made)'),
                                            ('Threads', '', 'void mr_new(mr_consumer *consumer)')):
            header.write_text(text.replace('#define MR_TIMEOUT_DEFAULT',
                                           f'/* New.{comment} */\nMR_API {declaration};\n\n#define MR_TIMEOUT_DEFAULT'))
            result = harness.run([MAN / 'from-header', header, MAN / 'mailroom.3.in', self.folder / 'man'], check=False)
            self.assertEqual(result.returncode, 1)
            self.assertIn(f'mr_new needs a line "{label}:', result.stderr)

    def test_calls_on_a_client_work_in_a_callback_exactly_if_their_entry_says_so(self):
        names = [name for name in ENTRIES if re.search(r'^int mr_\w+\(mr_client \*', ENTRIES[name], re.M)
                 and parameters(name)[-1][1] == 'error' and name != 'mr_client_drain_async']
        names.append('mr_client_drain_async')  # the client accepts nothing after it
        calls = [f'printf("%s\\n", mr_error_name({name}({", ".join(argument(*one) for one in parameters(name))})));'
                 for name in names]
        program = self.folder / 'calls'
        harness.run(['cc', '-I', harness.ROOT / 'client/include', '-x', 'c', '-', '-o', program, '-L', LIBRARY,
                     f'-Wl,-rpath,{LIBRARY}', '-lmailroom'], input=PROGRAM.replace('CALLS', '\n'.join(calls)))
        results = dict(zip(names, harness.run([program, f'ipc://{self.folder}/none']).stdout.split(), strict=True))
        expected = {name: 'OK' if statement(name, 'Threads').startswith('Any, also in a callback') else 'USAGE'
                    for name in names}
        expected |= {'mr_client_count': 'INVALID', 'mr_reply_async': 'INVALID'}  # a zeroed struct, and a zeroed request
        self.assertGreater(len(names), 100)
        self.maxDiff = None
        self.assertEqual(results, expected)


if __name__ == '__main__':
    harness.main()
