# SPDX-License-Identifier: Apache-2.0
"""Programs that were compiled with the header of another release. client/lib/README.md has the rules."""

import functools
import re
import tempfile
from pathlib import Path

import harness
import earlier

LIBRARY = earlier.NEW_LIBRARY
HEADER = harness.ROOT / 'client/include/mailroom.h'
RELEASED = earlier.LAST.folder / 'client/include/mailroom.h'
RETIRED = 'MR_NOTICE_KEYS_UNORDERED', 'MR_IF_SUPPORTED'  # the changelog names them
# In structs that programs pass, padding follows these fields. The list must not grow.
PADDED = {'mr_publication.priority', 'mr_consumer_options.credit', 'mr_consumer_options.threads',
          'mr_exchange_options.passive', 'mr_client_counters.server', 'mr_settings.dead_letter',
          'mr_settings.declared_name'}


def code_of(header):
    text = ''.join(path.read_text() for path in [header, *header.parent.glob('mailroom/*.h')])
    return re.sub(r'/\*.*?\*/', '', text, flags=re.S)


def structs_of(header):
    """The names of the fields of each struct."""
    return {name: [re.search(r'(?<=\(\*)\w+|\w+(?=\[|$)', part.strip())[0]
                   for line in re.sub(r'\)\(.*?\)', ')', body, flags=re.S).split(';')[:-1] for part in line.split(',')]
            for name, body in re.findall(r'typedef struct (\w+) \{(.*?)\}', code_of(header), re.S)}


@functools.cache
def facts(header):
    """The compiler's numbers: STRUCT is its size, STRUCT.FIELD is (offset, size), a constant is its value."""
    constants = set(re.findall(r'\bMR_\w+', code_of(header))) - {'MR_API', 'MR_VERSION'}
    numbers = {name: (name, '0') for name in constants}
    for name, fields in structs_of(header).items():
        numbers[name] = (f'sizeof({name})', '0')
        numbers |= {f'{name}.{f}': (f'offsetof({name}, {f})', f'sizeof(({name} *)0)->{f}') for f in fields}
    lines = ''.join(f'printf("{name} %lld %lld\\n", (long long)({a}), (long long)({b}));\n'
                    for name, (a, b) in numbers.items())
    with tempfile.TemporaryDirectory() as folder:
        harness.run(['cc', '-xc', '-', '-o', f'{folder}/facts'],
                    input=f'#include <stdio.h>\n#include "{header}"\nint main(void) {{\n{lines}}}')
        rows = map(str.split, harness.run([f'{folder}/facts']).stdout.splitlines())
    return {name: (int(a), int(b)) if '.' in name else int(a) for name, a, b in rows}


def fixed_structs(header):
    """Those whose size a program relies on without telling it."""
    # These two fields point to one struct in the library's memory, and never to an array.
    code, fixed = re.sub(r'const (mr_verdict \*verdict|mr_peeked \*message);', '', code_of(header)), set()
    for name, fields in structs_of(header).items():
        in_array = re.search(rf'\b{name} (\*\w+|\w+(\[.*\])?);', code)  # or behind a pointer in another struct
        if fields[0] == 'struct_size':
            relied_on = re.search(rf'\b{name} \*(const )?\*', code)  # returned, and passed back
        else:
            relied_on = re.search(rf'(?<!const )\b{name} \*\w+[,)]', code)  # the library fills the program's
        if in_array or relied_on:
            fixed.add(name)
    return fixed


def symbols(folder):
    return harness.run(['nm', '-Dj', '--defined-only', folder / 'libmailroom.so.0']).stdout.split()


class Case(harness.Case):
    @classmethod
    def setUpClass(cls):
        earlier.LAST.build()
        super().setUpClass()


class Layouts(Case):
    def test_released_fields_and_constants_stay(self):
        now = facts(HEADER)
        structs = structs_of(RELEASED)
        then = {name: value for name, value in facts(RELEASED).items() if name not in {*structs, *RETIRED}}
        self.assertEqual({name: now.get(name) for name in then}, then)

    def test_released_functions_keep_their_types(self):
        declarations = re.findall(r'^(?:MR_API|typedef \w+ \(\*)[^;]*;', code_of(RELEASED), re.M)
        harness.run(['cc', '-fsyntax-only', '-xc', '-'], input='\n'.join([f'#include "{HEADER}"', *declarations]))

    def test_structs_in_arrays_and_those_passed_back_keep_their_size(self):
        fixed = fixed_structs(HEADER)
        self.assertLessEqual({'mr_settings', 'mr_user', 'mr_dead', 'mr_header', 'mr_user_key', 'mr_user_rule',
                              'mr_error', 'mr_receipt'}, fixed)
        then = structs_of(RELEASED)
        for name in fixed & then.keys():
            self.assertEqual(structs_of(HEADER)[name], then[name], name)
            self.assertEqual(facts(HEADER)[name], facts(RELEASED)[name], name)

    def test_padding_is_never_taken_for_a_field(self):
        now = facts(HEADER)
        for name, fields in structs_of(HEADER).items():
            if fields[0] != 'struct_size':
                continue
            places = [now[f'{name}.{field}'] for field in fields]
            starts = [offset for offset, _ in places[1:]] + [now[name]]
            padded = {f'{name}.{field}' for field, place, start in zip(fields, places, starts) if sum(place) < start}
            self.assertEqual(padded, {field for field in PADDED if field.startswith(name + '.')})

    def test_each_function_has_the_version_of_its_first_release(self):
        released = {name.split('@')[0]: name for name in symbols(earlier.LAST.built / 'client/lib')
                    if name.startswith('mr_')}
        current = re.search(r'MR_VERSION "(.*)\.', HEADER.read_text())[1]
        expected = {released.get(name, f'{name}@@MAILROOM_{current}')
                    for name in {*released, *re.findall(r'^MR_API[^(]*\b(mr_\w+)\(', code_of(HEADER), re.M)}}
        self.assertEqual({name for name in symbols(LIBRARY) if not name.startswith('MAILROOM_')}, expected)


class Programs(Case):
    shared = {}

    def compile(self, source, header, *link):
        program = self.cluster.folder / 'program'
        sanitizers = earlier.with_new_library()['LD_PRELOAD'].split()
        harness.run(['cc', '-O2', '-Wall', '-Werror', '-I', header.parent, '-o', program,
                     Path(__file__).parent / 'abi' / source, *sanitizers, *link])
        return program

    def run_with_new_library(self, *command):
        harness.run(command, env={**self.cluster.environment(), **earlier.with_new_library()})

    def test_a_program_of_the_last_release_passes_copied_settings_back(self):
        self.do('mailbox create @ --max-messages 500 --dedup-window 1h')
        program = self.compile('copies_settings.c', RELEASED, earlier.LAST.built / 'client/lib/libmailroom.so')
        self.run_with_new_library(program, self.name)
        changed, *created = (self.cluster.json('mailbox show', self.name + end)
                             for end in ('', '.edge', '.junk', '.zeros'))
        for settings in changed, *created:
            self.assertEqual([settings[key] for key in ('max_messages', 'ttl_ms', 'dedup_window_ms')],
                             [500, 60000, 3600000])
        self.assertEqual([settings['priorities'] for settings in created], [4] * 3)

    def test_a_later_program_is_refused_only_what_this_library_does_not_know(self):
        self.run_with_new_library(self.compile('later.c', HEADER, LIBRARY / 'libmailroom.so'))
        self.assertEqual(self.cluster.json('mailbox show later')['partitions'][0]['messages'], 2)


if __name__ == '__main__':
    harness.main()
