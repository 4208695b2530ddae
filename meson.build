# SPDX-License-Identifier: Apache-2.0
project('mailroom', 'c',
  version: '0.3.0',
  license: 'Apache-2.0',
  meson_version: '>= 1.0',
  default_options: ['c_std=gnu11', 'warning_level=2', 'buildtype=debugoptimized'])

cc = meson.get_compiler('c')
fs = import('fs')
add_project_arguments(
  cc.get_supported_arguments('-D_GNU_SOURCE', '-Wshadow', '-Wstrict-prototypes', '-Wmissing-prototypes',
    '-Wno-missing-field-initializers', '-Wno-unused-parameter', '-fvisibility=hidden', '-fno-omit-frame-pointer',
    # fences, which gcc's ThreadSanitizer does not know, are used between processes only
    '-Wno-tsan'),
  language: 'c')

if get_option('fuzz')
  add_project_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

dep_nng = cc.find_library('nng', has_headers: ['nng/nng.h'])
dep_protobuf = dependency('libprotobuf-c')
dep_isal = dependency('libisal')
dep_xxhash = dependency('libxxhash')
dep_sodium = dependency('libsodium')
dep_jansson = dependency('jansson')
dep_curses = dependency('ncursesw')
dep_gnutls = dependency('gnutls', version: '>= 3.7.2')
dep_threads = dependency('threads')

root = get_option('broker') ? include_directories('.', 'proto', 'broker') : include_directories('.', 'proto')

# One static library for each folder, lowest first. A folder may include only the folders
# named in its own meson.build; tests/include_directions checks this.
subdir('proto')
subdir('client')
if get_option('broker')
  subdir('broker')
  if get_option('tests').allowed()
    subdir('tests')
  endif
endif
