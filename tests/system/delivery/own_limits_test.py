# SPDX-License-Identifier: Apache-2.0
"""mailroom's own limits reject, also as a policy on an AMQP queue. RabbitMQ's limits drop."""

import harness
import earlier
from defaults import DROP, REJECT, Limits, declare, get, overflows, put

QUEUES = {
    'own.plain': ({}, REJECT),
    'own.long': ({'x-max-length': 1000}, REJECT),  # the policy's limit is in force
    'own.ring': ({'x-max-length': 2}, DROP),
    'own.ring-of-bytes': ({'x-max-length-bytes': 1000}, DROP),
    'own.named': ({'x-overflow': 'drop-head'}, DROP),
    'own.quorum': ({'x-queue-type': 'quorum'}, REJECT),
    'own.named-quorum': ({'x-queue-type': 'quorum', 'x-overflow': 'drop-head'}, DROP),
    'operator': ({}, REJECT),
    'key': ({}, DROP),
    'form': ({}, REJECT),
    'file': ({}, REJECT),
    'library': ({}, REJECT)}
# Saves each policy again with another priority, and adds one.
PROGRAM = """
#include <mailroom.h>
int main(void) {
    mr_client *client;
    const mr_policy_list *list;
    mr_settings settings;
    if (mr_client_open(NULL, &client, NULL) || mr_policies(client, 60000, &list, NULL))
        return 1;
    for (size_t i = 0; i < list->count; i++) {
        mr_policy saved = *list->policies[i];
        saved.priority++;
        if (mr_policy_set(client, &saved, 60000, NULL))
            return 2;
    }
    mr_settings_init(&settings);
    settings.max_messages = 10;
    mr_policy added = {sizeof added, "library", NULL, "^library", &settings, MR_UPDATE_MAX_MESSAGES};
    return mr_policy_set(client, &added, 60000, NULL);
}
"""


class OwnLimits(Limits):
    def test_each_way_in_and_each_export(self):
        cluster = self.start(tls=True)
        for name, (arguments, _) in QUEUES.items():
            declare(cluster, name, arguments)
        cluster.cli('publish own.plain x --count 100')
        self.assertEqual(cluster.cli('policy set own ^own --max-messages 10').stderr, '')
        cluster.cli('policy set cap ^operator --operator --max-bytes 1MiB')
        put(cluster, 'key', pattern='^key', definition={'max-length': 10})
        put(cluster, 'form/settings', pattern='^form', definition={}, settings={'max-messages': '10'})
        cluster.cli('definitions apply -', input='policies: {file: {pattern: ^file, max-bytes: 1KiB}}')
        program, library = cluster.folder / 'program', earlier.with_new_library()
        harness.run(['cc', '-I', harness.ROOT / 'client/include', '-o', program, *library['LD_PRELOAD'].split(),
                     '-xc', '-', '-L', harness.BUILD / 'client/lib', '-lmailroom'], input=PROGRAM)
        harness.run([program], env={**cluster.environment(), **library})
        cluster.restart()
        expected = {name: overflow for name, (_, overflow) in QUEUES.items()}
        self.assertEqual(overflows(cluster), expected)
        self.assertIn('full', cluster.cli('publish own.plain more', check=False).stderr)
        self.assertEqual(cluster.json('mailbox show own.plain')['partitions'][0]['messages'], 100)
        self.expect_in_copies(cluster, expected)

        shown = get(cluster, 'policies/%2F/own')['definition']
        self.assertEqual(shown, {'max-length': 10, 'overflow': 'reject-publish'})
        put(cluster, 'own', pattern='^own', definition={**shown, 'message-ttl': 3600000})
        self.assertEqual(overflows(cluster), expected)
        put(cluster, 'own', pattern='^own', definition={'max-length': 10})
        self.assertEqual(overflows(cluster)['own.plain'], DROP)


if __name__ == '__main__':
    harness.main()
