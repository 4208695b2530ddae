# SPDX-License-Identifier: Apache-2.0
"""For `write_figures`: the tables of docs/performance.md. A peer has one row, for its best form."""

import re
from collections.abc import Callable, Iterable, Mapping

import compare_loads as loads
import compare_report as report

EVERYDAY = 'Everyday workloads, cluster of '
BY_WINDOW = [loads.by_window(window).title for window in loads.WINDOWS]
Select = Callable[[str], bool]


def everything(title: str) -> bool:
    return True


def both(ours: str, theirs: str) -> str:
    return ours if ours == theirs else f'{ours}; {theirs}'


def beside_peer(row: report.Contenders, peer: str, terms: Mapping[str, tuple[str, str]]) -> list[str]:
    """The cells from the window to the ratio. Against RabbitMQ, mailroom has the same AMQP client."""
    best = report.best_forms(row)[peer]
    ours = report.our_form(row, best)
    return [*map(both, terms[ours], terms[best]), report.number(report.median(row[ours], 'rate')),
            report.ratio_cell(row, best)]


def peer_rows(runs: report.Runs, terms: report.Terms, part: str, select: Select) -> Iterable[list[str]]:
    for title, row in report.fold(runs[part]).items():
        peers = [peer for peer in report.PEERS if peer in row and select(title)]
        terms_of_row = {name: terms[part, title, name] for name in row}
        for peer in peers:
            yield [title if peer == peers[0] else '', peer, *beside_peer(row, peer, terms_of_row)]


def peer_table(rows: Iterable[list[str]]) -> str:
    return report.table(['workload', 'peer', 'in flight', 'durability', 'mailroom, per second', 'ratio'], rows)


def by_window(runs: report.Runs, terms: report.Terms) -> str:
    rows = [*peer_rows(runs, terms, report.LOAD, BY_WINDOW.__contains__),
            *peer_rows(runs, terms, report.EQUAL, everything)]
    return peer_table(['', *row[1:]] for row in rows)


def library(runs: report.Runs, terms: report.Terms) -> str:
    """The only peer is NATS. Bulk publishing is in the table of loads."""
    rows = peer_rows(runs, terms, report.LIBRARY, lambda title: not title.startswith(('publish, ', '4 threads')))
    return peer_table([title, '', *cells] for title, _, *cells in rows)


def everyday(runs: report.Runs) -> str:
    """The rows with TLS or distance follow the plain ones, with that remark in their titles."""
    cells: dict[str, dict[str, list[str]]] = {}
    for part, workloads in runs.items():
        if not part.startswith(EVERYDAY):
            continue
        nodes, comma, remark = part.removeprefix(EVERYDAY).partition(',')
        for title, row in workloads.items():
            cells.setdefault(title + comma + remark, {})[nodes] = [
                report.number(report.median(row['mailroom'], 'score')), report.ratio_cell(row, 'RabbitMQ')]
    return report.table(['workload', 'three nodes, per second', 'ratio', 'one node, per second', 'ratio'],
                        ([title, *row.get('3', ['', '']), *row.get('1', ['', ''])] for title, row in cells.items()))


def own_figures(runs: report.Runs, part: str, heads: Mapping[str, str], select: Select = everything) -> str:
    """mailroom's figures, and its ratio to each peer that ran. heads: by figure; the first figure has a range."""
    first, *others = heads
    return report.table(['workload', *heads.values(), *(f'ratio to {peer}' for peer in report.PEERS)],
                        ([title, report.cell_with_spread(row['mailroom'], first),
                          *(report.number(report.median(row['mailroom'], figure)) for figure in others),
                          *(report.ratio_cell(row, peer) for peer in report.PEERS)]
                         for title, row in runs[part].items() if select(title)))


def amqp10(runs: report.Runs) -> str:
    sizes = re.findall(r'published, (\S+) B, cluster of 3', ' '.join(runs['AMQP 1.0']))
    return report.table(['bytes', 'published, per second', 'consumed'], (
        [size, *(report.cell_with_spread(runs['AMQP 1.0'][f'{phase}, {size} B, cluster of 3']['mailroom'], 'rate')
                 for phase in ('published', 'consumed'))] for size in sizes))


def ordered_keys(runs: report.Runs) -> str:
    others = [name for name in next(iter(runs[report.KEYS].values())) if name != 'mailroom']
    return report.table(['workload', 'per second', *(f'ratio to {name}' for name in others)],
                        ([title, report.number(report.median(row['mailroom'], 'rate')),
                          *(report.ratio_cell(row, name) for name in others)]
                         for title, row in runs[report.KEYS].items()))


def is_fault(title: str) -> bool:
    """The other longest waits are tail latencies, which show the machine's own stalls."""
    return title.startswith(('kill ', 'node '))


def tables(runs: report.Runs, terms: report.Terms) -> dict[str, str]:
    """By their names in the page. KeyError: the run lacks a part."""
    return {
        'windows': by_window(runs, terms),
        'loads': peer_table(peer_rows(runs, terms, report.LOAD, lambda title: title not in BY_WINDOW)),
        'library': library(runs, terms),
        'everyday': everyday(runs),
        'amqp-1.0': amqp10(runs),
        'fan-out': own_figures(runs, 'Wide fan-out', {'ms': 'until the confirm, ms'}),
        'keys': ordered_keys(runs),
        'stalls': own_figures(runs, 'Stalls', {'ms': 'wait for a confirm, ms'}, is_fault),
        'silent-node': own_figures(runs, 'A silent node',
                                   {'job': 'held job, s', 'auto-delete': 'auto-delete queue, s'}),
        'silent-network': own_figures(runs, 'A silent network', {'service': 'until the delivery, s'},
                                      lambda title: title.endswith('library')),
        'sick-node': own_figures(runs, 'A sick node', {'sick': 'jobs a second', 'dead': 'beside a dead node'}),
        'idle': own_figures(runs, 'Idle', {'percent': '% of a core', 'anonymous': 'anonymous memory, MB'}),
        'scale': own_figures(runs, 'Scale', {'many': 'server CPU beside many, us', 'growth': 'growth'}),
    }
