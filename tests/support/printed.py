# SPDX-License-Identifier: Apache-2.0
"""Compares the output that the manual shows with real output.

In a block after <!-- prints -->, "..." stands for any text within a line.
After <!-- prints like -->, numbers and the widths of columns may differ too.
"""

import re


def pattern(shown, exact):
    expression = re.escape(shown).replace(re.escape('...'), '.*')
    if not exact:
        expression = re.sub(r'\d+', r'\\d+', expression)
        expression = re.sub(r'(\\ )+', ' +', expression)
    return '(?m:^)' + expression


def patterns(page):
    """One pattern for each block. Programs in the background may print other lines between those of a block."""
    blocks = re.findall(r'<!-- prints( like)? -->\n```text\n(.*?)```', page, re.S)
    if len(blocks) != page.count('<!-- prints'):
        raise ValueError('a mark "prints" has no block of text')
    return ['(?s:.*?)'.join(pattern(line, exact=not like) for line in shown.splitlines(keepends=True))
            for like, shown in blocks]
