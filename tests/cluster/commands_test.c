// SPDX-License-Identifier: Apache-2.0
/* The documented behaviour of the command line: arguments, output, exit codes. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "cluster_story.h"
#include "shell.h"
#include "model/status/counters.h"

#define COUNTER_NAME(name, ...) #name " "

STORY(commands, mailboxes_can_be_created_shown_and_deleted) {
    SHELL(c, 0,
          "mailroom --json mailbox create a --partitions 2 --durability written --route key "
          "--dispatch key --max-messages 1000 --max-bytes 1MiB --overflow drop-oldest --ttl 1h "
          "--max-deliveries 5 --ack-timeout 5s --retain 1d");
    EXPECT_OUTPUT("{\"created\":\"a\"}\n");
    SHELL(c, 0, "mailroom --json mailbox show a");
    output_members("",
                   "name partitions vhost queue replicas durability route dispatch overflow no_default "
                   "max_messages max_bytes "
                   "ttl_ms max_deliveries dead_letter ack_timeout_ms retain_ms retain_bytes "
                   "priorities retry_min_ms retry_max_ms dedup_window_ms dead_letter_on dead_letter_exchange "
                   "dead_letter_key expires_ms auto_delete owner declared_name limit_ready ttl_zero quorum "
                   "limit_zero stream isolate_retries_ms ordered_keys aside key_limit arguments policy "
                   "operator_policy origins setting_notes longest_keys");
    output_members(
        "partitions.1",
        "partition leader replicas copies epoch state reason no_reply messages "
        "bytes scheduled next_due ids subscriptions retained readers first_offset next_offset disk_bytes "
        "appended read reader_lag skipped reader_list");
    output_members(
        "partitions.1.subscriptions.0",
        "name reason wait " SUBSCRIPTION_COUNTERS(COUNTER_NAME) "oldest delayed_until dying_reason consumers");
    cr_assert_eq(output_number("replicas"), 3);
    cr_assert_str_eq(output_text("durability"), "written");
    cr_assert_str_eq(output_text("route"), "key");
    cr_assert_str_eq(output_text("dispatch"), "key");
    cr_assert_str_eq(output_text("overflow"), "drop-oldest");
    cr_assert_eq(output_number("max_bytes"), 1 << 20);
    cr_assert_eq(output_number("ttl_ms"), 3600000);
    cr_assert_eq(output_number("max_deliveries"), 5);
    cr_assert_eq(output_number("ack_timeout_ms"), 5000);
    cr_assert_eq(output_number("retain_ms"), 86400000);
    cr_assert_str_eq(output_text("partitions.0.state"), "ok");
    cr_assert(output_has("partitions.0.replicas.2"));
    SHELL(c, 0, "mailroom mailbox create b --no-default && mailroom --json mailbox show b");
    cr_assert(!output_has("partitions.0.subscriptions.0"));
    SHELL(c, 0, "mailroom --json mailbox list");
    cr_assert_str_eq(output_text("mailboxes.0.name"), "a");
    cr_assert_str_eq(output_text("mailboxes.1.name"), "b");
    SHELL(c, 0, "mailroom mailbox delete a && mailroom mailbox delete b && mailroom --json mailbox list");
    EXPECT_OUTPUT("{\"mailboxes\":[]}\n");
    SHELL(c, 1, "mailroom mailbox show a");
    EXPECT_ERROR("'a' not found");
    SHELL(c, 1, "mailroom mailbox delete a");
}

STORY(commands, a_mailbox_can_be_created_again_with_equal_settings_and_updated, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a --ttl 1h");
    SHELL(c, 0, "mailroom mailbox create a --ttl 60m");
    SHELL(c, 1, "mailroom --json mailbox create a --ttl 2h");
    output_members("error", "code text retryable");
    cr_assert_str_eq(output_text("error.code"), "EXISTS");
    EXPECT_ERROR("ttl");
    SHELL(c, 0, "mailroom mailbox create dead");
    SHELL(c, 0,
          "mailroom mailbox update a --ttl 2h --max-messages 7 --max-bytes 5KiB --max-deliveries 3 "
          "--dead-letter dead --ack-timeout 9s --overflow drop-oldest --retain 2MiB");
    SHELL(c, 0, "mailroom --json mailbox show a");
    cr_assert_eq(output_number("ttl_ms"), 7200000);
    cr_assert_eq(output_number("max_messages"), 7);
    cr_assert_eq(output_number("max_bytes"), 5120);
    cr_assert_eq(output_number("max_deliveries"), 3);
    cr_assert_str_eq(output_text("dead_letter"), "dead");
    cr_assert_eq(output_number("ack_timeout_ms"), 9000);
    cr_assert_str_eq(output_text("overflow"), "drop-oldest");
    cr_assert_eq(output_number("retain_bytes"), 2 << 20);
    SHELL(c, 0, "mailroom mailbox update a --ttl 3h && mailroom --json mailbox show a");
    cr_assert_eq(output_number("max_messages"), 7, "other settings must not change");
    SHELL(c, 2, "mailroom mailbox update a --partitions 4");
    SHELL(c, 2, "mailroom mailbox update a");
    SHELL(c, 1, "mailroom mailbox update nowhere --ttl 1s");
}

STORY(commands, names_are_checked, .nodes = 1) {
    SHELL(c, 2, "mailroom mailbox create ''");
    SHELL(c, 2, "mailroom mailbox create a/b");
    SHELL(c, 2, "mailroom mailbox create $(printf 'x%%.0s' $(seq 129))");
    SHELL(c, 0, "mailroom mailbox create $(printf 'x%%.0s' $(seq 128))");
    SHELL(c, 0, "mailroom mailbox create A-z_0.9");
    SHELL(c, 2, "mailroom subscription create A-z_0.9 'a b'");
    SHELL(c, 2, "mailroom --json mailbox create 'a b'");
    cr_assert(!output_has("error.retryable") || strcmp(output_text("error.code"), "USAGE") == 0);
}

STORY(commands, a_recreated_mailbox_has_no_old_messages, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a --retain 1h && mailroom publish a old1 old2");
    SHELL(c, 0, "mailroom subscription create a s --from first");
    SHELL(c, 0, "mailroom mailbox delete a && mailroom mailbox create a && mailroom publish a new");
    SHELL(c, 0, "mailroom --json consume a --count 1 --wait 30s");
    cr_assert_str_eq(output_text("body"), "new");
    cr_assert_eq(output_number("offset"), 0);
    SHELL(c, 1, "mailroom consume a --subscription s --wait 500ms");
}

STORY(commands, purge_deletes_and_counts_all_messages, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a x --count 100");
    SHELL(c, 0, "mailroom mailbox purge a");
    cr_assert_eq(subscription_number(c, "a", "purged"), 100);
    cr_assert_eq(subscription_number(c, "a", "ready"), 0);
    cr_assert_eq(mailbox_number(c, "a", "partitions.0.messages"), 0);
    SHELL(c, 0, "mailroom publish a after && mailroom consume a --count 1 --wait 5s");
    EXPECT_OUTPUT("after\n");
}

STORY(commands, publish_accepts_text_lines_and_files, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a");
    SHELL(c, 0, "mailroom --json publish a one 'two words' ''");
    EXPECT_OUTPUT("{\"published\":3,\"receipted\":3,\"failed\":0,\"duplicates\":0}\n");
    SHELL(c, 0, "mailroom consume a --count 3");
    EXPECT_OUTPUT("one\ntwo words\n\n");
    SHELL(c, 0, "printf 'a\\n\\nb\\n\\n' | mailroom --json publish a --lines");
    cr_assert_eq(output_number("published"), 3);
    SHELL(c, 0, "printf 'c\\r\\nlast' | mailroom publish a --lines && mailroom consume a --count 5");
    EXPECT_OUTPUT("a\n\nb\nc\nlast\n");
    SHELL(c, 0, "printf '' | mailroom --json publish a --lines");
    cr_assert_eq(output_number("published"), 0);
    SHELL(c, 0,
          "printf 'whole\\ntext\\n' > f && mailroom publish a --file f && mailroom consume a --count 1");
    EXPECT_OUTPUT("whole\ntext\n\n");
    SHELL(c, 0,
          "printf '1\\n2\\n' > f && mailroom publish a --lines --file f && mailroom consume a --count 2");
    EXPECT_OUTPUT("1\n2\n");
    SHELL(c, 0, "printf '' | mailroom publish a && mailroom --json consume a --count 1");
    cr_assert_str_eq(output_text("body"), "");
    SHELL(c, 0, "mailroom --json publish a x --count 250 && mailroom consume a --count 250 | sort | uniq -c");
    EXPECT_WORDS("250 x");
    SHELL(c, 1, "mailroom publish a --file nothing-there");
    SHELL(c, 1, "mailroom --json publish nowhere x");
    cr_assert_eq(output_number("failed"), 1);
    EXPECT_ERROR("nowhere");
}

STORY(commands, consume_prints_json, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a");
    SHELL(c, 0, "mailroom publish a hello --key k1 --header color=red --header empty=");
    SHELL(c, 0, "printf '\\377\\000x' | mailroom publish a");
    SHELL(c, 0, "mailroom consume a --count 2 --format json --credit 1 > both; head -n 1 both");
    output_members(
        "", "mailbox partition offset key headers body attempt redelivered time priority id due deaths");
    cr_assert_str_eq(output_text("mailbox"), "a");
    cr_assert_eq(output_number("partition"), 0);
    cr_assert_str_eq(output_text("key"), "k1");
    cr_assert_str_eq(output_text("headers.color"), "red");
    cr_assert_str_eq(output_text("headers.empty"), "");
    cr_assert_str_eq(output_text("body"), "hello");
    cr_assert_eq(output_number("attempt"), 1);
    cr_assert_eq(strlen(output_text("time")), strlen("2026-01-31T12:00:00.000000Z"));
    SHELL(c, 0, "tail -n 1 both");
    output_members(
        "",
        "mailbox partition offset key headers body_base64 attempt redelivered time priority id due deaths");
    cr_assert_str_eq(output_text("body_base64"), "/wB4");
    cr_assert_eq(output_number("offset"), 1);
}

STORY(commands, consume_ends_under_each_condition, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a 1 2 3 4 5");
    SHELL(c, 0, "mailroom consume a --no-ack --count 5 --wait 30s");
    EXPECT_OUTPUT("1\n2\n3\n4\n5\n");
    SHELL(c, 0, "mailroom consume a --count 2");
    EXPECT_OUTPUT("1\n2\n");
    SHELL(c, 3, "mailroom --json consume a --count 9 --wait 3s > all; code=$?; tail -n 1 all; exit $code");
    cr_assert_str_eq(output_text("error.code"), "TIMEOUT");
    SHELL(c, 0, "mailroom consume a --wait 100ms");
    EXPECT_OUTPUT("");
    cr_assert_eq(subscription_number(c, "a", "acked"), 5);
    SHELL(c, 1, "mailroom consume a --subscription other --wait 1s");
    SHELL(c, 1, "mailroom consume nowhere --wait 1s");
}

STORY(commands, looking_at_messages_does_not_use_up_their_attempts, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a --ack-timeout 1s --max-deliveries 2 && mailroom publish a 1 2 3");
    SHELL(c, 0, "mailroom consume a --no-ack --wait 4s");
    EXPECT_OUTPUT("1\n2\n3\n");
    cr_assert_eq(subscription_number(c, "a", "ready"), 3);
}

static void expect_all_first_attempts(int count) {
    SHELL(c, 0, "mailroom --json consume a --count %d --wait 5s | grep -c '\"attempt\":1,'", count);
    cr_assert_eq(atoi(shell_output()), count, "a release must not count as an attempt: %s", shell_output());
}

STORY(commands, an_interrupted_consumer_releases_unprinted_messages, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a --count 10 x");
    pid_t pid = shell_start(c, "exec mailroom consume a --no-ack --credit 10");
    UNTIL(c, subscription_number(c, "a", "leased") == 10);
    output_members("partitions.0.subscriptions.0.consumers.0",
                   "id client host credit leased delivered holds_since user hung failures");
    cr_assert_eq(shell_stop(pid, SIGINT), 0);
    cr_assert_eq(subscription_number(c, "a", "ready"), 10, "the messages must be released at the end");
    expect_all_first_attempts(10);
}

STORY(commands, a_closed_pipe_releases_unread_messages, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a --count 3 x");
    /* Too large for the pipe, so they cannot be written, however late `head` ends. */
    SHELL(c, 0, "for i in 1 2; do head -c 300000 /dev/zero | tr '\\0' y | mailroom publish a; done");
    SHELL(c, 0, "mailroom consume a --credit 1 | head -n 3");
    EXPECT_OUTPUT("x\nx\nx\n");
    cr_assert_eq(subscription_number(c, "a", "acked"), 3);
    cr_assert_eq(subscription_number(c, "a", "leased"), 0);
    expect_all_first_attempts(2);
}

