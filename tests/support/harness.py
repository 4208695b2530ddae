# SPDX-License-Identifier: Apache-2.0
"""Real nodes for tests, on free ports and in temporary folders. No process outlives its test.

    import harness

    class Failover(harness.Case):
        shared = dict(count=3)              # self.cluster, for all tests of the class

        def test_message_survives(self):
            self.cluster.cli('mailbox create q')
            self.cluster.cli('publish q', 'one text')
            self.cluster.leader('q').kill()
            self.assertEqual(self.cluster.consume('q', 1)[0]['body'], 'one text')

    if __name__ == '__main__':
        harness.main()

MAILROOMD and MAILROOM name the programs; the default is build/. KEEP=1 keeps the folders.
TEST_FILE_SYSTEM puts them on xfs, ext4 or btrfs. network.py puts nodes on hosts of their own.

A test fails if a process crashes, or a replica is erased or quarantined. mishaps.py names these events, and a test
that causes one says so: harness.allow('n1 shard/0 SIGSEGV').

Each folder of tests/system links to this file. Import it first: that makes the rest of tests/support importable.
"""

import base64
import concurrent.futures
import contextlib
import json
import os
import random
import shlex
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import traceback
import unittest
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
MAILROOMD = os.path.abspath(os.environ.get('MAILROOMD', ROOT / 'build/broker/mailroomd'))
MAILROOM = os.path.abspath(os.environ.get('MAILROOM', ROOT / 'build/client/cli/mailroom'))
BUILD = Path(MAILROOMD).parents[1]
PATIENCE = 60  # seconds; only a failing test waits this long
PORTS = range(10000, 19000, 20)  # blocks, below the ports that the kernel hands out
SKIPPED = 77  # exit code
OWN_COMMAND_LINES = {}  # by mailroomd, of the releases that this build's command line refuses; earlier.py fills it

sys.path.append(str(ROOT / 'tests/support'))
import file_systems  # noqa: E402
import mishaps  # noqa: E402
import shown_times  # noqa: E402
import witnesses  # noqa: E402

_has_own_mounts = file_systems.CHOSEN and file_systems.enter()
witness = witnesses.Witness()

# A sanitizer's report ends its program with a signal, which is seen wherever the program's output goes.
for _variable in 'ASAN_OPTIONS', 'UBSAN_OPTIONS':
    os.environ[_variable] = os.environ.get(_variable, '') + ':halt_on_error=1:abort_on_error=1'

# The kernel kills a child when the thread that started it ends, so one lasting thread starts them all.
_parent = concurrent.futures.ThreadPoolExecutor(1)


class Failed(AssertionError):
    """A command or a wait did not succeed."""


def until(check, what='the condition', timeout=PATIENCE):
    """Call check until its result is true, and return that. Failed and OSError count as "not yet"."""
    deadline, pause = time.monotonic() + timeout, 0.02
    while True:
        try:
            last = check()
            if last:
                return last
        except (Failed, OSError) as error:
            last = error
        if time.monotonic() > deadline:
            raise Failed(f'waited {timeout} s for {what}; last result: {last!r}')
        time.sleep(pause)
        pause = min(pause * 1.5, 0.3)


def allow(*names):
    """These mishaps do not fail the current test. Each is a regular expression for a whole name of mishaps.py."""
    witness.allowed += names


def spawn(command, node=None, **options):
    """subprocess.Popen in a process group of its own. The process dies with this program.

    `node` is the name of the node whose supervisor the process is.
    """
    words = ['setpriv', '--pdeathsig', 'KILL', *map(str, command)]
    options.setdefault('stdin', subprocess.DEVNULL)
    process = _parent.submit(subprocess.Popen, words, start_new_session=True, **options).result()
    witness.watch_process(process, node)
    return process


def end(process):
    """Kill a process from spawn, with its group."""
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
    process.wait()
    for pipe in filter(None, (process.stdin, process.stdout, process.stderr)):
        with contextlib.suppress(BrokenPipeError):
            pipe.close()


