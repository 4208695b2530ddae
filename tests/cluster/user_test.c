// SPDX-License-Identifier: Apache-2.0
/* The commands for users: rights, keys, credentials files, and invalid arguments. */
#include <string.h>

#include "cluster_story.h"
#include "shell.h"

STORY(user, rights_can_be_added_replaced_and_removed, .nodes = 1, .tls = "require") {
    SHELL(c, 0, "mailroom user list");
    EXPECT_OUTPUT("");
    SHELL(c, 0, "mailroom user create web --publish 'orders.*' --publish jobs --consume jobs");
    EXPECT_OUTPUT("web.credentials is the credentials file of user web. The secret is stored only there.\n");
    SHELL(c, 0, "mailroom user list");
    EXPECT_OUTPUT("NAME                     KEYS  RIGHTS\n"
                  "web                         1  publish orders.*, publish jobs, consume jobs\n");
    SHELL(c, 0, "mailroom user update web --publish '' --manage 'jobs*' --observe");
    SHELL(c, 0, "mailroom --json user show web");
    output_members("", "name admin observe rules keys permissions imported management impersonate local "
                   "max_connections max_channels connections channels");
    output_members("rules.0", "pattern publish consume manage max_mailboxes max_bytes");
    output_members("keys.0", "label key expires");
    cr_assert_str_eq(output_text("rules.0.pattern"), "jobs");
    cr_assert_str_eq(output_text("rules.1.pattern"), "jobs*");
    cr_assert(!output_has("rules.2") && !output_has("keys.1"));
    SHELL(c, 0, "mailroom user update web --no-observe --admin && mailroom user list | grep web");
    EXPECT_OUTPUT("web                         1  admin, consume jobs, manage jobs*\n");
    SHELL(c, 0, "mailroom --json user delete web");
    EXPECT_OUTPUT("{\"deleted\":\"web\"}\n");
    SHELL(c, 0,
          "mailroom user create anonymous --publish '*' && mailroom --json user list && ls *.credentials");
    cr_assert(!output_has("users.0.keys.0") && !strstr(shell_output(), "anonymous.credentials"), "%s",
              shell_output());
    SHELL(c, 1, "mailroom user delete web");
    EXPECT_ERROR("user 'web' not found");
    SHELL(c, 1, "mailroom user show web");
    EXPECT_ERROR("user 'web' not found");
    SHELL(c, 1, "mailroom user update web --admin");
    EXPECT_ERROR("user 'web' not found");
}

STORY(user, a_new_credentials_file_is_private_and_never_overwrites_another, .nodes = 1, .tls = "require") {
    SHELL(c, 0, "umask 000; mailroom user create web --admin --credentials my.file && stat -c %%a my.file");
    EXPECT_WORDS("\n600\n");
    SHELL(c, 0, "env -u MAILROOM_SERVER mailroom --credentials my.file user list");
    SHELL(c, 1, "mailroom user create shop --credentials my.file");
    EXPECT_ERROR("my.file exists already. Here, --credentials names a new file");
    SHELL(c, 1, "mailroom user create web --credentials other.file");
    EXPECT_ERROR("user 'web' already exists");
    SHELL(c, 2, "ls other.file*");
    SHELL(c, 1, "mailroom user create shop --publish 'a b'");
    EXPECT_ERROR("pattern 'a b' is not valid");
    SHELL(c, 1, "mailroom user create node");
    EXPECT_ERROR("reserved");
    SHELL(c, 2, "ls shop.* node.*");
    SHELL(c, 2, "mailroom user create anonymous --credentials x");
    SHELL(c, 1, "mailroom user create shop --credentials no/such/folder");
    EXPECT_ERROR("cannot create no/such/folder.new: No such file or directory");
    SHELL(c, 1, "chmod 644 my.file; mailroom --credentials my.file user create shop");
    EXPECT_ERROR("run 'chmod 600 my.file'");
    SHELL(c, 2, "env -u MAILROOM_CREDENTIALS mailroom user create shop");
    EXPECT_ERROR("users need TLS");
    SHELL(c, 0, "mailroom --json user list && ls");
    cr_assert(!strstr(shell_output(), "shop"), "%s", shell_output());
}

STORY(user, a_team_is_limited_in_mailboxes_and_bytes, .nodes = 1, .tls = "require") {
    SHELL(c, 2, "mailroom user create ann --publish 'team1.*' --max-mailboxes 1");
    EXPECT_ERROR("--max-mailboxes: expected --manage too");
    SHELL(c, 0, "mailroom user create ann --manage 'team1.*' --max-mailboxes 1 --max-bytes 1GiB");
    SHELL(c, 0, "mailroom user list | grep ann");
    EXPECT_OUTPUT("ann                         1  manage team1.* (at most 1 mailboxes) (at most 1GiB)\n");
    SHELL(c, 1, "mailroom --credentials ann.credentials mailbox create team1.a");
    EXPECT_ERROR("needs max-bytes");
    SHELL(c, 0, "mailroom --credentials ann.credentials mailbox create team1.a --max-bytes 1GiB");
    SHELL(c, 1, "mailroom --credentials ann.credentials mailbox create team1.b --max-bytes 1GiB");
    EXPECT_ERROR("at most 1 mailboxes may be named team1.*");
}

/* Keys are added at the same time. No change may remove a key that another change has added. */
STORY(user, keys_can_be_added_and_removed, .nodes = 1, .tls = "require") {
    SHELL(c, 0, "mailroom user create web --admin");
    SHELL(c, 0,
          "for i in 1 2 3 4 5 6 7; do mailroom user key add web --label k$i > /dev/null & done; wait; "
          "mailroom --json user show web");
    cr_assert(output_has("keys.7"), "%s%s", shell_output(), shell_errors());
    SHELL(c, 1, "mailroom user key add web --label k9");
    EXPECT_ERROR("9 keys");
    SHELL(c, 1, "mailroom user key remove web k9");
    EXPECT_ERROR("user 'web' has no key 'k9'");
    SHELL(c, 0, "mailroom user key remove web first && mailroom user key remove web k7");
    SHELL(c, 1, "rm web-k1.*; mailroom user key add web --label k1");
    EXPECT_ERROR("user 'web' already has a key 'k1'");
    SHELL(c, 2, "ls web-k1.*");
    SHELL(c, 0,
          "mailroom user key add web --label short --expires 2030-01-31T00:00Z && mailroom user show web");
    EXPECT_WORDS(", until 2030-01-31 00:00 UTC\n");
    SHELL(c, 2, "mailroom user key add web --label old --expires 2020-01-31");
    EXPECT_ERROR("expected a duration, like 90d, or a future time with Z or an offset");
    SHELL(c, 2, "mailroom user key add web");
    EXPECT_ERROR("--label: required");
    SHELL(c, 0, "mailroom --credentials web-k2.credentials user list");
    SHELL(c, 0, "mailroom mailbox create a && mailroom user key add web --label brief --expires 2s");
    SHELL(c, 1, "mailroom --credentials web-brief.credentials consume a");
    EXPECT_ERROR("unknown user or wrong credentials, user web");
    SHELL(c, 0, "mailroom user show web | grep brief");
    EXPECT_WORDS(", expired on ");
}