STORY(commands, bench_prints_one_json_object, .nodes = 1) {
    SHELL(c, 0, "mailroom --json bench both b --count 1000 --size 64 --verify --partitions 2");
    output_members("", "published receipted failed delivered lost duplicates seconds msgs_per_s mb_per_s "
                       "p50_us p99_us p999_us max_us");
    cr_assert_eq(output_number("delivered"), 1000);
    cr_assert_eq(output_number("lost") + output_number("duplicates"), 0);
    SHELL(c, 0, "mailroom --json bench publish b --count 100 --size 64 --window 1 --rate 1000");
    SHELL(c, 0, "mailroom --json bench consume b --count 100");
    SHELL(c, 2, "mailroom bench sideways b");
}

STORY(commands, servers_and_timeouts_can_be_set, .nodes = 1) {
    int port = c->nodes[0].client_port;
    SHELL(c, 0, "mailroom --server 127.0.0.1:1,127.0.0.1:%d mailbox create a", port);
    SHELL(c, 0, "MAILROOM_SERVER=127.0.0.1:%d mailroom mailbox list", port);
    SHELL(c, 0, "MAILROOM_SERVER=127.0.0.1:1 mailroom --server 127.0.0.1:%d mailbox list", port);
    int64_t start = clock_ms();
    SHELL(c, 3, "mailroom --json --timeout 300ms --server 127.0.0.1:1 publish a x");
    cr_assert_eq(output_number("failed"), 1);
    SHELL(c, 3, "mailroom --json --timeout 300ms --server 127.0.0.1:1 mailbox list");
    output_members("error", "code text retryable");
    cr_assert_str_eq(output_text("error.code"), "TIMEOUT");
    cr_assert_lt(clock_ms() - start, 10000);
    /* The timeout applies to each message, not to the whole command. */
    SHELL(c, 0, "(for i in 1 2 3; do echo $i; sleep 0.6; done) | mailroom --timeout 1s publish a --lines");
    SHELL(c, 0, "mailroom --timeout 1s consume a --count 3");
    EXPECT_OUTPUT("1\n2\n3\n");
    SHELL(c, 2, "mailroom --server host:port mailbox list");
    SHELL(c, 2, "mailroom consume a --count 0");
    SHELL(c, 2, "mailroom consume");
    SHELL(c, 2, "mailroom");
    SHELL(c, 0, "mailroom publish --help");
}

STORY(commands, the_cluster_shows_its_nodes) {
    SHELL(c, 0, "mailroom mailbox create a --partitions 4 && mailroom --json cluster status --wait");
    output_members("", "cluster controller nodes partitions operations waiting_for node cut_off "
                       "balancing_paused warnings trial sites");
    output_members("nodes.0",
                   "name state address leaders replicas processes certificate_s insecure zone load "
                   "disk_free_bytes disk_used_bytes memory_bytes memory_limit_bytes clock_offset_us "
                   "may_go why_not plain_ports site stands_by certificate_file backlog_memory_bytes "
                   "backlog_memory_limit_bytes");
    output_members("nodes.0.processes.0", "role pid state restarts version connections");
    output_members("partitions", "total without_leader under_replicated quarantined rebuilding");
    cr_assert_str_eq(output_text("cluster"), "test");
    cr_assert_eq(output_number("partitions.total"), 4);
    for (int i = 0; i < 3; i++) {
        cr_assert_eq(output_number("nodes.%d.replicas", i), 4);
        cr_assert_str_eq(output_text("nodes.%d.processes.3.state", i), "ready");
    }
}
