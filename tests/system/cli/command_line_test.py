# SPDX-License-Identifier: Apache-2.0
"""The command line as people use it: typed values, files from other systems, terminals, shell workers."""

import contextlib
import datetime
import json
import os
import pty
import re
import select
import subprocess
import termios
from pathlib import Path

import harness


def shown_on(terminal):
    seen = b''
    with open(terminal, 'rb', 0) as screen, contextlib.suppress(OSError):
        while part := screen.read(4096):
            seen += part
    return seen


class CommandLine(harness.Case):
    shared = dict(config={'limits': {'message': '1MiB'}})

    def cli(self, line, *words, **options):
        """Q stands for the mailbox of the test."""
        return self.cluster.cli(line.replace('Q', self.name), *words, **options)

    def json(self, line, *words, **options):
        return json.loads(self.cli('--json ' + line, *words, **options).stdout)

    def fails(self, code, text, line, *words, **options):
        result = self.cli(line, *words, check=False, **options)
        self.assertEqual(result.returncode, code, result.stderr)
        self.assertIn(text, result.stderr)
        return result

    def peek(self, field='body', line='Q'):
        return [json.loads(one)[field] for one in self.cli('--json mailbox peek ' + line).stdout.splitlines()]

    def counters(self):
        return self.json('mailbox show Q')['partitions'][0]['subscriptions'][0]

    def on_terminal(self, line):
        ours, theirs = pty.openpty()
        termios.tcsetwinsize(ours, (24, 80))
        process = self.cluster.background(line.replace('Q', self.name), stdout=theirs, stderr=theirs)
        os.close(theirs)
        seen = shown_on(ours)
        self.assertEqual(process.wait(), 0, seen)
        return seen.decode()

    def test_an_option_of_another_command_changes_nothing(self):
        self.do('mailbox create @', 'publish @ kept')
        for line in 'mailbox delete Q --yes', 'mailbox purge Q --dry-run':
            self.fails(2, 'nothing was done', line)
        self.assertEqual(self.cluster.consume(self.name, 1)[0]['body'], 'kept')

    def test_a_subscription_from_next_gets_only_new_messages(self):
        self.do('mailbox create @ --stream', 'publish @ old', 'subscription create @ s --from next', 'publish @ new')
        self.assertEqual(self.cluster.consume(self.name, 1, '--subscription', 's')[0]['body'], 'new')

    def test_a_certificate_names_hosts_without_ports(self):
        self.cli('certificate create --cluster c --node n1=127.0.0.1:7400,mq.example:7400,[::2]:7400,::1 Q')
        file = self.cluster.folder / self.name / 'n1/admin.crt'
        names = harness.run(['openssl', 'x509', '-noout', '-ext', 'subjectAltName', '-in', file]).stdout
        self.assertIn('IP Address:127.0.0.1, DNS:mq.example, IP Address:0:0:0:0:0:0:0:2, IP Address:0:0:0:0:0:0:0:1',
                      names)

    def test_a_fraction_is_quoted_as_it_was_typed(self):
        policy = dict(name='p', pattern='^$', vhost='/', definition={'max-length': 12000.0})
        self.fails(1, "'12000.0' is not valid", 'definitions apply -',
                   input=json.dumps(dict(rabbit_version='4', policies=[policy])))

    def test_huge_line_is_reported_and_not_buffered(self):
        self.cli('mailbox create Q')
        process = self.cluster.background('--json publish --lines', self.name, stdin=subprocess.PIPE)
        process.stdin.writelines(['a\n', *['x' * 2 ** 20] * 300, '\nb\n'])
        with open(f'/proc/{process.pid}/status') as status:
            self.assertLess(int(status.read().split('VmHWM:')[1].split()[0]), 150 * 1024)
        result = json.loads(process.communicate()[0])
        self.assertEqual((process.returncode, result['receipted'], result['failed']), (1, 2, 1))
        self.assertRegex(result['error']['text'], 'line 2: .*1048576')
        self.assertEqual(self.peek(), ['a', 'b'])

    def test_input_that_is_not_stored_is_a_failure(self):
        self.cli('mailbox create Q')
        for file, cause in ('/dev/zero', 'too large'), ('.', 'directory'), ('missing', 'No such file'):
            self.assertEqual(json.loads(self.fails(1, cause, '--json publish Q --file', file).stdout)['failed'], 1)
        self.cli('publish Q', input='x' * 2 ** 20)
        self.assertEqual(self.peek('body_size'), [2 ** 20])

    def test_a_burst_passes_a_small_mailbox_that_drops_the_oldest(self):
        self.cli('mailbox create Q --max-messages 20 --overflow drop-oldest --durability none')
        lines = [str(n) for n in range(40000)]
        self.assertEqual(self.json('publish Q --lines', input='\n'.join(lines))['receipted'], len(lines))
        self.assertEqual((self.counters()['published'], self.peek()), (len(lines), lines[-20:]))

    def test_closed_descriptors_lose_nothing(self):
        self.cli('mailbox create Q')
        self.cli('publish Q kept')
        self.fails(1, 'standard input', 'publish Q', prefix=['sh', '-c', '"$@" <&-', 'sh'])
        self.fails(1, 'standard output', 'consume Q --count 1', prefix=['sh', '-c', '"$@" >&-', 'sh'])
        self.assertEqual(self.peek(), ['kept'])

    def test_lines_from_windows(self):
        self.cli('mailbox create Q')
        lines = ['grün', '', 'a' + '😀' * 9000]
        for encoding in 'utf-8', 'utf-16-le', 'utf-16-be', 'utf-32-le':
            data = ('\ufeff' + '\r\n'.join(lines) + '\r\n\r\n').encode(encoding)
            for options in '', '--strip':
                self.assertEqual(self.cli(f'publish Q --lines {options}', input=data).stderr, '')
                self.assertEqual(self.peek(), lines)
                self.cli('mailbox purge Q')
        self.fails(1, 'UTF-16', 'publish Q --lines', input=b'\xff\xfea')

    def test_lines_of_two_marked_files(self):
        self.cli('mailbox create Q')
        for encoding in 'utf-8', 'utf-16-le':
            self.cli('publish Q --lines', input='\ufeffa\r\n\ufeffb\ufeff\r\n'.encode(encoding))
            self.assertEqual(self.peek(), ['a', 'b\ufeff'])
            self.cli('mailbox purge Q')

    def test_a_terminal_shows_all_that_was_removed_before_ctrl_c(self):
        self.cli('mailbox create Q')
        self.cli('publish Q --lines', input='job\n' * 1500)  # more than the terminal's reader has at hand
        ours, theirs = pty.openpty()
        modes = termios.tcgetattr(theirs)
        process = self.cluster.background(f'consume {self.name}',
                                          prefix=['sh', '-c', f'exec "$@" 1<>{os.ttyname(theirs)}', 'sh'])
        harness.until(lambda: not self.peek(), 'the acks')
        os.write(ours, modes[6][termios.VINTR])
        self.assertEqual(process.wait(harness.PATIENCE), 0)
        self.assertEqual(termios.tcgetattr(theirs), modes)
        os.close(theirs)
        self.assertEqual(shown_on(ours).count(b'job'), 1500)

    def test_bytes_that_stay(self):
        self.cli('mailbox create Q')
        marked = '\ufeffa\r\n\r\n'
        for options, text, bodies in (('', marked, [marked]), ('--strip', marked, [marked[1:]]),
                                      ('--lines', 'a\r\r\nb\rc\n', ['a\r', 'b\rc']), ('--lines', '\n\n', ['', ''])):
            self.cli(f'publish Q {options}', input=text.encode())
            self.assertEqual(self.peek(), bodies)
            self.cli('mailbox purge Q')
        self.cli('publish Q --lines', input=b'\xff')
        self.assertEqual(self.peek('body_base64'), ['/w=='])

    def test_lines_that_end_with_a_carriage_return_alone(self):
        self.cli('mailbox create Q')
        for text in b'a\rb\r', b'a\rb':
            self.fails(1, "tr '\\r'", 'publish Q --lines', input=text)
        self.assertEqual(self.peek(), [])

    def test_an_import_names_what_is_wrong_with_its_form(self):
        self.cli('mailbox create Q')
        for text, cause in ((b'[{"body":"a"}]', "jq -c '.[]'"), (b'[\n{"body":"a"}\n]', "jq -c '.[]'"),
                            (b'{\n"body":"a"\n}', 'jq -c .'), (b'{"body":"a"}\r{"body":"b"}\r', 'carriage return'),
                            (b'// saved by hand\n', 'not JSON')):
            self.fails(1, cause, 'mailbox import Q', input=text)

    def test_syntax_errors_show_no_password(self):
        for text in ('{"users": {"a": {"password": "hunter2\\q"}}}', '{"users": {"a": {"password" "hunter2"}}}',
                     'users: {a: {password: !hunter2 }}', 'users: {a: {password:hunter2}}',
                     'users: {a: {password: correct-horse-battery,hunter2}}'):
            self.assertNotIn('hunter2', self.fails(1, 'line 1', 'definitions apply -', input=text).stderr)

    def test_a_comment_before_json_is_no_fault_of_indenting(self):
        self.fails(1, 'line 1: not valid JSON', 'definitions apply -', input='// note\n{\n"queues": []\n}')

    def test_a_flag_that_would_do_nothing_is_refused(self):
        text = 'queues: [{name: %s, vhost: /, arguments: {x-single-active-consumer: %%s}}]' % self.name
        for word in 'yes', 'on', 'maybe', '"True"':
            self.fails(1, 'expected true or false', 'definitions apply -', input=text % word)
        self.cli('definitions apply -', input=text % 'no')
        self.cli('mailbox delete Q')
        self.cli('definitions apply -', input='mailroom_version: 0.7.0\n' + text % '"yes"')

    def test_a_time_needs_an_offset_unless_the_machine_runs_on_utc(self):
        self.cli('mailbox create Q --retain 1h')
        for zone in 'EST5', 'GMT0BST,M3.5.0/1,M10.5.0':
            for line in 'publish Q a --at', 'consume Q --from', 'subscription create Q s --from':
                for time in '2026-01-31 12:00', '2026-01-31':
                    self.fails(2, 'Z or an offset', line, time, prefix=['env', f'TZ={zone}'])
        for zone, time in ('UTC0', '2026-01-31'), ('EST5', '2026-01-31 12:00 UTC'), ('EST5', '2026-01-31T12:00-05:00'):
            self.cli('publish Q a --at', time, prefix=['env', f'TZ={zone}'])
        self.assertEqual(self.peek(), ['a'] * 3)

    def test_help_has_groups_and_begins_with_the_everyday_commands(self):
        groups = re.findall(r'^[A-Z].*:\n((?:  [a-z].*\n)+)', self.cli('--help').stdout, re.M)
        self.assertEqual([line.split()[0] for line in groups[0].splitlines()], ['publish', 'consume', 'request'])
        self.assertLess(max(group.count('\n') for group in groups), 20)
        self.assertIn('completion', groups[-1])

    def test_an_event_can_be_found_by_its_kind(self):
        self.cli('mailbox create Q --durability none')
        self.cli('publish Q job')
        self.cli('consume Q --count 1 --exec', 'exit 65')
        event = json.loads(harness.until(lambda: self.cli('--json events --mailbox Q').stdout).splitlines()[-1])
        fields = f'{event["node"]} {event["process"]} {event["level"]} {event["text"]} [{event["kind"]}]\n'
        self.assertIn('Z ' + fields, self.cli('events --mailbox Q').stdout)
        self.assertIn('Z ' + fields, self.cluster[event['node']].log())

    def test_base64_has_only_its_own_digits(self):
        self.cluster.cli('mailbox create digits')
        for text in 'QUJDéé', 'QUJD\0':
            result = self.cluster.cli('mailbox import digits --edited', input=json.dumps(dict(body_base64=text)),
                                      check=False)
            self.assertIn('base64', result.stderr)
        self.assertEqual(self.cluster.json('mailbox show digits')['partitions'][0]['messages'], 0)

    def test_a_syntax_error_uses_up_no_attempt(self):
        self.cluster.cli('mailbox create typo --max-deliveries 1')
        self.cluster.cli('publish typo first second')
        result = self.cluster.cli('consume typo --count 2 --exec', 'echo "oops', check=False)
        self.assertEqual(self.cluster.cli('mailbox peek typo').stdout.split(), ['first', 'second'])
        self.assertEqual(result.returncode, 1)
        self.assertIn('attempt 1: failed: exit code 2',
                      self.cluster.cli('consume typo --count 1 --exec "exit 2"').stderr)

    def test_a_missing_dead_letter_mailbox_is_named(self):
        self.assertIn("'nowhere' does not exist", self.cluster.cli('mailbox create one --dead-letter nowhere').stderr)
        self.assertEqual(self.cluster.cli('mailbox create two --dead-letter one').stderr, '')
        self.assertIn("'on' does not exist", self.cluster.cli('mailbox update two --dead-letter on').stderr)

    def test_typed_settings(self):
        self.cli('mailbox create Q --max-bytes "1.5 gib" --ack-timeout 1h30m --ttl 500us --overflow Drop_Oldest '
                 '--retain 7d --retain 10MB')
        expected = dict(max_bytes=3 * 2 ** 29, ack_timeout_ms=5400000, ttl_ms=1, overflow='drop-oldest',
                        retain_ms=7 * 86400000, retain_bytes=10 ** 7)
        shown = self.json('mailbox show Q')
        self.assertEqual({key: shown[key] for key in expected}, expected)
        self.fails(2, '3600B', 'mailbox update Q --retain 3600')
        self.fails(1, '3600B', 'definitions apply -', input='mailboxes: {%s: {retain: 3600}}' % self.name)
        self.cli('mailbox update Q --ttl 0 --retain 0')
        self.fails(2, '--ttl', 'mailbox update Q --ttl 30')

    def test_typed_times(self):
        self.cli('mailbox create Q')
        self.cli('publish Q old')
        self.cli('publish Q new')
        printed = self.peek('time')[1]
        east = datetime.datetime.fromisoformat(printed).astimezone(datetime.timezone(datetime.timedelta(hours=1)))
        for name, start, bodies in ('a', printed, ['new']), ('b', str(east), ['new']), ('c', '1h', ['old', 'new']):
            self.cli(f'subscription create Q {name} --from', start)
            self.assertEqual(harness.until(lambda: self.peek(line=f'Q --subscription {name}')), bodies)
        self.assertIn(printed, self.cli('subscription list Q').stdout)
        self.fails(2, 'date that exists', 'subscription create Q d --from 2026-02-31')
        self.assertIn('2026-12-24', self.cli('subscription create Q d --from 20261224').stderr)

    def test_text_of_clients_is_escaped(self):
        body = 'x\x1b[31m\x9b'
        self.cli('mailbox create Q')
        self.cli('publish Q', body, '--header', os.fsdecode(b'gr\xfcn=1'))
        self.assertEqual(self.cli('mailbox peek Q').stdout, body + '\n')
        self.assertEqual(self.peek('headers'), [{'gr\\xfcn': '1'}])
        self.assertEqual(self.on_terminal('mailbox peek Q'), 'x\\x1b[31m\\xc2\\x9b\r\n')
        self.assertIn('\\u009b', self.on_terminal('--json mailbox peek Q'))
        program = self.cluster.folder / os.fsdecode(b'x\x1b[31m\nFORGED\xfc')  # a client is named after its program
        program.symlink_to(harness.MAILROOM)
        holder = self.cluster.background('consume --no-ack', self.name, program=program)
        self.addCleanup(harness.end, holder)
        holder.stdout.readline()
        for line in 'mailbox show Q', 'explain Q', 'connection list':
            self.assertIn('x\\x1b[31m\\x0aFORGED\\xfc', self.cli(line).stdout)
        self.assertIn('FORGED', self.json('explain Q')['findings'][0]['text'])

    def test_small_terminal(self):
        self.cli('mailbox create Q')
        self.cli('publish Q a b')
        table = self.on_terminal('top --once --every 500ms').split('MAILBOX')[1].splitlines()
        self.assertLessEqual(max(map(len, table)), 80)
        self.assertRegex('\n'.join(table), f'TROUBLE(.|\n)*{self.name} .* no-consumer')
        self.assertIn('exported 2 messages', self.on_terminal('mailbox export Q --file Q'))
        self.assertIn('read 2 messages', self.on_terminal('mailbox import Q Q'))

    def test_a_duration_is_no_time_to_publish_at(self):
        self.cli('mailbox create Q')
        self.fails(2, 'use --delay 10m', 'publish Q early --at 10m')
        self.cli('publish Q prompt --at now')
        self.assertEqual(self.peek(), ['prompt'])

    def test_a_raw_peek_cuts_no_body(self):
        bodies = ['small', 'a' * 65537, 'b' * 2 ** 20, 'last']
        for name, options, delay, peek in (('Q', '--partitions 3', '', ''), ('Q.stream', '--stream', '', ''),
                                           ('Q.later', '--partitions 3', '--delay 1h', '--scheduled')):
            self.cli(f'mailbox create {name} {options}')
            for body in bodies:
                self.cli(f'publish {name} {delay}', input=body)
            shown = self.cli(f'mailbox peek {name} {peek}').stdout.split()
            self.assertTrue(sorted(shown) == sorted(bodies), (name, list(map(len, shown))))

    def test_attributes(self):
        self.cli('mailbox create Q --priorities 4 --dedup-window 1h')
        self.cli('publish Q a b --id job --priority 2')
        self.assertEqual(self.json('publish Q --lines --id job', input='a\nb\nc\n')['duplicates'], 2)
        self.assertEqual((self.peek('id'), self.peek('priority')), (['job.1', 'job.2', 'job.3'], [2, 2, 0]))
        due = f'{datetime.date.today().year + 2}-01-31T12:00:00.000000Z'
        self.cli('publish Q later --at', due)
        self.assertEqual(self.peek('due', 'Q --scheduled'), [due])
        self.cli('subscription pause Q default')
        harness.until(lambda: [f['code'] for f in self.json('explain Q')['findings']] == ['paused', 'scheduled'])
        for options in '--delay 4000d', '--ttl 0', '--priority 256', '--id ""', '--at now --delay 1s':
            self.fails(2, options.split()[0], 'publish Q x ' + options)
        created = self.cli('mailbox create Q.plain --dead-letter-on expired --dead-letter-key k')
        self.assertEqual(created.stderr.count('no effect'), 2)
        self.assertEqual(self.cli('publish Q.plain x --id a --priority 1').stderr.count('no effect'), 1)

    def test_exit_codes_settle(self):
        self.cli('mailbox create Q.dead')
        self.cli('mailbox create Q --max-deliveries 2 --dead-letter Q.dead')
        self.cli('publish Q 0 65 1 --id job --key', '$(exit 9)')
        script = 'echo "$MAILROOM_MAILBOX $MAILROOM_KEY $MAILROOM_ID $MAILROOM_ATTEMPT"; exit $(cat)'
        self.assertEqual(self.cli('consume Q --count 4 --exec', script).stdout.splitlines(),
                         [f'{self.name} $(exit 9) job.{run}' for run in ('1 1', '2 1', '3 1', '3 2')])
        harness.until(lambda: [d[0]['reason'] for d in self.peek('deaths', 'Q.dead')] == ['rejected', 'max-deliveries'])
        self.fails(1, 'misspelt', 'mailbox redrive Q.dead --to misspelt')
        self.assertEqual(self.json('mailbox redrive Q.dead'), {'moved': 2})
        self.fails(1, '127', 'consume Q --exec ./missing')
        self.fails(2, 'empty', 'consume Q --exec ""')
        self.assertEqual((self.peek(), self.peek('attempt')), (['65', '1'], [1, 1]))

    def test_a_worker_ends_when_its_output_is_closed(self):
        self.cli('mailbox create Q')
        worker = self.cluster.background('consume --exec cat', self.name)
        worker.stdout.close()
        self.cli('publish Q a b')
        self.assertEqual((worker.wait(harness.PATIENCE), self.peek('attempt')), (1, [2, 1]))

    def test_long_jobs_keep_their_leases_and_finish(self):
        self.cli('mailbox create Q --ack-timeout 4s')
        self.cli('publish Q a b c')
        script = 'echo started; sleep 5; until [ -e go ]; do sleep 0.1; done'
        worker = self.cluster.background('consume --jobs 2 --wait 30s --exec', script, self.name)
        self.assertEqual([worker.stdout.readline() for _ in range(2)], ['started\n'] * 2)
        worker.terminate()
        (self.cluster.folder / 'go').touch()
        self.assertEqual((worker.stdout.read(), worker.wait()), ('', 0))
        self.assertEqual((self.counters()['acked'], self.peek(), self.peek('attempt')), (2, ['c'], [1]))

    def test_a_second_signal_ends_the_programs_of_a_job(self):
        self.cli('mailbox create Q')
        self.cli('publish Q a')
        worker = self.cluster.background('consume --exec', '(echo started; sleep 999; true) | cat; true', self.name)
        self.assertEqual(worker.stdout.readline(), 'started\n')
        worker.terminate()
        status = Path(f'/proc/{worker.pid}/status')
        harness.until(lambda: 'ShdPnd:\t0000000000000000' in status.read_text())  # two pending signals count as one
        worker.terminate()
        worker.wait(harness.PATIENCE)
        self.assertTrue(select.select([worker.stdout], [], [], harness.PATIENCE)[0], 'a program still has the pipe')
        self.assertEqual((worker.stdout.read(), worker.returncode, self.peek('attempt')), ('', 0, [2]))

    def test_request_and_reply(self):
        self.cli('mailbox create Q')
        self.cli('exchange create Q --type Topic')
        self.cli('exchange bind Q Q --key upper.*')
        self.fails(1, 'lower.case', 'publish lower.case x --exchange Q')
        worker = self.cluster.background('consume --count 3 --reply --exec', 'tr a-z A-Z', self.name)
        self.cli('publish Q', 'wants no reply')
        self.assertEqual(self.cli('request Q hello').stdout, 'HELLO\n')
        self.assertEqual(self.json('request upper.case --exchange Q', input='x' * 500000)['body'], 'X' * 500000)
        self.assertEqual((worker.stdout.read(), worker.wait(), self.counters()['acked']), ('WANTS NO REPLY', 0, 3))
        self.fails(3, '', 'request Q hello --timeout 500ms')
        self.cli('exchange unbind Q Q --key upper.*')
        self.assertIn((self.name, []), [(x['name'], x['bindings']) for x in self.json('exchange list')['exchanges']])

    def test_ignored_parts_of_a_binding(self):
        self.cli('mailbox create Q')
        for words in 'amq.fanout Q --key a', 'amq.headers Q --key a', 'amq.match Q --key a --header a=b':
            self.fails(2, 'ignores the key', f'exchange bind {words}')
        for exchange in 'amq.topic', 'amq.direct', 'amq.fanout':
            self.fails(2, 'ignores headers', f'exchange bind {exchange} Q --header a=b')
        self.assertNotIn(self.name, self.cli('exchange list').stdout)
        self.cli('exchange create Q --type fanout')
        self.fails(2, 'ignores the key', 'exchange bind Q Q --key a')
        self.assertEqual(self.cli('exchange bind amq.fanout Q --key "#"').stderr, '')  # asks for all, and gets all
        self.cli('exchange bind amq.match Q --key a --arguments \'{"a":"b"}\'')

    def test_completion(self):
        self.cli('mailbox create completed')
        self.cli('exchange create cogs --type fanout')
        script = 'source <(mailroom completion bash); COMP_LINE=$0 COMP_POINT=${#0}; _mailroom; echo "${COMPREPLY[@]}"'
        for typed, offered in [('mailb', 'mailbox'), ('--timeout 5s user key ', 'add remove'),
                               ('publish q --de', '--delay'), ('consume compl', 'completed'),
                               ('mailbox create q --durability ', 'synced written none'),
                               ('mailbox update q --du', ''), ('publish q --file ', ''),
                               ('exchange bind amq.topic compl', 'completed'), ('publish k --exchange=co', 'cogs'),
                               ('mailbox create q --dead-letter compl', 'completed')]:
            harness.until(lambda: harness.run(['bash', '-c', script, 'mailroom ' + typed],
                                              env=self.cluster.environment()).stdout.strip() == offered, typed)
        zsh = ('compdef() {}; compset() {}; compadd() { shift; echo $@ }; _files() { echo files }\n'
               'source <(mailroom completion zsh); words=(${=1}); CURRENT=$#words; _mailroom')
        for typed, offered in ('consume compl', 'completed'), ('mailbox import q back', 'files'):
            harness.until(lambda: harness.run(['zsh', '-fc', zsh, 'zsh', 'mailroom ' + typed],
                                              env=self.cluster.environment()).stdout.strip() == offered, typed)

    def test_no_changes_over_http_without_logins(self):
        self.cli('mailbox create Q')
        status, text = self.cluster['n1'].http(f'/api/v1/mailboxes/{self.name}/publish', data=b'{"body": "x"}',
                                               headers={'Content-Type': 'application/json'})
        self.assertEqual((status, self.peek()), (403, []))
        self.assertIn('login', text)