def run(command, check=True, input=None, binary=False, timeout=2 * PATIENCE, **options):
    """Run a program to its end; returns a CompletedProcess, with text unless `binary`."""
    process = spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options)
    try:
        out, err = process.communicate(input.encode() if isinstance(input, str) else input, timeout)
    finally:
        end(process)
    shown_times.watch_clock()
    err = err.decode(errors='replace')
    witness.note(mishaps.in_errors(err))
    if check and process.returncode:
        raise Failed(f'{shlex.join(map(str, command))}: exit {process.returncode}\n'
                     f'{out[-3000:].decode(errors="replace")}{err[-3000:]}')
    return subprocess.CompletedProcess(command, process.returncode,
                                       out if binary else out.decode(errors='replace'), err)


def merged(base, changes):
    """Nested dictionaries combined; the value None removes a key."""
    result = dict(base)
    for key, value in changes.items():
        both = isinstance(value, dict) and isinstance(result.get(key), dict)
        result[key] = merged(result[key], value) if both else value
    return {key: value for key, value in result.items() if value is not None}


def _state(pid):
    return Path(f'/proc/{pid}/stat').read_text().rsplit(')', 1)[1].split()[0]


def _alive(pid):
    try:
        return _state(pid) != 'Z' or len(os.listdir(f'/proc/{pid}/task')) > 1
    except OSError:
        return False


def _await_stop(pids):
    """A thread stops only when it next runs, and its system call may still pick up what has arrived until then."""
    def states():
        return {stat.read_text().rsplit(')', 1)[1].split()[0]
                for pid in pids for stat in Path('/proc').glob(f'{pid}/task/*/stat')}
    until(lambda: not states() & {'R', 'S'}, 'the processes to stop')


def freeze(process):
    process.send_signal(signal.SIGSTOP)
    _await_stop([process.pid])


class User:
    def __init__(self, name, credentials):
        self.name, self.credentials = name, credentials
        self.secret = next(word for word in credentials.read_text().split() if word.startswith('mrs1_'))


class Client:
    """The command line: of a Cluster through any node, of a Node through that one.

    `line` is split as a shell would; `words` are passed as they are. With TLS, the default user is the administrator.
    """

    def environment(self, user=None):
        """For a program that uses the library or the command line."""
        user = user or self.cluster.admin
        login = {'MAILROOM_CREDENTIALS': str(user.credentials)} if user else {}
        return {**self.cluster.plain_environment, 'MAILROOM_SERVER': self.server, **login}

    def _command(self, line, words, prefix, program):
        words = [*shlex.split(line), *words]
        program = program or self.cluster.command_line()
        return [*prefix, program, *([] if '--timeout' in words else ['--timeout', f'{PATIENCE}s']), *words]

    def cli(self, line, *words, user=None, prefix=(), program=None, env=None, **options):
        """Run mailroom; the options and the result are those of run()."""
        options.setdefault('cwd', self.cluster.folder)
        return run(self._command(line, words, prefix, program), env=merged(self.environment(user), env or {}),
                   **options)

    def json(self, line, *words, **options):
        return shown_times.loads(self.cli('--json ' + line, *words, **options).stdout)

    def background(self, line, *words, prefix=(), program=None, **options):
        """Start mailroom, as spawn does."""
        return self.spawn(self._command(line, words, prefix, program), **options)

    def spawn(self, command, user=None, env=None, **options):
        """Start a client program, with a text pipe as its stdout. It ends with the cluster at the latest."""
        options = {'stdout': subprocess.PIPE, 'text': True, 'cwd': self.cluster.folder, **options}
        process = spawn(command, env=merged(self.environment(user), env or {}), **options)
        self.cluster.cleanup.callback(end, process)
        return process

    def consume(self, mailbox, count, *words, **options):
        """Consume and ack `count` messages; returns their JSON objects."""
        result = self.cli(f'consume --format json --count {count} --wait {PATIENCE}s', mailbox, *words, **options)
        return [shown_times.loads(line) for line in result.stdout.split('\n') if line]


