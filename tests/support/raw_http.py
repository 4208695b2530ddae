# SPDX-License-Identifier: Apache-2.0
"""HTTP requests whose replies a test reads later, or never."""

import base64
import collections
import concurrent.futures
import functools
import http.client
import socket

import harness

CROWD = 200
ssl_context = functools.cache(harness.Cluster.ssl_context)


def connect(node):
    link = socket.create_connection((node.address, node.admin_port), harness.PATIENCE)
    return ssl_context(node.cluster).wrap_socket(link, server_hostname=node.address) if node.cluster.tls else link


def send(node, path, user=None, method='GET', headers=''):
    """Sends the head of a request on a new connection, and returns that."""
    if user:
        headers += f'Authorization: Basic {base64.b64encode(f"{user.name}:{user.secret}".encode()).decode()}\r\n'
    link = connect(node)
    link.sendall(f'{method} {path} HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n'.encode())
    return link


def status_of(link):
    with link, http.client.HTTPResponse(link) as response:
        response.begin()
        response.read()
        return response.status


def at_once(call):
    with concurrent.futures.ThreadPoolExecutor(CROWD) as pool:
        return collections.Counter(pool.map(call, range(CROWD)))
