# SPDX-License-Identifier: Apache-2.0
"""The tables and the chart of `compare`."""

import math
import statistics
from collections.abc import Iterable, Sequence
from html import escape

# part -> workload -> contender -> the figures of each round
Runs = dict[str, dict[str, dict[str, list[dict[str, float]]]]]
Contenders = dict[str, list[dict[str, float]]]
Terms = dict[tuple[str, str, str], tuple[str, str]]  # (part, workload, contender) -> its window and its durability
OVER_AMQP, OTHER_BUILD = ' over AMQP', 'other build'
# In the runs, another form of a workload has the title "WORKLOAD; with FORM". In the tables, it is the contender
# "BROKER with FORM" of that workload.
IN_FORM, WITH = '; with ', ' with '
PEERS = 'NATS', 'Redis', 'RabbitMQ'
BROKERS = 'mailroom', OTHER_BUILD, *PEERS
LOAD, EQUAL, SLOW_SYNCS = 'Load', 'Equal durability', 'Slow syncs'
LIBRARY = 'The C library, with TLS'
KEYS, KEY_GOALS = 'Ordered keys', 'Goals for keys'
MESSAGE_GOALS = 'Goals for cancels, searches and replays'
FEATURES = 'Features'
# The first two compare tail latencies, and the last repeats an everyday workload.
NOT_SUMMARIZED = 'Stalls', 'Neighbours', 'Repeated declarations'
COLUMNS = {
    'Idle': {'percent': '% of a core, per node', 'wakeups': 'wake-ups a second', 'rss': 'sum of RSS, MB',
             'pss': 'PSS, MB', 'anonymous': 'anonymous, MB'},
    LOAD: {'rate': 'per second', 'cpu': 'server CPU, us each', 'p50': 'median ms'},
    SLOW_SYNCS: {'share': 'p99, times that of the other build'},
    'AMQP 1.0': {'rate': 'per second', 'cpu': 'CPU of the amqp process, us each'},
    'Repeated declarations': {'share': 'times as long as a synced publish', 'declaration': 'declaration, ms',
                              'publish': 'publish, ms'},
    'Scale': {'few': 'server CPU beside few, us', 'many': 'beside many, us', 'growth': 'growth'},
    'Wide fan-out': {'ms': 'until the confirm, ms', 'cpu': 'server CPU, ms', 'memory': 'most anonymous memory, MB'},
    'Clients that lose their node': {'first': 'server CPU at first, s', 'again': 'again, s', 'growth': 'growth'},
    'Front processes': {'busiest': 'CPU of the busiest, us a message', 'all': 'of all, us'},
    'Neighbours': {'p50': 'median wait, ms', 'longest': 'longest, ms'},
    'Stalls': {'ms': 'longest wait, ms', 'disk': 'longest bare sync, ms'},
    'A silent node': {'job': 'held job, s (one run)', 'credit': 'credit, s', 'role': 'role, s',
                      'auto-delete': 'auto-delete queue, s', 'reply': 'reply queue, s'},
    'A silent network': {'service': 'until the delivery, s (one run)'},
    'A sick node': {'sick': 'jobs a second (one run)', 'dead': 'beside a dead node', 'share': 'sick / dead'},
    KEY_GOALS: {'figure': 'measured', 'most': 'goal: at most', 'least': 'goal: at least'},
    FEATURES: {'size': 'size', 'small': 'at a tenth of it, ms', 'large': 'at that size, ms',
               'reference': 'reference, ms', 'ratio': 'times the reference', 'ratio_max': 'goal', 'growth': 'growth',
               'growth_max': 'goal for growth'},
    'Storage': {'figure': 'one run'},
}
COLUMNS[MESSAGE_GOALS] = COLUMNS[KEY_GOALS]
COLUMNS['Dispatch'] = COLUMNS[KEYS] = COLUMNS[LIBRARY] = COLUMNS[EQUAL] = COLUMNS[LOAD]
# By the start of a part's name: what holds for all of its rows.
CAPTIONS = {
    LOAD: '"In flight" limits the messages without a confirm, or in memory the undelivered ones.\n'
          'Unless a row says otherwise, an AMQP consumer acks many '
          'deliveries at once,\nand Redis gets one pipeline for each window and one XACK for each read. NATS has a '
          'work queue, but with cumulative acks a stream\nthat keeps its messages, as that of Redis does.\n\n',
    'Everyday': 'Unless a row says otherwise, each client has one operation in flight, and queues are synced.\n'
                'Temporary queues are not durable.\n\n',
    FEATURES: 'Times are the CPU time of nodes and clients unless noted; over AMQP and HTTP, that of the nodes.\n'
              '"Plain" publishes and consumes as many messages. "Growth" is the cost of a tenfold input.\n\n',
    'AMQP 1.0': 'The queue is synced. At most 4,000 messages are without a confirm, and the consumer has a credit '
                'of 2,000.\n\n',
}


