# SPDX-License-Identifier: Apache-2.0
"""Compares the medians of the rounds with the goals, and makes the manual's table."""

import compare_report as report

from features.rows import RATIO_MAX, Row
from features.runner import ROWS

Rounds = list[dict[str, float]]


def share(rounds: Rounds, figure: str) -> float:
    """Of the figure's goal. Above 1, the goal is missed."""
    goal = report.median(rounds, f'{figure}_max')
    return report.median(rounds, figure) / goal if goal else 0


def worst_share(rounds: Rounds) -> float:
    return max(share(rounds, 'ratio'), share(rounds, 'growth'))


def missed(workloads: dict[str, report.Contenders]) -> list[str]:
    return [f'{title}: {figure}' for title, row in workloads.items() for figure in ('ratio', 'growth')
            if share(row['mailroom'], figure) > 1]


def cell(rounds: Rounds, figure: str) -> str:
    text = report.number(report.median(rounds, figure))
    return f'**{text}**' if share(rounds, figure) > 1 else text


def goal_cell(row: Row) -> str:
    if row.growth_max:
        return f'growth {row.growth_max:g}'
    return f'{row.ratio_max or RATIO_MAX:g}' if row.reference and not row.is_slow_on_purpose else ''


def manual_table(workloads: dict[str, report.Contenders]) -> str:
    """The rows with goals of their own, and the worst of the others. KeyError: the run lacks a row."""
    rounds = {row: workloads[row.title]['mailroom'] for row in ROWS}
    ranked = sorted(ROWS, key=lambda row: worst_share(rounds[row]))
    named = {row.name.partition(':')[0]: row for row in ranked if row.ratio_max or row.growth_max}
    others = [row for row in ranked if not row.ratio_max and not row.growth_max]
    return report.table(['feature', 'ratio', 'growth', 'goal'],
                        ([row.title, cell(rounds[row], 'ratio'), cell(rounds[row], 'growth'), goal_cell(row)]
                         for row in [*sorted(named.values(), key=ROWS.index), others[-1]]))
