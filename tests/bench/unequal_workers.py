#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares round-robin and least-loaded dispatch with workers of unequal speed, and prints a table.

Jobs arrive at a steady rate. The workers are pika programs that sleep for each job. A job's latency runs from its
planned arrival to its end.
"""

import argparse
import statistics
import sys
import threading
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
import harness  # noqa: E402


def work(connection: Any, done: threading.Event) -> None:
    with connection:
        while not done.is_set():
            connection.process_data_events(0.1)


def start_worker(node: Any, queue: str, job_ms: float, prefetch: int, latencies: list[float],
                 done: threading.Event) -> threading.Thread:
    def on_job(channel: Any, method: Any, _: Any, body: bytes) -> None:
        time.sleep(job_ms / 1000)
        latencies.append((time.monotonic() - float(body)) * 1000)
        channel.basic_ack(method.delivery_tag)

    connection = node.pika()
    channel = connection.channel()
    channel.basic_qos(prefetch_count=prefetch)
    channel.basic_consume(queue, on_job)
    thread = threading.Thread(target=work, args=(connection, done), daemon=True)
    thread.start()
    return thread


def measure(node: Any, dispatch: str, options: argparse.Namespace) -> str:
    node.cli(f'mailbox create {dispatch} --dispatch {dispatch} --partitions {options.partitions}')
    done = threading.Event()
    results: list[list[float]] = [[] for _ in options.workers]
    threads = [start_worker(node, dispatch, job_ms, options.prefetch, latencies, done)
               for job_ms, latencies in zip(options.workers, results)]
    rate = options.load * sum(1000 / job_ms for job_ms in options.workers)
    with node.pika() as connection:
        channel, began = connection.channel(), time.monotonic()
        for i in range(options.jobs):
            time.sleep(max(0, began + i / rate - time.monotonic()))
            channel.basic_publish('', dispatch, repr(began + i / rate))
    harness.until(lambda: sum(map(len, results)) >= options.jobs, 'all jobs')
    done.set()
    for thread in threads:
        thread.join()
    every = [latency for latencies in results for latency in latencies]
    cuts = statistics.quantiles(every, n=100)
    shares = ', '.join(str(len(latencies)) for latencies in results)
    return f'| {dispatch} | {statistics.mean(every):.0f} | {cuts[49]:.0f} | {cuts[98]:.0f} | {shares} |'


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument('--jobs', type=int, default=4000, help='for each kind of dispatch')
    parser.add_argument('--workers', type=float, nargs='+', default=[10, 10, 10, 100], help='ms that each needs')
    parser.add_argument('--load', type=float, default=0.6, help="the rate, as a share of the workers' capacity")
    parser.add_argument('--prefetch', type=int, default=20, help='of each worker')
    parser.add_argument('--partitions', type=int, default=1, help='of the mailbox')
    options = parser.parse_args()
    if options.jobs < 2 or min(options.load, options.prefetch, options.partitions, *options.workers) <= 0:
        parser.error('expected at least 2 jobs, and values above 0')
    with harness.Cluster(1) as cluster:
        print('| dispatch | mean, ms | median, ms | p99, ms | jobs of each worker |\n| --- | --- | --- | --- | --- |')
        for dispatch in 'round-robin', 'least-loaded':
            print(measure(cluster['n1'], dispatch, options), flush=True)


if __name__ == '__main__':
    main()