def median(runs: list[dict[str, float]], figure: str) -> float:
    return statistics.median(run.get(figure, 0) for run in runs) if runs else 0


def number(value: float) -> str:
    """With two significant digits; nothing for 0."""
    if not value:
        return ''
    rounded = float(f'{value:.2g}')
    return f'{rounded:,.{max(0, 1 - math.floor(math.log10(abs(rounded))))}f}'


def spread(values: Sequence[float]) -> str:
    low, high = number(min(values, default=0)), number(max(values, default=0))
    return f' ({low or 0} to {high})' if low != high else ''


def cell_with_spread(runs: list[dict[str, float]], figure: str) -> str:
    return number(median(runs, figure)) + spread([run.get(figure, 0) for run in runs])


def table(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Leaves out empty columns."""
    columns = [(head, '---', *cells) for head, *cells in zip(heads, *rows) if any(cells)]
    return ''.join(f'| {" | ".join(row)} |\n' for row in zip(*columns))


def folded(title: str, name: str) -> tuple[str, str]:
    """The workload and the contender under which the tables show a run."""
    workload, _, form = title.partition(IN_FORM)
    return workload, name + WITH + form if form else name


def fold(workloads: dict[str, Contenders]) -> dict[str, Contenders]:
    """Gathers the forms of each workload. Those of one broker follow each other."""
    rows: dict[str, Contenders] = {}
    for title, row in workloads.items():
        for name, runs in row.items():
            workload, contender = folded(title, name)
            rows.setdefault(workload, {})[contender] = runs
    return {title: {name: row[name] for names in forms_by_broker(row).values() for name in names}
            for title, row in rows.items()}


def forms_by_broker(contenders: Contenders) -> dict[str, list[str]]:
    forms: dict[str, list[str]] = {}
    for name in contenders:
        broker = name.partition(WITH)[0]
        forms.setdefault(broker if broker.removesuffix(OVER_AMQP) in BROKERS else name, []).append(name)
    return forms


def best_forms(contenders: Contenders) -> dict[str, str]:
    return {broker: max(names, key=lambda name: median(contenders[name], 'score'))
            for broker, names in forms_by_broker(contenders).items()}


def at_their_best(workloads: dict[str, Contenders]) -> dict[str, Contenders]:
    """Each broker under its own name, with the runs of its best form. Over AMQP, mailroom has RabbitMQ's form."""
    rows = {}
    for title, row in fold(workloads).items():
        forms = best_forms(row)
        if 'RabbitMQ' in forms and 'mailroom' + OVER_AMQP in forms:
            forms['mailroom' + OVER_AMQP] = our_form(row, forms['RabbitMQ'])
        rows[title] = {broker: row[name] for broker, name in forms.items()}
    return rows


def our_form(contenders: Contenders, peer: str) -> str:
    """The contender to compare with the peer; against RabbitMQ, the same client in the same form if that was run."""
    broker = peer.partition(WITH)[0]
    same_client = 'mailroom' + OVER_AMQP + peer.removeprefix(broker)
    if (broker == 'RabbitMQ' or broker.endswith(OVER_AMQP)) and same_client in contenders:
        return same_client
    return 'mailroom'


def our_runs(contenders: Contenders, peer: str) -> list[dict[str, float]]:
    if peer not in contenders or peer.startswith('mailroom'):
        return []
    return contenders.get(our_form(contenders, peer), [])


def advantage(contenders: Contenders, peer: str) -> float:
    """How many times better mailroom is. 0: unknown."""
    ours = our_runs(contenders, peer)
    return median(ours, 'score') / median(contenders[peer], 'score') if ours else 0


def is_loss(ratio: float) -> bool:
    """A ratio that is printed as 1.0 is a draw."""
    return 0 < float(f'{ratio:.2g}') < 1


def ratio_text(ratio: float) -> str:
    return f'**{number(ratio)}**' if is_loss(ratio) else number(ratio)


def ratio_cell(contenders: Contenders, peer: str) -> str:
    """The range is that of the ratios within each round."""
    rounds = zip(our_runs(contenders, peer), contenders.get(peer, []))
    return ratio_text(advantage(contenders, peer)) + spread(
        [ours['score'] / theirs['score'] for ours, theirs in rounds if theirs.get('score')])


def contender_cell(contenders: Contenders, name: str) -> str:
    best = [form for broker, form in best_forms(contenders).items() if len(forms_by_broker(contenders)[broker]) > 1]
    return f'{name} (best)' if name in best else name


def part_table(part: str, workloads: dict[str, Contenders], terms: Terms) -> str:
    if part.startswith('Everyday'):
        names = list(next(iter(workloads.values())))
        peers = [name for name in names if name != 'mailroom']
        return table(['per second', *names, *(f'ratio to {peer}' for peer in peers)],
                     ([title, *(cell_with_spread(row.get(name, []), 'score') for name in names),
                       *(ratio_cell(row, peer) for peer in peers)] for title, row in workloads.items()))
    return table(['workload', 'broker', 'in flight', 'durability', *COLUMNS[part].values(), 'ratio'],
                 ([title if i == 0 else '', contender_cell(row, name), *terms.get((part, title, name), ('', '')),
                   *(cell_with_spread(row[name], figure) for figure in COLUMNS[part]), ratio_cell(row, name)]
                  for title, row in fold(workloads).items() for i, name in enumerate(row)))


def ratios(runs: Runs) -> list[tuple[str, str, str, float]]:
    """The part, the workload, the peer and the ratio, with each broker in its best form."""
    return [(part, title, peer, advantage(row, peer)) for part, workloads in runs.items()
            if part not in NOT_SUMMARIZED
            for title, row in at_their_best(workloads).items() for peer in row if advantage(row, peer)]


def caption(part: str) -> str:
    return ''.join(text for start, text in CAPTIONS.items() if part.startswith(start))


def markdown(runs: Runs, terms: Terms) -> str:
    return ''.join(f'\n### {part}\n\n{caption(part)}{part_table(part, workloads, terms)}'
                   for part, workloads in runs.items())


def chart(runs: Runs) -> str:
    """One bar for each ratio, on a logarithmic scale."""
    def x(ratio: float) -> int:
        return round(590 + 50 * math.log2(min(max(ratio, 1 / 8), 40)))

    def text(left: int, top: int, words: str, anchor: str = 'start', weight: str = 'normal') -> str:
        return f'<text x="{left}" y="{top}" text-anchor="{anchor}" font-weight="{weight}">{escape(words)}</text>'

    shapes, y, heading = [text(x(1), 18, 'How many times better mailroom is', 'middle', 'bold')], 36, ''
    for part, title, peer, ratio in ratios(runs):
        if part != heading:
            heading, y = part, y + 26
            shapes.append(text(430, y, part, 'end', 'bold'))
        y += 17
        left, right = sorted((x(1), x(ratio)))
        shapes += [text(430, y, f'{title}: {peer}', 'end'), text(right + 5, y, number(ratio)),
                   f'<rect x="{left}" y="{y - 10}" width="{right - left}" height="12" '
                   f'fill="{"#2b6cb0" if ratio >= 1 else "#dd6b20"}"/>']
    grid = [f'<path d="M{x(tick)} 44V{y + 8}" stroke="{"#333" if tick == 1 else "#e4e4e4"}"/>' +
            text(x(tick), 38, f'{tick:g}', 'middle') for tick in (0.25, 0.5, 1, 2, 4, 8, 16, 32)]
    return '\n'.join([f'<svg xmlns="http://www.w3.org/2000/svg" width="1030" viewBox="-130 0 1030 {y + 16}" '
                      'font-family="sans-serif" font-size="12">',
                      '<rect x="-130" width="100%" height="100%" fill="#fff"/>',
                      *grid, *shapes, '</svg>\n'])
