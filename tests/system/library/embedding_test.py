# SPDX-License-Identifier: Apache-2.0
# tests/run: default
"""The library inside a program that has signals, limits, children and plugins of its own: tests/long/embedding/."""

import shutil

import harness

PROGRAMS = harness.BUILD / 'tests/long/embedding'
PASSWORD = 'correct horse battery'


class Host(harness.Case):
    shared = dict(count=1, tls=True)

    def passes(self, program, argument):
        harness.run([PROGRAMS / program, argument], env=self.cluster.environment(), cwd=self.cluster.folder,
                    timeout=600)

    def test_it_dials_while_the_credentials_are_absent(self):
        shutil.copy(self.cluster.admin.credentials, self.cluster.folder / 'absent.credentials')
        self.passes('guest', 'credentials_absent')

    def test_a_relative_path_survives_chdir(self):
        self.passes('guest', 'changed_folder')
        self.passes('guest', 'changed_folder_ipc')

    def test_credentials_come_from_memory(self):
        self.passes('guest', 'credentials_text')

    def test_sizes_may_be_null(self):
        self.passes('guest', 'null_sizes')

    def test_a_turn_does_not_stretch_a_password(self):
        self.cluster.cli('user create ann --password --observe', input=PASSWORD + '\n')
        path = self.cluster.folder / 'password.credentials'
        path.touch(0o600)
        path.write_text(f'cluster test\nuser ann\npassword {PASSWORD}\n' + (self.cluster.secure / 'ca.crt').read_text())
        harness.until(lambda: self.cluster.cli('mailbox list', env={'MAILROOM_CREDENTIALS': str(path)}), 'the login')
        self.passes('guest', 'password_in_turn')

    def test_no_thread_takes_signals_with_a_borrowed_loop(self):
        self.passes('guest', 'signals')

    def test_a_cancelled_thread_finishes_its_call(self):
        self.passes('guest', 'cancel')

    def test_too_few_threads_are_an_error(self):
        self.passes('guest', 'few_threads')

    def test_too_few_descriptors_are_an_error(self):
        self.passes('guest', 'few_descriptors')

    def test_too_little_address_space_is_an_error(self):
        self.passes('guest', 'little_address_space')

    def test_a_connection_that_closes_late_is_freed(self):
        self.passes('guest', 'slow_close')

    def test_a_child_has_only_the_descriptors_of_the_program(self):
        self.passes('guest', 'fork_connected')

    def test_a_child_has_no_socket_that_is_still_connecting(self):
        self.passes('guest', 'fork_connecting')

    def test_fork_handlers_of_the_program_may_use_the_library(self):
        self.passes('guest', 'fork_handlers')

    def test_a_plugin_with_the_shared_library_is_unloaded(self):
        self.passes('loader', PROGRAMS / 'plugin_shared.so')

    def test_a_plugin_with_the_static_library_is_unloaded(self):
        self.passes('loader', PROGRAMS / 'plugin_static.so')


if __name__ == '__main__':
    harness.main()