class Node(Client):
    """`config`, `program`, `prefix` (words before the program) and `env` may be changed before each start."""

    def __init__(self, cluster, name, loopback='127.0.0.1'):
        self.cluster, self.name, self.process = cluster, name, None
        self.host = cluster.network.host() if cluster.network else None
        self.address = self.host.address if self.host else loopback
        self.client_port, self.admin_port, self.amqp_port, self.cluster_port = cluster.free_ports()[:4]
        self.server, self.peer = f'{self.address}:{self.client_port}', f'{self.address}:{self.cluster_port}'
        self.folder = cluster.folder / name
        self.folder.mkdir()
        self.data, self.config_file, self.log_file = (self.folder / n for n in ('data', 'config.yaml', 'log'))
        self.program, self.prefix, self.env = cluster.program, [], {}
        self.config = {
            'node': name, 'data': str(self.data), 'run': str(self.folder / 'run'), 'shards': 1,
            'listen': {'client': self.server, 'cluster': self.peer, 'admin': f'{self.address}:{self.admin_port}',
                       'amqp': f'{self.address}:{self.amqp_port}'},
            'cluster': {'name': 'test'}, 'limits': {'segment': '32MiB'}, 'failure': {'watchdog': '30s'}}
        if cluster.tls:
            self.config['tls'] = {'folder': str(cluster.secure / name)}
        elif self.host:
            self.config['insecure'] = True

    def __repr__(self):
        return self.name

    def configure(self, changes):
        """Change the configuration as merged() does, and write its file."""
        self.config = merged(self.config, changes)
        small = self.program == MAILROOMD and self.config.get('shards') == 1  # earlier releases lack the key
        written = merged({'processes': {'gateway': 1, 'amqp': 1}} if small else {}, self.config)
        self.config_file.write_text(json.dumps(written, indent=1, default=str))

    def start(self, wait=True):
        """With `wait`, until its ports are open. Cluster.wait() waits for the cluster."""
        assert not self.running()
        self.configure({})
        command = [*(self.host.prefix if self.host else []), *self.prefix, self.program, '--config', self.config_file]
        with self.log_file.open('ab') as log:
            self.process = spawn(command, self.name, env=merged(self.cluster.plain_environment, self.env),
                                 stdout=log, stderr=log)
        witness.watch_log(self.log_file, self.name)
        if wait:
            until(self.listening, f'the ports of {self.name}')

    def listening(self):
        assert self.running(), f'{self.name} has ended:\n{self.log()[-3000:]}'
        for kind in self.config['listen'].keys() - {'cluster'}:
            socket.create_connection((self.address, getattr(self, kind + '_port')), PATIENCE).close()
        return True

    def running(self):
        return self.process is not None and self.process.poll() is None

    def pids(self, role=None):
        """Of the processes with a role (supervisor, controller, gateway, shard, admin, amqp), or of all these.

        The role log is the writer of the log."""
        if not self.running():
            return []
        own = self.process.pid
        found = [own] if role in (None, 'supervisor') else []
        for child in Path(f'/proc/{own}/task/{own}/children').read_text().split():
            with contextlib.suppress(OSError):
                if Path(f'/proc/{child}/comm').read_text() == 'mr-log\n':
                    found += [int(child)] if role == 'log' else []
                elif role is None or f'--role\0{role}\0' in Path(f'/proc/{child}/cmdline').read_text():
                    found.append(int(child))
        return found

    def signal(self, number, role=None):
        pids = self.pids(role)
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        if number == signal.SIGSTOP:
            _await_stop(pids)
        return pids

    def kill(self, role=None):
        """kill -9, and wait until the processes are gone."""
        pids = self.signal(signal.SIGKILL, role)
        if role is None and self.process:
            end(self.process)
        until(lambda: not any(map(_alive, pids)), f'the end of {self.name}')

    def stop(self):
        """SIGTERM; returns the exit code."""
        self.process.terminate()
        return self.process.wait(PATIENCE)

    def restart(self):
        self.stop()
        self.start()

    def log(self):
        return self.log_file.read_text(errors='replace') if self.log_file.exists() else ''

    def clear_log(self):
        """For a node that does not run."""
        witness.release_log(self.log_file)
        self.log_file.write_text('')

    def await_obituaries(self):
        """A client can notice the death of a process before the supervisor has logged it."""
        def logged():
            if not self.running() or _state(self.process.pid) == 'T':
                return True
            none_dying = all(Path(f'/proc/{pid}/cmdline').read_bytes() for pid in self.pids())
            return none_dying and all(_state(pid) == 'S' for pid in (self.process.pid, *self.pids('log')))
        with contextlib.suppress(Failed):  # a test may have frozen the node or its disk
            until(logged, timeout=2)

    def memory(self, role=None):
        """Resident bytes that no file backs."""
        return sum(int(Path(f'/proc/{pid}/status').read_text().split('RssAnon:')[1].split()[0]) * 1024
                   for pid in self.pids(role))

    def http(self, path, user=None, headers=None, **request):
        """(status, text) from the admin port. `request`: data and method."""
        user, headers = user or self.cluster.admin, dict(headers or {})
        if user:
            headers.setdefault('Authorization',
                               'Basic ' + base64.b64encode(f'{user.name}:{user.secret}'.encode()).decode())
        url = f'{"https" if self.cluster.tls else "http"}://{self.address}:{self.admin_port}{path}'
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=self.cluster.ssl_context()))
        try:
            reply = opener.open(urllib.request.Request(url, headers=headers, **request), timeout=PATIENCE)
        except urllib.error.HTTPError as error:
            reply = error
        with reply:
            return reply.status, reply.read().decode()

    def metric(self, name, **labels):
        """The sum of the series with this name and these labels; None if there is none."""
        series = (line.rsplit(' ', 1) for line in self.http('/metrics')[1].splitlines() if line.startswith(name))
        values = [float(value) for key, value in series
                  if key.split('{')[0] == name and all(f'{k}="{v}"' in key for k, v in labels.items())]
        return sum(values) if values else None

    def amqp_url(self, user=None):
        user = user or self.cluster.admin
        login = f'{user.name}:{urllib.parse.quote(user.secret, safe="")}@' if user else ''
        return f'{"amqps" if self.cluster.tls else "amqp"}://{login}{self.address}:{self.amqp_port}'

    def pika(self, user=None, **parameters):
        """A pika.BlockingConnection; `parameters` go to pika.ConnectionParameters."""
        import pika
        user = user or self.cluster.admin
        if user:
            parameters.setdefault('credentials', pika.PlainCredentials(user.name, user.secret))
            parameters.setdefault('ssl_options', pika.SSLOptions(self.cluster.ssl_context(), self.address))
        parameters = {'socket_timeout': PATIENCE, 'stack_timeout': PATIENCE, **parameters}
        return pika.BlockingConnection(pika.ConnectionParameters(self.address, self.amqp_port, **parameters))

    def proton(self, user=None, **options):
        """A proton.utils.BlockingConnection (AMQP 1.0)."""
        import proton.utils
        user = user or self.cluster.admin
        if user:
            options.update(user=user.name, password=user.secret, allowed_mechs='PLAIN')
        if self.cluster.tls:
            domain = proton.SSLDomain(proton.SSLDomain.MODE_CLIENT)
            domain.set_trusted_ca_db(str(self.cluster.secure / 'ca.crt'))
            domain.set_peer_authentication(proton.SSLDomain.VERIFY_PEER)
            options.update(ssl_domain=domain)
        url = f'{"amqps" if self.cluster.tls else "amqp"}://{self.address}:{self.amqp_port}'
        return proton.utils.BlockingConnection(url, timeout=PATIENCE, **options)


