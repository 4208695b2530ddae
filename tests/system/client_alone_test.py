# SPDX-License-Identifier: Apache-2.0
"""The client builds without broker/ and the server's libraries, and runs from any prefix."""

import os
import re
import shutil
import subprocess

import harness

PKG_CONFIG = '''#!/bin/sh
case "$*" in *yaml*|*microhttpd*|*proton*|*rabbitmq*|*criterion*) exit 1;; esac
exec pkg-config "$@"
'''
BUILD = '''
meson setup build -Dbroker=false -Dwerror=true -Ddebug=false -Doptimization=0 --prefix="$PWD/prefix" --libdir=lib
nice ninja -C build -j2 --quiet
meson install -C build --quiet
rm -r build
printf '%s\\n' 'cmake_minimum_required(VERSION 3.13)' 'project(hello C)' 'find_package(mailroom 0.2 REQUIRED)' \
    'add_executable(found hello.c)' 'target_link_libraries(found mailroom::mailroom)' > CMakeLists.txt
cmake -G Ninja -B with-cmake -DCMAKE_PREFIX_PATH="$PWD/prefix"
ninja -C with-cmake
export PKG_CONFIG_PATH="$PWD/prefix/lib/pkgconfig"
cc -o shared hello.c $(pkg-config --cflags --libs mailroom) -Wl,-rpath,"$PWD/prefix/lib"
cc -o static hello.c $(pkg-config --cflags mailroom) prefix/lib/libmailroom.a \
    $(sed -n 's/^Libs.private://p' prefix/lib/pkgconfig/mailroom.pc)
'''


class ClientAlone(harness.Case):
    def test_a_program_builds_and_publishes(self):
        cluster = self.start(1)
        source = cluster.folder / 'source'
        for name in ('proto', 'client'):
            shutil.copytree(harness.ROOT / name, source / name)
        for name in ('meson.build', 'meson_options.txt'):
            shutil.copy(harness.ROOT / name, source)
        (source / 'hello.c').write_text(re.search(r'```c\n(.*?)```', (harness.ROOT / 'README.md').read_text(), re.S)[1])
        (source / 'pkg-config').write_text(PKG_CONFIG)
        (source / 'pkg-config').chmod(0o755)
        subprocess.run(['sh', '-ec', BUILD], cwd=source, check=True, timeout=800,
                       env={**os.environ, 'PKG_CONFIG': str(source / 'pkg-config'), 'CMAKE': 'false'})
        for program in ('shared', 'static'):
            self.assertEqual(cluster.cli('', program=source / program).stdout, 'hello\n')
        self.assertIn('acked 2', cluster.cli('mailbox show greetings', program=source / 'prefix/bin/mailroom').stdout)


if __name__ == '__main__':
    harness.main()
