// SPDX-License-Identifier: Apache-2.0
/*
 * Rules of the protocol that the simulator can break, to prove that it would notice.
 *
 * MUTATED(name) is the constant 0 in all installed and tested programs; the compiler removes it. Only
 * tests/sim builds the pure folders, the journal and the gateway once more with MAILROOM_MUTATIONS, as
 * sim_mutated. There, `--mutation NAME` breaks one rule from the start. tests/sim/mutate runs them all.
 *
 * Each line has a name, the rule, and after the colon what happens without it.
 */
#ifndef MAILROOM_MUTATION_H
#define MAILROOM_MUTATION_H

#include <stdbool.h>

/* clang-format off */
#define MUTATIONS(X) \
    /* commit */ \
    X(older_by_majority, "a leader commits older entries only with one of its own epoch: messages with a receipt are lost") \
    X(stored_before_sync, "a follower confirms an entry after its sync: a power failure loses messages with a receipt") \
    X(own_log_answered, "a follower confirms only what it has verified against this leader: a majority counts different entries") \
    X(commit_unverified, "a follower commits only verified entries: it applies entries that are cut later") \
    X(minority_commits, "a majority must store an entry before it is committed: one failure loses messages with a receipt") \
    X(learner_counts, "learners count toward no majority: a receipt relies on replicas that cannot lead") \
    X(new_set_alone, "while activating, a commit needs both sets: the old set continues without messages that have a receipt") \
    X(epoch_unsynced, "a leader syncs its epoch entry before it sends anything: it leads the epoch twice, with other entries") \
    /* crashes and broken paths */ \
    X(one_node_quarantines, "crashes of one node stop only its replica: a faulty machine stops a partition everywhere") \
    X(second_node_excused, "crashes of two nodes count against the partition: it crashes all its shards for ever") \
    X(stopped_for_good, "a stopped replica is tried again: it stays behind after its machine is repaired") \
    X(retry_pause_constant, "the pause of a stopped replica grows: it crashes its shard every few seconds") \
    X(no_detour, "dead letters take another node's gateway if their own has no path: they wait for its repair") \
    /* followers */ \
    X(promise_ignored, "a replica refuses appends below its promise: a replaced leader continues to commit") \
    X(previous_ignored, "an append must match the previous entry: logs differ below the commit index") \
    X(cut_agreeing, "a follower cuts only entries that differ: replicas lose entries that they have confirmed") \
    X(cut_bytes_counted, "entries that are cut no longer count as uncommitted: a later leader has ever less room for publishes") \
    X(repair_bytes_kept, "a group of holes returns its share when it ends: in time, the journal repairs no more holes") \
    X(hole_not_passed, "a leader probes past an entry that it cannot read: a follower that has the entry never catches up") \
    X(shorter_frame_cuts, "an append that ends before the log does cuts nothing: replicas lose entries that they have confirmed") \
    /* seals */ \
    X(sealed_before_sync, "a replica confirms a promise after its sync: after a power failure, the old leader commits again") \
    X(seal_below_promise, "a replica refuses seals below its promise: two epochs have a leader at the same time") \
    X(promise_not_kept, "a promise survives a restart: a replaced leader finds a majority again") \
    X(promise_not_in_drop, "the promise of a deleted replica is kept: a replaced leader finds a majority again") \
    X(two_votes, "a controller votes for one candidate per epoch: two controllers lead in one epoch") \
    X(votes_for_any_log, "a controller votes only for logs that are not behind its own: committed metadata are lost") \
    X(any_reply_confirms, "a voter that has promised a newer epoch confirms no leader: a replaced controller renews leases") \
    X(leader_never_expires, "a node forgets a controller that no longer leads: a node in a minority counts as serving") \
    X(absent_repair_awaited, "only a repair on a running shard postpones changes: a partition keeps too few replicas") \
    X(unjoined_keeps_clients, "a node that cannot join advises its clients to leave: they stay, and are never served") \
    X(any_log_leads, "the longest log of a majority leads: messages with a receipt are lost") \
    X(index_before_epoch, "the last epoch counts before the length of a log: messages with a receipt are lost") \
    X(half_seals, "a seal needs promises of a majority: the old and the new leader commit at the same time") \
    X(seal_of_one_set, "while activating, a seal needs majorities of both sets: messages with a receipt are lost") \
    X(blocked_not_woken, "a member that returns wakes the partitions without a majority: they stay without a leader") \
    X(leads_again, "a replica leads an epoch only once, also after a restart: one index has two contents") \
    X(record_swap_unchecked, "a partition record replaces only the version it was computed from: a decision is undone, messages are lost") \
    /* changes of the replica set */ \
    X(activated_by_one, "an epoch is active when both majorities have its first entry: the old set deletes what the new one lacks") \
    X(leavers_drop_early, "old replicas keep their data until the new set is active: the new set is not complete yet") \
    X(voters_without_majority, "new voters are chosen so that a majority is alive: the metadata can never be changed again") \
    /* delivery */ \
    X(remembered_controllers_joined, "a node that has moved joins whoever answers at a remembered address") \
    X(any_controller_accepted, "a controller keeps a link to another node than the one that it has dialled") \
    X(stray_shard_accepted, "a shard takes a link that was meant for an earlier owner of its address")       \
    X(any_refusal_counts, "a refusal at a stale address counts as the end of a process")                     \
    X(addresses_not_passed_on, "nodes that have moved and have no leader know only their seeds")             \
    X(remembered_shards_dialled, "a node that has moved dials the shards at remembered addresses")           \
    X(generation_ignored, "processes of different generations talk to each other")                           \
    X(set_back_ignored, "a disk that was set back counts")                                                   \
    X(lost_cache_trusted, "a volume that was mounted again counts as after a power failure: a short log counts as complete") \
    X(failed_write_trusted, "a failed write counts as a power failure: a short log counts as complete") \
    X(long_lease_not_waited, "a seal does not wait for an extended lease")                                   \
    X(stuck_not_reported, "a leader without progress does not report it")                                    \
    X(own_view_trusted, "a gateway takes a leader for dead that other nodes reach: its clients stand still")  \
    X(memory_not_limited, "shards ignore limits.memory")                                                     \
    X(lease_not_waited, "a new leader waits until the old one's lease has ended: two consumers have the same message") \
    X(lease_unconfirmed, "a leader delivers only while a majority confirms it: an isolated leader continues to deliver") \
    X(read_outlasts_lease, "a delivery that has waited for a read needs the lease too: a replaced leader sends it") \
    X(run_outlasts_page, "a page of the cache for reads serves only runs that end within it: the shard crashes") \
    X(fences_ignored, "a replica with a newer promise does not confirm the old leader: an isolated leader continues to deliver") \
    X(fences_not_told, "a replica reports a new promise to all peers at once: a replaced leader continues to deliver") \
    X(fences_not_repeated, "promises are reported again on each new connection: a replaced leader continues to deliver") \
    X(inherited_at_once, "a new leader waits until consumers have reported what they hold: they get it twice") \
    X(holders_not_awaited, "it also waits for consumers whose gateway failed with the old leader: they get it twice") \
    X(old_token_taken, "a settlement with an outdated token is refused: an ack settles the delivery of another consumer") \
    X(exclusive_forgotten, "an exclusive subscription delivers to one consumer, also what is redelivered: the order is lost") \
    X(choice_not_awaited, "partition 0 chooses the consumer of an exclusive mailbox: each partition has another one") \
    X(late_attach_taken, "only a consumer's latest connection counts: messages that it holds go to another consumer") \
    X(earlier_attach_taken, "a leader ignores an Attach for an earlier epoch: a consumer that has ended remains, and others wait") \
    X(return_overtaken, "exclusive delivery pauses while a message is being returned: the order is lost") \
    X(cancel_overtaken, "a standby waits for the messages of a consumer that has cancelled: the order is lost") \
    X(key_freed_early, "an ordered key is free when its ack is committed: a new leader repeats an earlier message") \
    X(key_limit_ignored, "a key has at most --key-limit messages under way: it gets more") \
    X(keys_take_no_turns, "with --key-limit, keys take turns: a flood is served before a later key") \
    X(release_forgotten, "a released message may have been seen: it is delivered as new") \
    X(silent_holder_forgotten, "a holder that does not report may have seen any message: they are delivered as new") \
    /* credit and consumers, at the gateway */ \
    X(moved_released, "a gateway releases nothing of a consumer that moved to another one: its messages go to others too") \
    X(held_not_counted, "lent and held messages count against a consumer's credit: it gets more than it asked for") \
    X(credit_leaks, "credit that a partition returns can be lent again: the consumer gets less and less") \
    X(credit_lost_with_leader, "credit lent to a leader that is gone can be lent again: the consumer gets less and less") \
    /* publishes, at the gateway */ \
    X(sent_once, "a publish without a receipt is sent again to the next leader: its publisher waits forever") \
    X(gap_reported, "a gap that the gateway's own resending causes is not reported: publishers get errors at a failover") \
    /* deduplication and order */ \
    X(duplicates_taken, "a sequence is stored once: a retried message is stored twice") \
    X(unbound_mailbox_confirms, "a mailbox that stores nothing refuses publishes: a receipt for nothing") \
    X(directed_to_all, "a batch for one subscription reaches no other: a redrive repeats finished work") \
    X(gaps_taken, "a batch is refused until the one named in `after` is stored: the order of a producer is lost") \
    X(producers_not_in_checkpoint, "checkpoints contain the producers' sequences: a retried message is stored twice") \
    X(marks_not_in_checkpoint, "checkpoints contain delivery numbers: outdated tokens are accepted again") \
    X(settled_not_in_checkpoint, "checkpoints contain what is settled: acked messages are delivered again") \
    /* job queues */ \
    X(promoted_early, "a scheduled message gets its offset when it is due: it is delivered early") \
    X(taken_not_in_checkpoint, "checkpoints say which scheduled messages were moved: they are stored twice") \
    X(merged_times_forgotten, "a merged backlog keeps the time of its first message: consumers get expired messages") \
    X(expired_delivered, "no delivery starts after a message has expired: consumers get outdated messages") \
    X(dead_batch_counted, "the ledger's sums leave out dead batches: stored messages only grow") \
    X(lost_credit_kept, "credit ends with its connection: a lost consumer keeps it") \
    X(pause_never_ends, "a consumer that isolate-retries has paused gets messages again: they wait forever") \
    X(failure_spins, "by default, a message that fails again backs off: it runs without a pause") \
    X(first_retry_waits, "by default, the first retry is prompt: one failure delays a message") \
    X(close_backs_off, "an orderly close starts no default back-off: a client's prefetch waits after each restart") \
    X(crash_takes_neighbours, "by default, messages that lose consumers are isolated: a crash takes the others with it") \
    X(outlier_served, "a consumer that fails everything is taken out of turn: it holds up or gives up good jobs") \
    X(outlier_not_excused, "an outlier's failures count no attempt: its probes are given up") \
    X(outlier_never_probed, "an outlier gets probes: a mended worker stays idle") \
    X(fast_failer_unchecked, "if all consumers fail, a much faster one is excused: it gives up the backlog") \
    X(crasher_trusted, "after false starts, newcomers begin as failing: a crashing worker gives up good jobs") \
    X(retries_go_first, "retries leave room for first deliveries: jobs that fail slowly starve new ones") \
    X(retries_go_last, "first deliveries leave room for retries: a backlog starves a retry") \
    X(release_spins, "a job that is released again and again backs off: it spins") \
    X(quorum_loses_place, "a quorum queue with a delivery limit has no default back-off: a requeued job loses its place") \
    X(poison_blocks_key, "a stalled key gets spare places: poison jobs block their tenant") \
    X(outage_tries_all, "a stalled key gets only a few spare places: an outage tries every job") \
    X(flood_takes_all, "the last tenth of the limits is for keys with short queues: a flood refuses all tenants") \
    X(crash_takes_last_attempt, "a crash takes a last attempt only from a job that ran alone: good jobs are given up") \
    X(pauses_stay_narrow, "each success widens isolation: good jobs run one by one") \
    X(close_isolates, "an orderly close starts no default isolation: a batch worker pauses after restarts") \
    X(priority_ignored, "the highest priority is delivered first: urgent messages wait") \
    X(ids_in_flight_ignored, "an id counts from its proposal on: a repeated publish is stored twice") \
    X(default_window_by_id_alone, "the default window compares whole messages: another one with the id is lost") \
    X(due_job_is_repeat, "the default window knows a scheduled job only until it is due: its next run is lost") \
    X(successor_is_repeat, "a worker does not repeat the copy that it has taken: a recurring job ends") \
    X(purged_job_is_repeat, "a purge ends the default window: a job that is published again is lost") \
    X(worker_never_repeats, "a worker's publish repeats a newer copy: a job that runs twice has two successors") \
    X(named_window_forgets, "only the default window forgets early: a repeated publish is stored twice") \
    X(ids_not_in_checkpoint, "checkpoints contain the ids: a repeated publish is stored twice") \
    X(failed_jobs_dropped, "a failed job that no target takes goes to the aside: it is deleted") \
    X(queue_drops_exhausted, "an AMQP queue keeps a job that has used up its deliveries: it is deleted") \
    X(letters_count_in_full, "an aside counts a letter at its size in the source: a full mailbox does not fit") \
    X(aside_not_created, "a leader asks for its missing aside: failed jobs wait for ever") \
    X(any_mailbox_is_aside, "an ordinary mailbox with the name of an aside gets no letters: its users read failed jobs") \
    X(full_aside_refuses, "a full aside drops its oldest letters: failed jobs stop their mailbox") \
    X(aside_ends_with_letters, "an aside expires only when it is empty: its letters are deleted") \
    X(done_after_one_target, "a dead letter ends when all its targets have stored it: the others never get it") \
    X(log_time_from_wall, "a new leader continues the log time: after a step of a clock, messages expire early") \
    X(owner_ignored, "a temporary mailbox stays while its owner is attached: it is deleted while in use") \
    X(earlier_run_ends_owner, "only a later run of its node ends an owner: its mailbox is deleted while in use") \
    X(memory_ignored, "publishes are refused at the memory limit: a node grows without bound") \
    /* searches, removals and rewinds */ \
    X(removed_retried, "a removed message ends when its holder returns it: it is retried") \
    X(removed_dies, "a removed message ends when its holder rejects it: it becomes a dead letter") \
    X(removed_subscribed, "a new subscription leaves removed messages out: it gets them") \
    X(removed_not_in_checkpoint, "a checkpoint has the marks of removed messages: a restart brings them back") \
    X(removes_neighbour, "a removal marks only the messages that it names: the next one goes too") \
    X(removed_replayed, "a rewind leaves removed messages out: they are delivered again") \
    X(peek_run_outdated, "a peek that waited for the disk asks the ledger again: it shows a cancelled job") \
    X(removed_found, "searches and peeks leave removed and cancelled messages out: they still show") \
    X(removed_read, "a reader's run ends before a removed message: the reader gets that message") \
    X(cancelled_promoted, "a move leaves cancelled jobs out: they are delivered") \
    X(cancels_not_inherited, "a new leader knows the cancelled jobs: a failover brings them back") \
    X(cancel_counts_promoted, "a cancel counts no job that is promoted: it reports one that is delivered") \
    X(cancel_before_index, "a cancel waits until the index is complete: it misses jobs") \
    X(prefix_matches, "a search compares whole ids and keys: a removal takes other messages too") \
    X(dry_run_removes, "a dry run only counts: it removes the messages") \
    X(search_ends_early, "a page that ends at a batch on disk asks for another one: the search misses messages") \
    X(removal_unconfirmed, "a removal is answered after its commit: its messages come back") \
    X(key_frees_id, "removing by key frees no id: a publisher's retry is stored") \
    X(id_not_freed, "removing or cancelling by id frees the id: the job cannot be scheduled again") \
    X(replay_keeps_number, "a replayed message has a new delivery number: a late ack settles it") \
    X(rewind_repeated, "a repeated request rewinds once: messages are replayed twice") \
    X(replay_not_ended, "a rewind ends the replay before its start: that replay goes on") \
    X(replay_uncounted, "replayed messages count as published again: the counters do not add up") \
    X(replay_expires, "replayed messages do not expire: a replay of old messages delivers nothing") \
    X(replay_fills_limit, "replayed messages do not count against limits: live ones are refused or dropped") \
    X(replay_overflows, "drop-oldest passes over replayed messages: a replay loses them") \
    X(replay_starves, "a replay gets a share of the deliveries: it waits as long as live messages do") \
    X(replay_behind_live, "with exclusive dispatch, a replay goes first: later messages pass it") \
    X(history_is_live, "a new subscription replays the settled messages: they expire, and fill the limit") \
    /* damage */ \
    X(damaged_counts, "a damaged replica promises nothing and counts toward no majority: messages with a receipt are lost") \
    X(damage_unmarked, "damage is remembered after a restart: an incomplete log looks complete and leads") \
    X(mended_early, "a repair lasts until everything that the leader named is stored: a replica with a gap leads") \
    X(damaged_middle_cut, "an unreadable entry before the synced position is damage: the log ends there and looks complete") \
    X(lost_as_new, "a replica that the journal may have lost completely is damaged, not new: messages with a receipt are lost") \
    X(forgotten_promise, "a replica that may have lost a promise waits until it is restored: a replaced leader finds a majority") \
    X(gap_ignored, "unreadable bytes before the synced position are damage: entries or promises disappear unnoticed") \
    /* readers */ \
    X(merged_times_ignored, "a time is looked up within a merged batch: a reader starts with older messages") \
    X(reused_offsets_unread, "a reader goes back if the log has lost its end: it misses the messages that follow") \
    /* administration */ \
    X(requests_never_expire, "a copy of a request expires: one that arrives late undoes later changes") \
    X(request_ids_forgotten, "a request is applied once: its second copy undoes what others did in between") \
    X(route_leases_not_waited, "a change of exchanges waits for older leases: a cut-off node routes by its old table") \
    X(lease_returned_while_held, "a controller returns only a lease that nobody holds: its node routes by an old table") \
    /* links */ \
    X(silent_dialler_kept, "the accepting end closes a silent link: the consumers of a dead node keep their messages") \
    X(silent_listener_kept, "the dialling end closes a silent link: a forgotten connection is never replaced") \
    /* releases */ \
    X(saved_not_loaded, "a new leader loads saved messages: a planned move loses those with durability none") \
    X(tokens_outlive_loss, "saving voids the tokens from before an empty start: an old ack settles another message") \
    X(level_of_one, "the cluster has the lowest release level of its nodes: an earlier release stops at newer data") \
    X(level_of_controllers, "a node has the lowest release level of its processes: its shards stop during an upgrade") \
    /* copies at a standby site */ \
    X(settlements_applied_early, "a promotion skips the settlements after the safe mark: a job vanishes without its result") \
    X(safe_without_others, "marks are safe after a later round of all standby nodes: a job vanishes without its result") \
    X(offsets_reused, "a promotion moves the next offset far ahead: two messages have the same offset") \
    /* the journal and checkpoints */ \
    X(completed_before_sync, "a turn is complete after its sync: a power failure loses everything that relies on it") \
    X(checkpoint_not_atomic, "the old log stays until the whole snapshot is stored: a crash in between leaves neither") \
    X(checkpoint_before_sync, "a received snapshot counts after its sync: a power failure loses it") \
    X(died_not_in_checkpoint, "a checkpoint in steps contains the batches that die between the steps") \
    X(checkpoint_ahead, "a checkpoint covers applied entries only: the others are lost") \
    X(log_not_kept, "a leader keeps the log for a peer that catches up: it sends one snapshot after another") \
    X(reuse_ignores_epoch, "a snapshot reuses a batch only if index and epoch match: an uncommitted batch replaces a committed one") \
    X(damaged_bytes_reused, "a damaged replica reads each batch before it reuses it: the repair keeps the damage") \
    X(hole_ignores_epoch, "a hole is filled only with an entry of its epoch: an uncommitted entry replaces a committed one") \
    X(bad_taken_for_absent, "an unreadable entry is still part of the log: its replica stops counting") \
    X(erased_on_suspicion, "a damaged replica keeps its data until a leader replaces them: it deletes the last good copy") \
    X(emptied_with_base, "a replica empties its log only if a majority has all commits without it: a commit loses its majority") \
    X(nothing_reused, "a snapshot sends only the batches that the replica lacks: a short absence copies the whole history") \
    X(copy_not_admitted, "a copy that does not fit waits: it fills the disk") \
    X(peers_not_compared, "only a node that is clearly worse than its peers is sick: a bad network gets one node named") \
    X(needed_node_named, "a node that the majority needs is not sick: the verdict outlasts another node's death") \
    X(backlog_empties_asides, "only asides count against their allowance: another mailbox's backlog deletes failed jobs") \
    X(lower_limit_empties_asides, "after a limit is lowered, asides only stop growing: the change deletes failed jobs") \
    X(others_files_empty_asides, "asides give way only on a disk that they have filled: another program deletes failed jobs") \
    X(full_memory_blocks, "a leader passes a follower with full memory: one node stops the publishers of a healthy majority") \
    X(shared_across_segments, "a joined record is in the segment of its tail: the batch cannot be read") \
    X(shared_left_behind, "recovery copies a joined record with its tail: a restart loses the batch") \
    X(reclaimed_unsaid, "a segment is deleted after newer records repeat what it says: promises and truncations are lost") \
    X(reclaimed_unsynced, "a segment is deleted after those records are synced: a power failure loses replicas")
/* clang-format on */

enum mutation {
    MUTATION_NONE,
#define X(name, rule) MUTATION_##name,
    MUTATIONS(X)
#undef X
};

#ifdef MAILROOM_MUTATIONS
#ifdef NDEBUG
#error "mutations are for the simulator only"
#endif
/* Only the simulator defines this. */
extern enum mutation mutation_chosen;
#define MUTATED(name) (mutation_chosen == MUTATION_##name)
#else
#define MUTATED(name) ((void)MUTATION_##name, 0)
#endif

#endif
