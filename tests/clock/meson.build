# SPDX-License-Identifier: Apache-2.0
shared_module('clock', 'clock.c', name_prefix: '', override_options: ['b_sanitize=none'])
