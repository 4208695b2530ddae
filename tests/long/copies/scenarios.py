# SPDX-License-Identifier: Apache-2.0
"""Each scenario takes a Lab and sizes in bytes, returns its figure, and fails if a message is not accounted for."""

import concurrent.futures
import contextlib
import threading
import time

from accounts import LARGE, SMALL, Queue, Stream, expect
from harness import allow, until
from lab import disk_use

LINK, LINK_BYTES, ROUND_TRIP_MS = '20mbit', 2_500_000, 40
TRICKLE = 20 * SMALL  # bytes a second, to a small mailbox
COPY_SECONDS = 300  # the deadline of a copy on the slow link


def full_stream(cluster, history, size=LARGE):
    stream = Stream(cluster, 'events', size)
    stream.publish(history)
    stream.keep(history)
    return stream


def miss(stream, node, amount):
    """Stops the node and publishes. Returns a function for the bytes received since, for each missed byte."""
    node.stop()
    stream.replace(amount)
    missed, before = amount // stream.size * stream.stored_size(), node.host.received_bytes()
    return lambda: (node.host.received_bytes() - before) / missed


def await_no_lag(mailbox):
    until(lambda: [copy['lag'] for copy in mailbox.partition()['copies']] == [0] * 3, 'three complete replicas')


# ---- bytes received, for each byte that was missed ----

def kill_receiver(receiver, leader):
    receiver.kill()
    receiver.start()


def kill_leader(receiver, leader):
    leader.kill()
    leader.start()


def absence(lab, history, missed, size=LARGE, interrupt=None):
    """`interrupt` is called when 60 % of the missed bytes have arrived."""
    cluster = lab.start_cluster()
    stream, node = full_stream(cluster, history, size), cluster['n3']
    await_no_lag(stream)
    received = miss(stream, node, missed)
    leader = cluster[stream.partition()['leader']]
    if interrupt:
        lab.net.rate_to(node, LINK)
    node.start()
    if interrupt:
        until(lambda: received() > 0.6, 'a part of the copy')
        interrupt(node, leader)
        lab.net.heal()
    lab.await_copy(node)
    await_no_lag(stream)
    ratio = received()
    lab.check_at(node, stream)
    return ratio


def absent_standby(lab, history, missed):
    """The active site has too little free space to keep its log for the standby."""
    sites = lab.start_sites(east_disk=history + 4 * missed)
    stream, node = full_stream(sites, history), sites.west.nodes[0]
    lab.await_standby()
    received = miss(stream, node, missed)
    node.start()
    lab.await_standby()
    ratio = received()
    lab.check_at_standby(stream)
    return ratio


# ---- a rolling restart with disks 70 % full ----

