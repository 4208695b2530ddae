# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""The library as its users get it, by the lines of docs/library.md: built without the server, installed and moved,
or as a subproject. Every example is built against the installed copy, and runs."""

import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import harness

PAGE = (harness.ROOT / 'docs/library.md').read_text().split('## Install and build')[1]
HELLO = re.search(r'<!-- write hello.c -->\n```c\n(.*?)```', (harness.ROOT / 'README.md').read_text(), re.S)[1]
EXAMPLES = sorted(path for path in (harness.ROOT / 'client/examples').iterdir() if path.name != 'meson.build')
QUICKLY = '-Dwerror=true -Ddebug=false -Doptimization=0'
OF_THE_SERVER = '*yaml*|*microhttpd*|*proton*|*rabbitmq*|*seccomp*|*criterion*|*libuv*'
OF_THE_COMMAND_LINE = '*jansson*|*curses*|*pcre*'


def documented(text):
    """The first block of the page that contains the text."""
    return next(block for block in re.findall(r'```\w+\n(.*?)```', PAGE, re.S) if text in block)


def copy_sources(folder):
    for name in ('proto', 'client'):
        shutil.copytree(harness.ROOT / name, folder / name)
    for name in ('meson.build', 'meson_options.txt'):
        shutil.copy(harness.ROOT / name, folder)


class Case(harness.Case):
    shared = {}

    @classmethod
    def shell(cls, script, folder, hidden='nothing'):
        """pkg-config does not find the packages that match `hidden`."""
        wrapper = cls.cluster.folder / 'pkg-config'
        wrapper.write_text(f'#!/bin/sh\ncase "$*" in {hidden}) exit 1;; esac\nexec pkg-config "$@"\n')
        wrapper.chmod(0o755)
        changes = dict(HOME=str(cls.home), PKG_CONFIG=str(wrapper), CMAKE='false', PKG_CONFIG_PATH=None,
                       LD_LIBRARY_PATH=None)
        return harness.run(['bash', '-ec', script], cwd=folder, env=harness.merged(os.environ, changes), timeout=800)

    def project(self, source=HELLO):
        folder = self.cluster.folder / self.name
        folder.mkdir()
        (folder / 'program.c').write_text(source)
        return folder

    def environment(self):
        return harness.merged(self.cluster.environment(), {'LD_LIBRARY_PATH': None})

    def says_hello(self, program, shared):
        self.assertEqual(harness.run([program], env=self.environment()).stdout, 'hello\n')
        needed = harness.run(['ldd', program], env=self.environment()).stdout
        self.assertEqual([str(self.cluster.folder) in line for line in needed.split('\n') if 'libmailroom' in line],
                         [True] * shared)


class Subproject(Case):
    def test_a_wrap_provides_both_libraries_and_builds_nothing_else(self):
        folder = type(self).home = self.project()
        copy_sources(folder / 'subprojects/mailroom')
        (folder / 'subprojects/mailroom.wrap').write_text(documented('[provide]'))
        line = documented("dependency('mailroom')")
        static = line.replace("'program'", "'static'").replace("'mailroom'", "'mailroom', static: true")
        (folder / 'meson.build').write_text(f"project('user', 'c', default_options: 'c_std=c99')\n{line}{static}")
        self.shell(f'meson setup build {QUICKLY} --force-fallback-for=mailroom; ninja -C build', folder,
                   f'{OF_THE_SERVER}|{OF_THE_COMMAND_LINE}')
        self.says_hello(folder / 'build/program', shared=True)
        self.says_hello(folder / 'build/static', shared=False)
        self.assertEqual([path.name for path in (folder / 'build/subprojects/mailroom/client').iterdir()
                          if path.is_dir()], ['lib'])


class Installed(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        source, cls.home = cls.cluster.folder / 'source', cls.cluster.folder / 'first-home'
        copy_sources(source)
        cls.shell(documented('meson install').replace('-Dbroker', QUICKLY + ' -Dbroker'), source, OF_THE_SERVER)
        shutil.rmtree(source)
        cls.home = cls.home.rename(cls.cluster.folder / 'moved-home')
        cls.prefix = cls.home / '.local'

    def user_shell(self, script, folder):
        return self.shell(documented('export PKG_CONFIG_PATH') + script, folder)

    def test_pkg_config(self):
        folder = self.project()
        for text, shared in (('-rpath', True), ('static_libs', False)):
            self.user_shell(documented(text), folder)
            self.says_hello(folder / 'program', shared)

    def test_cmake(self):
        folder, lines = self.project(), documented('find_package')
        static = lines.replace('(program', '(static').replace('::mailroom', '::static')
        start = 'cmake_minimum_required(VERSION 3.13)\nproject(user C)\n'
        (folder / 'CMakeLists.txt').write_text(start + lines + static)
        self.shell('cmake -G Ninja -B build -DCMAKE_PREFIX_PATH=$HOME/.local; ninja -C build', folder)
        self.says_hello(folder / 'build/program', shared=True)
        self.says_hello(folder / 'build/static', shared=False)

    def test_the_first_program_frees_everything(self):
        folder = self.project()
        self.user_shell(documented('-rpath').replace('cc ', 'cc -fsanitize=leak '), folder)
        harness.run([folder / 'program'], env={**self.environment(), 'LD_PRELOAD': '', 'LSAN_OPTIONS': 'use_stacks=0'})

    def test_each_header_is_clean_in_c89_and_cpp20(self):
        headers = list((self.prefix / 'include').rglob('*.h'))
        self.assertEqual(len(headers), len(list((harness.ROOT / 'client/include').rglob('*.h'))))
        for header in headers:
            program = f'#include "{header}"\nvoid f(mr_settings *s) {{ mr_settings_init_stream(s); }}\n'
            for compiler in ('cc -xc -std=c89', 'c++ -xc++ -std=c++20'):
                harness.run(f'{compiler} -pedantic -Wall -Wextra -Werror -fsyntax-only -'.split(), input=program)

    def test_the_command_line_runs(self):
        self.cluster.cli('cluster status', program=self.prefix / 'bin/mailroom', env={'LD_LIBRARY_PATH': None})

    def test_man_describes_every_function(self):
        symbols = harness.run(['nm', '-Dj', '--defined-only', self.prefix / 'lib/libmailroom.so']).stdout
        functions = re.findall(r'^(mr_\w+)', symbols, re.M)
        shown = self.user_shell(f'MANWIDTH=100 man --warnings mailroom.3 {" ".join(functions)}', self.home)
        self.assertEqual(shown.stderr, '')
        overview, *pages = (' '.join(page.split()) for page in re.split(r'^NAME$', shown.stdout, flags=re.M)[1:])
        header = ''.join(path.read_text() for path in (self.prefix / 'include').rglob('*.h'))
        for name, page in zip(functions, pages, strict=True):
            declaration = re.search(rf'^MR_API ([^(]*\b{name}\(.*?;)', header, re.M | re.S)
            comment = re.findall(r'^/\*(.*?)\*/', header[:declaration.start()], re.M | re.S)[-1]
            self.assertIn(' '.join(declaration[1].split()), page)
            self.assertRegex(page, r' RETURN VALUE \S.* OWNERSHIP \S.* THREADS \S', name)
            text = re.sub(r'\W', '', page.split('DESCRIPTION')[1]).lower()
            for part in re.split(r'\n \* (?:Returns:|Ownership:|Threads:|(?=  MR_E))', comment):
                self.assertIn(re.sub(r'\W', '', part).lower(), text, name)
            self.assertIn(f'{name}(3)', overview)
        self.assertIn('deliver it this long after it was stored', pages[functions.index('mr_publish')])
        self.assertIn('Every message is delivered at least once', overview)

    def example(self, name):
        """Builds it; returns the program."""
        line = documented('-rpath').replace('program.c', f'-Wall -Werror ~/.local/share/doc/mailroom/examples/{name}')
        program = self.cluster.folder / Path(name).stem
        if name.endswith('.cpp'):
            line = line.replace('cc ', 'c++ ')
        if name == 'libuv.c':
            line = line.replace('--libs mailroom', '--libs mailroom libuv')
        if not program.exists():
            self.user_shell(line.replace('-o program', f'-o {program}'), self.home)
        return program

    def run_example(self, name, *words):
        return harness.run([self.example(name), *words], env=self.environment()).stdout

    def start_example(self, name, *words, **options):
        return self.cluster.spawn([self.example(name), *words], env={'LD_LIBRARY_PATH': None}, **options)

    def subscription(self):
        return self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]

    def stop(self, process, acked, number=signal.SIGTERM):
        """Returns its output."""
        process.send_signal(number)
        output = process.communicate(timeout=harness.PATIENCE)[0]
        self.assertEqual((process.returncode, self.subscription()['acked']), (0, acked))
        return output

    def test_every_consumer_creates_or_accepts_its_mailbox_and_ends_with_it(self):
        def started(*command):
            program = self.start_example(*command, stderr=subprocess.PIPE)
            harness.until(lambda: self.subscription()['consumers'])
            return program

        for path in (path for path in EXAMPLES if 'mr_consumer_open' in path.read_text()):
            for options in (None, '--ack-timeout 5m'):
                with self.subTest(example=path.name, options=options):
                    if options:
                        self.cluster.cli(f'mailbox create {options}', self.name)
                    program = started(path.name, self.name, *([1] if path.stem == 'prefork' else []))
                    self.cluster.cli('mailbox delete', self.name)
                    self.assertRegex(program.communicate(timeout=harness.PATIENCE)[1], 'deleted|not found')
                    self.assertEqual(program.returncode, 1)

    def test_every_example_has_a_test(self):
        self.assertEqual([path.name for path in EXAMPLES if not hasattr(self, f'test_example_{path.stem}')], [])

    def test_example_publish(self):
        self.run_example('publish.c', self.name, 500)
        self.assertEqual(self.subscription()['published'], 500)

    def test_example_consume(self):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.cli('publish --lines', self.name, input='job\n' * 500)
        consumer = self.start_example('consume.c', self.name)
        harness.until(lambda: self.subscription()['acked'] == 500)
        self.assertEqual(self.stop(consumer, 500, signal.SIGINT).count('job'), 500)

    def test_example_worker(self):
        worker = self.start_example('worker.c', self.name)
        harness.until(self.subscription)
        late = self.cluster.folder / 'late'
        self.cluster.cli('publish', self.name, late, '/dev/null', '')
        dead, = harness.until(lambda: self.cluster.consume(f'{self.name}.aside', 1))
        self.assertEqual((dead['body'], dead['deaths'][0]['reason']), ('', 'rejected'))
        self.assertEqual(next(worker.stdout), '/dev/null: 0 lines (attempt 1)\n')
        late.touch()
        self.assertRegex(next(worker.stdout), r'late: 0 lines \(attempt (?!1\))')

    def test_example_pool(self):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.cli('publish --lines', self.name, input='200\n' * 8)
        pool = self.start_example('pool.c', self.name)
        began = 0
        while began < 8:
            began += next(pool.stdout).startswith('began')
        self.stop(pool, 8)

    def test_example_request(self):
        self.cluster.cli('mailbox create', self.name)
        self.cluster.background('consume --exec cat --reply', self.name)
        self.assertEqual(self.run_example('request.c', self.name, 'abc', 'hello'), 'abc\nhello\n')
        self.assertNotIn('amq.gen', self.cluster.cli('mailbox list').stdout)

    def test_example_reply(self):
        self.cluster.cli('mailbox create', self.name)
        self.start_example('reply.c', self.name)
        self.assertEqual(self.run_example('request.c', self.name, 'abc', 'hello'), '3 bytes\n5 bytes\n')

    def test_example_libuv(self):
        self.cluster.cli('mailbox create --dead-letter ""', self.name)
        self.cluster.cli('publish', self.name, 'no request')
        server = self.start_example('libuv.c', self.name)
        self.assertEqual(self.run_example('request.c', self.name, *['abc', 'hello'] * 10), '3 bytes\n5 bytes\n' * 10)
        self.stop(server, 20)
        self.assertEqual(self.subscription()['dead'], 1)

    def test_example_prefork(self):
        def answering():
            return set(re.findall(r'^3 bytes, says process (\d+)$',
                                  self.run_example('request.c', self.name, *['abc'] * 6), re.M))

        def three_that_answer(*gone):
            return harness.until(lambda: len(found := answering()) == 3 and found.isdisjoint(gone) and found)

        self.cluster.cli('mailbox create', self.name)
        server = self.start_example('prefork.c', self.name, 3)
        killed = three_that_answer().pop()
        os.kill(int(killed), signal.SIGKILL)
        children = three_that_answer(killed)
        requests = self.subscription()['published']
        harness.until(lambda: self.subscription()['acked'] == requests)
        self.stop(server, requests)
        self.assertEqual([child for child in children if os.path.exists(f'/proc/{child}')], [])

    def test_example_handles(self):
        self.cluster.cli('mailbox create --max-deliveries 3 --dead-letter ""', self.name)
        self.cluster.cli('publish', self.name, 'no number', '12')
        program = self.start_example('handles.cpp', self.name, stderr=subprocess.STDOUT)
        harness.until(lambda: (state := self.subscription())['dead'] == state['acked'] == 1)
        self.assertEqual(sorted(self.stop(program, 1).splitlines()), ['144'] + ['job failed: stoi'] * 3)


if __name__ == '__main__':
    harness.main()