class Hints(harness.Case):
    shared = dict(tls=True)

    def test_an_update_names_the_patterns_that_it_replaces(self):
        def update(options):
            return self.cluster.cli(f'user update ann {options}').stdout
        self.cluster.user('ann', '--publish shop.* --consume shop.*')
        self.assertEqual(update('--publish shop.* --publish mail.*'), '')
        self.assertIn("replaced --publish 'shop.*';", update('--publish mail.*'))
        self.assertEqual(update("--publish * --consume ''"), '')
        self.assertIn("replaced --publish '*';", update('--publish /*'))

    def test_a_request_says_that_nobody_consumes(self):
        def complaint():
            result = self.cluster.cli(f'--timeout 2s request {self.name} hello', check=False)
            self.assertEqual(result.returncode, 3)
            return result.stderr
        self.do('mailbox create @')
        self.assertIn('no consumer is connected', complaint())
        self.cluster.background(f'consume {self.name}')
        harness.until(lambda: self.cluster.json('mailbox show', self.name)['partitions'][0]['subscriptions'][0]
                      ['consumers'], 'the consumer')
        self.assertNotIn('no consumer', complaint())

    def test_top_lists_generated_names_last_unless_messages_wait(self):
        def place(name):
            return self.cluster.cli('top --once').stdout.index(name)
        self.do('mailbox create amq.gen.one', 'mailbox create zebra')
        harness.until(lambda: 'zebra' in self.cluster.cli('top --once').stdout)
        self.assertLess(place('zebra'), place('amq.gen.one'))
        self.do('publish amq.gen.one text')
        harness.until(lambda: place('amq.gen.one') < place('zebra'), 'the waiting message')

    def test_a_start_names_a_failed_lookup(self):
        text = (f'{{data: {self.cluster.folder}/new, insecure: true, '
                'listen: {client: "a..b:7400"}, advertise: {client: "127.0.0.1:7400"}}')  # no name server is asked
        result = harness.run([harness.MAILROOMD, '--config', '/dev/stdin'], input=text, check=False)
        self.assertIn('the lookup of that name fails', result.stderr)

    def test_the_check_of_a_configuration_names_a_client_port_in_initial(self):
        def check(port):
            text = f'{{node: n1, data: {self.cluster.folder}/new, cluster: {{initial: {{n1: "127.0.0.1:{port}"}}}}}}'
            return harness.run([harness.MAILROOMD, '--check-config', '/dev/stdin'], input=text).stderr
        self.assertIn('names the client port 7400', check(7400))
        self.assertNotIn('client port', check(7410))


if __name__ == '__main__':
    harness.main()