class Cluster(Client):
    """Nodes n1, n2, ...: cluster.nodes[0] or cluster['n1']. Use it in `with`, or through Case.

    config: changes of every node's configuration, or a function from a Node to them. They start from one shard,
    one gateway, one amqp process, segments of 32 MiB and a watchdog of 30 s.
    """
    current = []
    node_class = Node

    def __init__(self, count=1, config=None, tls=False, network=None, program=MAILROOMD, start=True):
        if file_systems.CHOSEN and not _has_own_mounts:
            raise unittest.SkipTest('mount namespaces cannot be made here')
        self.cluster, self.tls, self.network, self.program = self, tls, network, program
        self.changes = config if callable(config) else lambda node: config or {}
        self.nodes, self.admin, self.cleanup = [], None, contextlib.ExitStack()
        self.folder = Path(tempfile.mkdtemp(prefix='mailroom-'))
        self.secure = self.folder / 'secure'
        self.plain_environment = {k: v for k, v in os.environ.items() if not k.startswith(('MAILROOM_', 'XDG_'))}
        self.plain_environment.update(HOME=str(self.folder), PATH=f'{Path(MAILROOM).parent}:{os.environ["PATH"]}')
        self.volume = None
        Cluster.current.append(self)
        try:
            if file_systems.CHOSEN:
                self.volume = file_systems.Volume(file_systems.CHOSEN, self.folder)
            self._form(count)
            if start:
                self.start()
        except BaseException:
            print(self.last_words(), file=sys.stderr)
            self.close()
            raise

    def _form(self, count):
        self.nodes = [self.node_class(self, f'n{i + 1}') for i in range(count)]
        if self.tls:
            nodes = ' '.join(f'--node {n.name}={n.address},localhost' for n in self.nodes)
            self.cli(f'certificate create --cluster test {nodes}', self.secure)
            self.admin = User('admin', self.secure / 'admin.credentials')
        for node in self.nodes:
            node.config['cluster']['initial'] = {n.name: n.peer for n in self.nodes}
            node.configure(self.changes(node))

    def __getitem__(self, name):
        return {node.name: node for node in self.nodes}[name]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    @property
    def server(self):
        return ','.join(node.server for node in self.running() or self.nodes)

    def running(self):
        return [node for node in self.nodes if node.running()]

    def command_line(self):
        """This build's, unless the nodes are too old for it."""
        nodes = self.running() or self.nodes
        return OWN_COMMAND_LINES.get(nodes[0].program, MAILROOM) if nodes else MAILROOM

    def free_ports(self):
        """A range of 20 ports that no other test gets while this cluster exists."""
        for first in random.SystemRandom().sample(PORTS, len(PORTS)):
            claim, ports = socket.socket(socket.AF_UNIX), range(first, first + PORTS.step)
            try:
                claim.bind(f'\0mailroom-test-ports-{first}')
                for port in ports:
                    with socket.socket() as probe:
                        probe.bind(('127.0.0.1', port))
            except OSError:
                claim.close()
                continue
            self.cleanup.callback(claim.close)
            return ports
        raise Failed('no free ports')

    def start(self):
        """Start the nodes that do not run, and wait for the cluster."""
        for node in self.nodes:
            if not node.running():
                node.start(wait=False)
        self.wait()

    def wait(self):
        """Until the running nodes are alive and every partition has a leader."""
        nodes = self.running()
        for node in nodes:
            until(node.listening, f'the ports of {node.name}')

        def formed():
            status = self.json('--timeout 5s cluster status')
            alive = {n['name'] for n in status['nodes'] if n['state'] == 'alive'}
            return alive >= {n.name for n in nodes} and not status['partitions']['without_leader']
        until(formed, 'the cluster')
        if nodes == self.nodes:
            self.cli('cluster status --wait')

    def kill(self):
        for node in self.nodes:
            node.signal(signal.SIGSTOP)  # none sees the others die
        for node in self.nodes:
            node.kill()

    def restart(self):
        """kill -9 of all nodes, then start()."""
        self.kill()
        self.start()

    def add(self, config=None, start=True):
        """A new node that joins."""
        node = self.node_class(self, f'n{len(self.nodes) + 1}')
        if self.tls:
            self.cli(f'certificate add --node {node.name}={node.address},localhost', self.secure)
        node.config['cluster']['join'] = [n.peer for n in self.nodes]
        node.configure(self.changes(node))
        node.configure(config or {})
        self.nodes.append(node)
        if start:
            node.start()
            self.wait()
        return node

    def _running_node(self, name):
        return next((node for node in self.running() if node.name == name), None)

    def leader(self, mailbox, partition=0):
        """Waits until a running node leads the partition."""
        return until(lambda: self._running_node(self.json('mailbox show', mailbox)['partitions'][partition]['leader']),
                     f'a leader of {mailbox}')

    def controller(self):
        return until(lambda: self._running_node(self.json('cluster status')['controller']), 'a controller')

    def user(self, name, rights='', **options):
        """Create a user, for example user('a', '--publish a.* --consume a.*'). Needs tls."""
        path = self.folder / f'{name}.credentials'
        self.cli(f'user create {name} {rights} --credentials', path, **options)
        user = User(name, path)
        for node in self.running():
            until(lambda: node.cli('mailbox list', user=user), f'the login of {name} on {node.name}')
        return user

    def ssl_context(self):
        return ssl.create_default_context(cafile=self.secure / 'ca.crt') if self.tls else None

    def await_obituaries(self):
        for node in self.nodes:
            node.await_obituaries()

    def last_words(self):
        return ''.join(f'\n---- {n.log_file}\n' + '\n'.join(n.log().splitlines()[-15:]) for n in self.nodes)

    def close(self):
        """Fails after a mishap that the test has not allowed."""
        if self not in Cluster.current:
            return
        Cluster.current.remove(self)
        self.await_obituaries()
        self.kill()
        self.cleanup.close()
        try:
            witness.judge()
        finally:
            if self.volume:
                self.volume.close()
            if os.environ.get('KEEP') and not self.volume:
                print(f'kept {self.folder}', file=sys.stderr)
            else:
                shutil.rmtree(self.folder, ignore_errors=True)


