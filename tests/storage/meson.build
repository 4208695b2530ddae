# SPDX-License-Identifier: Apache-2.0
shared_module('storage', 'storage.c', name_prefix: '', c_args: '-U_FORTIFY_SOURCE',
  dependencies: cc.find_library('dl', required: false), override_options: ['b_sanitize=none'])