@contextlib.contextmanager
def turnover(mailbox, step, patient):
    """Replaces `step` bytes five times a second. Yields a function that replaces an amount at full speed."""
    done, turn = threading.Event(), threading.Lock()

    def replace(amount):
        for _ in range(amount // step):
            with turn:
                if patient:
                    until(lambda: max(map(disk_use, mailbox.cluster.running())) < 0.86, 'reclaimed space')
                mailbox.replace(step)

    def steadily():
        while not done.wait(0.2):
            replace(step)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        load = pool.submit(steadily)
        try:
            yield replace
        finally:
            done.set()
            load.result()


def rolling_restart(lab, disk, kind, replaced, checked=3, patient=False):
    """`replaced` has the part of the large mailbox that each node misses. Afterwards, `checked` nodes are read.
    A `patient` load does not outrun the reclaiming of space, for which a tiny disk leaves less than a second.
    Returns the publishes' waits in seconds; fails if a publish does."""
    allow(r'n. large/\d+ erased')  # a returning node may need the room of its outdated copy
    cluster = lab.start_cluster(disk=disk)
    large, small = kind(cluster, 'large'), Stream(cluster, 'small', SMALL)
    step = 8 * LARGE
    large.publish(disk // 2)
    while min(map(disk_use, cluster.nodes)) < 0.7:
        large.publish(step)
    held = len(large.receipted) * large.size
    if kind is Stream:
        large.keep(held)
    with small.publishing(TRICKLE), turnover(large, step, patient) as replace:
        for node, part in zip(cluster.nodes, replaced):
            node.stop()
            replace(int(held * part))
            node.start()
            lab.await_copy(node)
    waits = large.waits + small.waits
    for node in cluster.nodes[:checked]:
        lab.check_at(node, large, small)
    return waits


# ---- a standby that was full ----

def full_standby(lab, disk, kept):
    """Returns the bytes that the standby receives after the stream's retention is cut to `kept`."""
    allow('n2 events/0 erased')  # for the room of its outdated copy
    sites = lab.start_sites(west_disk=disk)
    stream, host = Stream(sites, 'events'), sites.west.nodes[0].host
    lab.await_standby()
    stream.publish(disk * 5 // 4)
    sites.await_state('incomplete')
    before = host.received_bytes()
    stream.keep(kept)
    lab.await_standby()
    received = host.received_bytes() - before
    lab.check_at_standby(stream)
    return received


# ---- copies on a slow link ----

def large_and_small(cluster, backlog):
    large = [Queue(cluster, f'large{i}') for i in range(6)]
    for queue in large:
        queue.publish(backlog // len(large))
    return large, [Queue(cluster, f'small{i}', SMALL) for i in range(6)]


def longest_wait(small, work):
    with contextlib.ExitStack() as publishers:
        for queue in small:
            publishers.enter_context(queue.publishing(TRICKLE // 4))
        work()
    return max(wait for queue in small for wait in queue.waits)


def replace_node(lab, old, mailboxes):
    """Rebuilds the replicas of a stopped node on the cluster's last one."""
    new = lab.cluster.nodes[-1]
    new.start()
    lab.cluster.wait()
    lab.cluster.cli('node remove', old.name, timeout=COPY_SECONDS)
    for mailbox in mailboxes:
        until(lambda: new.name in mailbox.partition()['replicas'], f'a replica of {mailbox.name}', COPY_SECONDS)
    lab.await_copy(new)


def switch(lab, backlog):
    """Returns the longest wait of a small mailbox's publisher, in seconds."""
    sites = lab.start_sites(3)
    large, small = large_and_small(sites, backlog)
    lab.await_standby()
    lab.net.link_between(sites.east.nodes, sites.west.nodes, ROUND_TRIP_MS, LINK)
    wait = longest_wait(small, lambda: sites.cli('site switch west', timeout=COPY_SECONDS))
    sites.east.kill()
    lab.check_everywhere(*large, *small)
    return wait


def rebuild(lab, backlog):
    """The same for a rebuild. The copies share each node's slow link with the entries that every commit needs."""
    cluster = lab.start_cluster()
    large, small = large_and_small(cluster, backlog)
    new = cluster.add(start=False)
    cluster['n3'].stop()
    for node in cluster.nodes:
        lab.net.rate(node, LINK)
    wait = longest_wait(small, lambda: replace_node(lab, cluster['n3'], large + small))
    lab.net.heal()
    lab.check_at(new, *large, *small)
    return wait


def seconds_under_load(stream, work):
    """Publishers take 70 % of the link. There are several, because each waits for its receipts."""
    count, before = 8, len(stream.receipted)
    with contextlib.ExitStack() as publishers:
        for _ in range(count):
            publishers.enter_context(stream.publishing(LINK_BYTES * 7 // 10 // count, through=stream.cluster['n1']))
        began = time.monotonic()
        work()
        seconds = time.monotonic() - began
    share = (len(stream.receipted) - before) * stream.size / seconds / LINK_BYTES
    expect(share > 0.65, f'the publishers got only {share:.0%} of the link')
    return seconds


def busy_switch(lab, history):
    """Returns the seconds that a switch takes, while publishers take 70 % of the link between the sites."""
    sites = lab.start_sites(3)
    stream = Stream(sites, 'events')
    stream.publish(history)
    lab.await_standby()
    lab.net.link_between(sites.east.nodes, sites.west.nodes, ROUND_TRIP_MS, LINK)
    seconds = seconds_under_load(stream, lambda: sites.cli('site switch west', timeout=COPY_SECONDS))
    sites.east.kill()
    lab.check_everywhere(stream)
    return seconds


def busy_rebuild(lab, history):
    """The same for a rebuild, and the new node's link."""
    cluster = lab.start_cluster()
    stream = Stream(cluster, 'events')
    stream.publish(history)
    new = cluster.add(start=False)
    cluster['n3'].stop()
    lab.net.rate_to(new, LINK)
    seconds = seconds_under_load(stream, lambda: replace_node(lab, cluster['n3'], [stream]))
    lab.net.heal()
    lab.check_at(new, stream)
    return seconds
