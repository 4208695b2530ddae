# SPDX-License-Identifier: Apache-2.0
executable('numbered', 'numbered.c', include_directories: include_directories('../../../client/include'), dependencies: mailroom)
