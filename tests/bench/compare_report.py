# SPDX-License-Identifier: Apache-2.0
"""The tables and the chart of `compare`."""

import math
import statistics
from collections.abc import Iterable, Sequence
from html import escape

# part -> workload -> contender -> the figures of each round
Runs = dict[str, dict[str, dict[str, list[dict[str, float]]]]]
OVER_AMQP, OTHER_BUILD = ' over AMQP', 'other build'
LIBRARY = 'The C library, with TLS'
KEYS = 'Ordered keys'
COLUMNS = {
    'Idle': {'percent': '% of a core, per node', 'wakeups': 'wake-ups a second', 'rss': 'sum of RSS, MB',
             'pss': 'PSS, MB', 'anonymous': 'anonymous, MB'},
    'Load': {'rate': 'per second', 'cpu': 'server CPU, us each', 'p50': 'median ms', 'p99': 'p99 ms'},
    'AMQP 1.0': {'rate': 'per second', 'cpu': 'CPU of the amqp process, us each'},
    'Repeated declarations': {'share': 'times as long as a synced publish', 'declaration': 'declaration, ms',
                              'publish': 'publish, ms'},
    'Scale': {'few': 'server CPU beside few, us', 'many': 'beside many, us', 'growth': 'growth'},
    'Wide fan-out': {'ms': 'until the confirm, ms', 'cpu': 'server CPU, ms', 'memory': 'most anonymous memory, MB'},
    'Clients that lose their node': {'first': 'server CPU at first, s', 'again': 'again, s', 'growth': 'growth'},
    'Front processes': {'busiest': 'CPU of the busiest, us a message', 'all': 'of all, us'},
    'Neighbours': {'p50': 'median wait, ms', 'longest': 'longest, ms'},
    'Stalls': {'ms': 'longest wait, ms', 'worst': 'in the worst run', 'disk': 'longest bare sync, ms'},
    'A silent node': {'job': 'held job, s (one run)', 'credit': 'credit, s', 'role': 'role, s',
                      'auto-delete': 'auto-delete queue, s', 'reply': 'reply queue, s'},
    'A silent network': {'service': 'until the delivery, s (one run)'},
    'A sick node': {'sick': 'jobs a second (one run)', 'dead': 'beside a dead node', 'share': 'sick / dead'},
    'Storage': {'figure': 'one run'},
}
COLUMNS['Dispatch'] = COLUMNS[KEYS] = COLUMNS[LIBRARY] = COLUMNS['Load']


def median(runs: list[dict[str, float]], figure: str) -> float:
    return statistics.median(run.get(figure, 0) for run in runs) if runs else 0


def number(value: float) -> str:
    return '' if not value else f'{value:,.0f}' if value >= 100 else f'{value:.3g}'


def cell(runs: list[dict[str, float]], figure: str) -> str:
    return number(max(run['ms'] for run in runs) if figure == 'worst' else median(runs, figure))


def spread(values: Sequence[float]) -> str:
    low, high = number(min(values, default=0)), number(max(values, default=0))
    return f' ({low or 0} to {high})' if low != high else ''


def cell_with_spread(runs: list[dict[str, float]], figure: str) -> str:
    return cell(runs, figure) + spread([run.get(figure, 0) for run in runs])


def table(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Leaves out empty columns."""
    columns = [(head, '---', *cells) for head, *cells in zip(heads, *rows) if any(cells)]
    return ''.join(f'| {" | ".join(row)} |\n' for row in zip(*columns))


def our_runs(contenders: dict[str, list[dict[str, float]]], peer: str) -> list[dict[str, float]]:
    """Those to compare with the peer's; against RabbitMQ, with the same client if that was run."""
    if peer not in contenders or peer.startswith('mailroom'):
        return []
    same_client = peer == 'RabbitMQ' or peer.endswith(OVER_AMQP)
    if same_client and 'mailroom' + OVER_AMQP in contenders:
        return contenders['mailroom' + OVER_AMQP]
    return contenders.get('mailroom', [])


def advantage(contenders: dict[str, list[dict[str, float]]], peer: str) -> float:
    """How many times better mailroom is. 0: unknown."""
    ours = our_runs(contenders, peer)
    return median(ours, 'score') / median(contenders[peer], 'score') if ours else 0


def ratio_cell(contenders: dict[str, list[dict[str, float]]], peer: str) -> str:
    """The range is that of the ratios within each round."""
    ratio = advantage(contenders, peer)
    rounds = zip(our_runs(contenders, peer), contenders.get(peer, []))
    text = f'**{number(ratio)}**' if 0 < ratio < 1 else number(ratio)
    return text + spread([ours['score'] / theirs['score'] for ours, theirs in rounds if theirs.get('score')])


def part_table(part: str, workloads: dict[str, dict[str, list[dict[str, float]]]]) -> str:
    if part.startswith('Everyday'):
        names = list(next(iter(workloads.values())))
        peers = [name for name in names if name != 'mailroom']
        return table(['per second', *names, *(f'ratio to {peer}' for peer in peers)],
                     ([title, *(cell_with_spread(row.get(name, []), 'score') for name in names),
                       *(ratio_cell(row, peer) for peer in peers)] for title, row in workloads.items()))
    first, *others = COLUMNS[part]
    return table(['workload', 'broker', *COLUMNS[part].values(), 'ratio'],
                 ([title if i == 0 else '', name, cell_with_spread(row[name], first),
                   *(cell(row[name], figure) for figure in others), ratio_cell(row, name)]
                  for title, row in workloads.items() for i, name in enumerate(row)))


def ratios(runs: Runs) -> list[tuple[str, str, float]]:
    return [(part, f'{title}: {peer}', advantage(row, peer)) for part, workloads in runs.items()
            for title, row in workloads.items() for peer in row if advantage(row, peer)]


def markdown(runs: Runs) -> str:
    return ''.join(f'\n### {part}\n\n{part_table(part, workloads)}' for part, workloads in runs.items())


def chart(runs: Runs) -> str:
    """One bar for each ratio, on a logarithmic scale."""
    def x(ratio: float) -> int:
        return round(590 + 50 * math.log2(min(max(ratio, 1 / 8), 40)))

    def text(left: int, top: int, words: str, anchor: str = 'start', weight: str = 'normal') -> str:
        return f'<text x="{left}" y="{top}" text-anchor="{anchor}" font-weight="{weight}">{escape(words)}</text>'

    shapes, y, heading = [text(x(1), 18, 'How many times better mailroom is', 'middle', 'bold')], 36, ''
    for part, what, ratio in ratios(runs):
        if part != heading:
            heading, y = part, y + 26
            shapes.append(text(430, y, part, 'end', 'bold'))
        y += 17
        left, right = sorted((x(1), x(ratio)))
        shapes += [text(430, y, what, 'end'), text(right + 5, y, number(ratio)),
                   f'<rect x="{left}" y="{y - 10}" width="{right - left}" height="12" '
                   f'fill="{"#2b6cb0" if ratio >= 1 else "#dd6b20"}"/>']
    grid = [f'<path d="M{x(tick)} 44V{y + 8}" stroke="{"#333" if tick == 1 else "#e4e4e4"}"/>' +
            text(x(tick), 38, f'{tick:g}', 'middle') for tick in (0.25, 0.5, 1, 2, 4, 8, 16, 32)]
    return '\n'.join([f'<svg xmlns="http://www.w3.org/2000/svg" width="1030" viewBox="-130 0 1030 {y + 16}" '
                      'font-family="sans-serif" font-size="12">',
                      '<rect x="-130" width="100%" height="100%" fill="#fff"/>',
                      *grid, *shapes, '</svg>\n'])
