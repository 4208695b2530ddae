# SPDX-License-Identifier: Apache-2.0
"""chain_amqp.py FROM TO AUTHORITY URL...: the worker of chain.c with pika, which tries the addresses in turn."""

import ssl
import sys
import time

import pika

import books


def record(event, mailbox, job):
    print(time.time(), event, mailbox, job, f'0/{books.NO_OFFSET}', flush=True)


def work(connection, source, target):
    channel = connection.channel()
    channel.confirm_delivery()
    channel.basic_qos(prefetch_count=4)
    for delivery, _, body in channel.consume(source):
        record('again' if delivery.redelivered else 'got', source, int(body))
        channel.basic_publish('', target, body, pika.BasicProperties(delivery_mode=2), mandatory=True)
        record('stored', target, int(body))
        channel.basic_ack(delivery.delivery_tag)


def main():
    source, target, authority, *urls = sys.argv[1:]
    addresses = [pika.URLParameters(url) for url in urls]
    for address in addresses:
        address.ssl_options = pika.SSLOptions(ssl.create_default_context(cafile=authority), address.host)
    while True:
        try:
            with pika.BlockingConnection(addresses) as connection:
                try:
                    work(connection, source, target)
                finally:
                    record('closed', source, 0)
        except (pika.exceptions.AMQPError, OSError):
            time.sleep(0.2)


if __name__ == '__main__':
    main()
