# SPDX-License-Identifier: Apache-2.0
"""The answers of a release about its own data, which are frozen with the data. This build must give the same ones.

An answer may gain fields. Fields that describe a running node are left out.
"""

import datetime
import json
import re

import frozen
import shown_times

# Each command is asked if the release has it.
COMMANDS = ('mailbox list', 'user list', 'exchange list', 'policy list', 'vhost list', 'definitions export')
OF_THE_MOMENT = '|'.join((
    r'/mailboxes/.*/(epoch|delivered|redelivered)',
    r'/mailboxes/held/.*/(consumers|consumer_count|reason|wait)',  # a node waits a while for the holder of a message
    r'/mailboxes/backing-off/partitions/0/subscriptions/0/oldest',  # releases up to 0.7.0 counted a back-off as age
    r'/mailboxes/rewound/partitions/0/subscriptions/0/oldest',  # after a kill, a replay counts from its storing
    r'/mailboxes/(forgetful|giving-up)/partitions/0/ids',  # the default window has passed
    r'/replies/exchange list/.*/(published|routed)(_per_s)?',
    r'/replies/vhost list/.*/usage/(messages|bytes)',  # counted now and then
    r'/messages/.*/(n|last|crc)'))  # of the line in its file
TIME_TOLERANCE_S = 1
EMPTY_VHOST_OF_0_3 = 'vh.empty.mailroom.vhost'
REWORDED_NOTE = ("a policy's limit drops the oldest messages, an own limit rejects new ones",
                 "a policy's max-length drops the oldest messages, mailroom's limits reject")


def lines(text):
    """The messages of an export or a backup, with the scheduled ones last."""
    messages = [line for line in map(json.loads, text.splitlines()) if 'body' in line or 'body_base64' in line]
    return sorted(messages, key=lambda message: (message['partition'], message['offset'] is None))


def record(node):
    """Asks the node's own command line."""
    def ask(line):
        result = node.cli(line, check=False)
        assert result.returncode in (0, 2), result.stderr  # 2: the release lacks the command
        return result.stdout if result.returncode == 0 else None
    replies = {line: json.loads(text) for line in COMMANDS if (text := ask('--json ' + line))}
    names = [mailbox['name'] for mailbox in replies['mailbox list']['mailboxes']]
    return {'replies': replies, 'mailboxes': {name: node.json('mailbox show', name) for name in names},
            'messages': {name: lines(text) for name in names if (text := ask(f'mailbox export {name}'))}}


def in_present_form(recorded, version):
    """Release 0.3.0 kept an empty virtual host as an exchange, and exported a policy's target without a list.
    Releases up to 0.7.0 exported a policy's own limits without one. They had notes about isolation and about dropped
    jobs, which no longer hold. Nor does the note of 0.8.0 that poison messages stop a key with a limit above 1."""
    for mailbox in recorded['mailboxes'].values():
        if mailbox.get('key_limit', 0) > 1:
            mailbox.get('setting_notes', {}).pop('key_limit', None)
    if frozen.VERSIONS.index(version) > frozen.VERSIONS.index('0.7.0'):
        return recorded
    replies = recorded['replies']
    export = replies.get('definitions export', {})
    if export.get('exchanges', {}).pop(EMPTY_VHOST_OF_0_3, None):
        exchanges = replies['exchange list']['exchanges']
        exchanges[:] = [exchange for exchange in exchanges if exchange['name'] != EMPTY_VHOST_OF_0_3]
        for policy in export['policies']:
            if 'dead-letter' in policy:
                policy['dead-letter'] = [policy['dead-letter']]
    for policy in export.get('policies', []):
        drops = 'overflow' not in policy and 'max-length' not in policy.get('definition', '')
        if drops and policy.get('apply-to') != 'streams':
            policy.update({key: [policy[key]] for key in ('max-messages', 'max-bytes') if key in policy})
    for mailbox in recorded['mailboxes'].values():
        notes = mailbox.get('setting_notes', {})
        notes.pop('isolate_retries_ms', None)
        if not mailbox.get('limit_ready'):
            notes.pop('max_deliveries', None)
    return json.loads(json.dumps(recorded).replace(*REWORDED_NOTE))


def stored_messages(node):
    """By mailbox. One backup is quicker than an export of each."""
    folder = node.cluster.folder / 'messages'
    node.cli('backup', folder)
    return {path.stem.split('-', 1)[1]: lines(path.read_text()) for path in folder.glob('*/*.jsonl')}


def is_same_time(then, now):
    if not all(isinstance(text, str) and shown_times.TIME.fullmatch(text) for text in (then, now)):
        return False
    distance = datetime.datetime.fromisoformat(now) - datetime.datetime.fromisoformat(then)
    return abs(distance.total_seconds()) <= TIME_TOLERANCE_S + shown_times.stepped_s()


def differences(then, now, path='', ignored=OF_THE_MOMENT):
    if re.fullmatch(ignored, path):
        return
    if isinstance(then, dict) and isinstance(now, dict):
        for key in then:
            yield from differences(then[key], now.get(key, 'nothing'), f'{path}/{key}', ignored)
    elif isinstance(then, list) and isinstance(now, list) and len(then) == len(now):
        for index, items in enumerate(zip(then, now)):
            yield from differences(*items, f'{path}/{index}', ignored)
    elif then != now and not is_same_time(then, now):
        yield f'{path}: {then!r:.200} became {now!r:.200}'


def ask_again(node, recorded):
    messages = stored_messages(node)
    shown = {name: json.loads(node.http(f'/api/v1/mailboxes/{name}')[1]) for name in recorded['mailboxes']}
    replies = {line: node.json(line) for line in recorded['replies']}
    if 'vhost list' in replies:  # a mailbox of the default host that has become an aside no longer counts as a queue
        replies['vhost list']['vhosts'][0]['usage']['queues'] += sum(
            box.get('aside', 0) - recorded['mailboxes'][name].get('aside', 0) for name, box in shown.items())
    return {'replies': replies, 'mailboxes': shown,
            'messages': {name: messages.get(name, []) for name in recorded['messages']}}