class Case(unittest.TestCase):
    shared = None  # arguments of a Cluster that the tests of the class share as self.cluster

    @classmethod
    def setUpClass(cls):
        if cls.shared is not None:
            cls.cluster = cls.enterClassContext(Cluster(**cls.shared))

    def run(self, result=None):
        self.addCleanup(self._judge)  # the first cleanup runs last
        return super().run(result)

    def _judge(self):
        try:
            for cluster in Cluster.current:
                cluster.await_obituaries()
            witness.judge()
        finally:
            witness.allowed.clear()

    def setUp(self):
        self.name = self.id().rsplit('.test_', 1)[-1][:60]  # for a mailbox that no other test uses
        if self.shared is not None and self.cluster.running() != self.cluster.nodes:
            self.cluster.start()

    def start(self, *arguments, **options):
        """A Cluster for this test alone."""
        return self.enterContext(Cluster(*arguments, **options))

    def do(self, *lines, **options):
        """Run commands on self.cluster, with self.name for each @. Returns the last result."""
        return [self.cluster.cli(line.replace('@', self.name), **options) for line in lines][-1]


def bodies(messages):
    return [message['body'] for message in messages]


class _Result(unittest.TextTestResult):
    def _exc_info_to_string(self, err, test):
        return super()._exc_info_to_string(err, test) + ''.join(c.last_words() for c in Cluster.current)

    def addFailure(self, test, err):
        self._summarize(test, err)
        super().addFailure(test, err)

    def addError(self, test, err):
        self._summarize(test, err)
        super().addError(test, err)

    def _summarize(self, test, err):
        """One line for the runner's summary, which has no room for the logs."""
        frames = [f for f in traceback.extract_tb(err[2]) if f.filename.endswith('_test.py')]
        place = f'{Path(frames[-1].filename).name}:{frames[-1].lineno}' if frames else ''
        step = f' (the wall clock was stepped by {shown_times.stepped_s():.3f} s)' if shown_times.stepped_s() else ''
        text = ' '.join(str(err[1]).split())[:400]
        self.stream.writeln(f'\n[CAUSE] {test.id()} {place}{step}: {err[0].__name__}: {text}')


def main():
    """unittest.main; a failure also shows the end of the nodes' logs."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        runner = unittest.TextTestRunner(verbosity=2, resultclass=_Result, warnings='ignore')
        result = unittest.main(testRunner=runner, exit=False).result
    finally:
        for cluster in list(Cluster.current):
            cluster.close()
    witness.judge()
    if not result.wasSuccessful():
        sys.exit(1)
    ran = result.testsRun - sum(isinstance(test, unittest.TestCase) for test, _ in result.skipped)
    sys.exit(SKIPPED if result.skipped and ran <= 0 else 0)
