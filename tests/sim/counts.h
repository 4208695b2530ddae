// SPDX-License-Identifier: Apache-2.0
/* Counters of a seed: faults by kind, and rarely taken branches. The report prints their names. */
#ifndef MAILROOM_SIM_COUNTS_H
#define MAILROOM_SIM_COUNTS_H

#define SIM_FAULTS(X)                                                                                        \
    X(kill_shard)                                                                                            \
    X(kill_controller)                                                                                       \
    X(kill_gateway)                                                                                          \
    X(kill_node)                                                                                             \
    X(power_off)                                                                                             \
    X(torn_write)                                                                                            \
    X(freeze)                                                                                                \
    X(link_reset)                                                                                            \
    X(cut_one_way)                                                                                           \
    X(cut_both)                                                                                              \
    X(cut_shards)                                                                                            \
    X(cut_orders)                                                                                            \
    X(cut_clients)                                                                                           \
    X(island)                                                                                                \
    X(kill_leader)                                                                                           \
    X(isolate)                                                                                               \
    X(split) /* several nodes are cut off together */                                                        \
    X(forget) /* a firewall forgets connections */                                                           \
    X(flap)                                                                                                  \
    X(message_lost)                                                                                          \
    X(message_twice)                                                                                         \
    X(message_late)                                                                                          \
    X(slow_disk)                                                                                             \
    X(disk_error)                                                                                            \
    X(disk_full)                                                                                             \
    X(bit_flip)                                                                                              \
    X(wipe)                                                                                                  \
    X(clock_jump)                                                                                            \
    X(consumer_death)                                                                                        \
    X(consumer_moves)                                                                                        \
    X(drain)                                                                                                 \
    X(suspend)                                                                                               \
    X(forming_death)                                                                                         \
    X(join)                                                                                                  \
    X(remove)                                                                                                \
    X(mailbox_delete)                                                                                        \
    X(mailbox_update)                                                                                        \
    X(purge)                                                                                                 \
    X(subscribe)                                                                                             \
    X(unsubscribe)                                                                                           \
    X(disk_stall)                                                                                            \
    X(reads_hang)                                                                                            \
    X(consumer_unplugged)                                                                                    \
    X(slow_path)                                                                                             \
    X(memory_full)                                                                                           \
    X(all_copies) /* bits flip in several copies of one batch */                                             \
    X(bad_sector)                                                                                            \
    X(read_errors)                                                                                           \
    X(file_deleted)                                                                                          \
    X(reads_end) /* a node cannot read any more */                                                           \
    X(node_gone)                                                                                             \
    X(lasting_split)                                                                                         \
    X(ambush) /* a fault is aimed at a rare step */                                                          \
    X(set_back)                                                                                              \
    X(absence)                                                                                               \
    X(small_disk)                                                                                            \
    X(space_taken) /* by another program */                                                                  \
    X(sick)                                                                                                  \
    X(lasting)                                                                                               \
    X(crash) /* blamed on a partition */                                                                     \
    X(dead_letters_cut)                                                                                      \
    X(move) /* to another address */ \
    X(twin) /* a copy of a node starts */ \
    X(resize) /* change the number of replicas */                                                            \
    X(upgrade)                                                                                               \
    X(go_back) /* downgrade a node */

#define SIM_RARE(X)                                                                                          \
    X(leader_changes)                                                                                        \
    X(backed_off)                                                                                            \
    X(isolated_message)                                                                                      \
    X(all_moved)                                                                                             \
    X(address_taken) /* from a node that is down */                                                          \
    X(twin_answered) /* by the original's cluster, while the original was down */                            \
    X(twin_leads)                                                                                            \
    X(elections)                                                                                             \
    X(quarantined)                                                                                           \
    X(crashed_at_retry)                                                                                      \
    X(pre_votes_refused)                                                                                     \
    X(deposed) /* a live leader of the metadata group was replaced */                                        \
    X(seals)                                                                                                 \
    X(seals_refused) /* a newer promise exists, or the epoch already has a leader */                         \
    X(seals_damaged)                                                                                         \
    X(activations_retried) /* an activating epoch was replaced by another one for both sets */               \
    X(activations_undone)  /* ... by one for the old set */                                                  \
    X(leases_waited)                                                                                         \
    X(leases_skipped)                                                                                        \
    X(leases_carried)    /* the next epoch also waits for the old lease */                                   \
    X(promises_repeated) /* after a reconnect */                                                             \
    X(superseded)                                                                                            \
    X(activated)                                                                                             \
    X(cannot_lead)                                                                                           \
    X(planned_holds)                                                                                         \
    X(truncations)                                                                                           \
    X(checkpoints_sent)                                                                                      \
    X(checkpoints_installed)                                                                                 \
    X(checkpoints_abandoned) /* before the snapshot was complete */                                          \
    X(copied_merged)                                                                                         \
    X(copied_scheduled)                                                                                      \
    X(copied_written)                                                                                        \
    X(copied_after_damage)                                                                                   \
    X(copied_to_learner)                                                                                     \
    X(copied_across_releases)                                                                                \
    X(copy_receiver_crashed)                                                                                 \
    X(copy_sender_crashed)                                                                                   \
    X(copy_damaged_meanwhile)                                                                                \
    X(late_chunks)                                                                                           \
    X(copies_waited)                                                                                         \
    X(logs_emptied)                                                                                          \
    X(leader_lost_after_emptying)                                                                            \
    X(returned)                                                                                              \
    X(returned_interrupted)                                                                                  \
    X(returned_under_load)                                                                                   \
    X(returned_after_waiting)                                                                                \
    X(returned_damaged)                                                                                      \
    X(damaged)                                                                                               \
    X(damaged_everywhere)                                                                                    \
    X(last_holder_damaged)                                                                                   \
    X(recovered_by_operator)                                                                                 \
    X(batches_given_up)                                                                                      \
    X(beyond_repair) /* the faults have destroyed more than batches, which ends the seed */                  \
    X(scrubbed)      /* damage was left for the scrub */                                                     \
    X(mended)                                                                                                \
    X(reminded) /* a replica got a lost promise back */                                                      \
    X(caught_up)                                                                                             \
    X(dropped_replicas)                                                                                      \
    X(silent_diallers)  /* the accepting end of a link has reached its deadline */                           \
    X(silent_listeners) /* the dialling end has */                                                           \
    X(reset_after_boot)                                                                                      \
    X(volume_dropped)                                                                                        \
    X(clean_stop)                                                                                            \
    X(clean_reboot)                                                                                          \
    X(confirmed_tail_lost)                                                                                   \
    X(hung_reads)                                                                                            \
    X(cold_reads)                                                                                            \
    X(reclaimed_segments)                                                                                    \
    X(shared_written)      /* a copy whose tail was in the segment already */                                \
    X(shared_moved)        /* the same, by reclaiming */                                                     \
    X(shared_damaged)      /* a bit has flipped in a tail */                                                 \
    X(shared_kept_by_copy) /* a replica has a joined record after a snapshot */                              \
    X(shared_caught_up)    /* a follower has written a joined batch that it had missed */                    \
    X(duplicates)                                                                                            \
    X(duplicates_after_move) /* the message was stored by an earlier leader */                               \
    X(out_of_order)                                                                                          \
    X(forgotten)                                                                                             \
    X(producers_dropped) /* idle for an hour */                                                              \
    X(abandoned)                                                                                             \
    X(refused_full)                                                                                          \
    X(refused_disk_full)                                                                                     \
    X(refused_memory)                                                                                        \
    X(promoted)                                                                                              \
    X(merged)                                                                                                \
    X(merged_read)     /* a merged retained batch goes to a reader */                                        \
    X(merged_consumed) /* or to a subscription */                                                            \
    X(merged_waiting)  /* a batch that was merged in a queue's backlog is delivered */                       \
    X(merged_expiring) /* while the mailbox's ttl has ended for some of its messages */                      \
    X(time_in_merged)  /* a reader starts within one */                                                      \
    X(reader_overtaken)                                                                                      \
    X(reader_set_back) /* the log has lost messages that the reader had */                                   \
    X(refused_unbound)                                                                                       \
    X(ids_known)                                                                                             \
    X(routed_dead_letters)                                                                                   \
    X(aside_overflows)                                                                                       \
    X(letters_aside)                                                                                         \
    X(late_requests)                                                                                         \
    X(limit_below_asides)                                                                                    \
    X(disks_filled_beside_asides)                                                                            \
    X(letters_shed)                                                                                          \
    X(vhost_limits)                                                                                          \
    X(vhosts_deleted)                                                                                        \
    X(owned_ended)                                                                                           \
    X(removed)                                                                                               \
    X(removed_running) /* a worker holds the message */                                                      \
    X(cancelled)                                                                                             \
    X(cancelled_too_late)                                                                                    \
    X(replayed)                                                                                              \
    X(replay_ended) /* by another rewind */                                                                  \
    X(acked_after_rewind)                                                                                    \
    X(expired)                                                                                               \
    X(overflowed)                                                                                            \
    X(redeliveries)                                                                                          \
    X(too_late)                                                                                              \
    X(already)                                                                                               \
    X(dead_letters)                                                                                          \
    X(newcomers)                                                                                             \
    X(tail_suspect)                                                                                          \
    X(rejoined)                                                                                              \
    X(chosen_tail_suspect)                                                                                   \
    X(commits_lost)                                                                                          \
    X(saved_and_loaded)                                                                                      \
    X(forgotten_with_leader)                                                                                 \
    X(created_again)                                                                                         \
    X(voter_changes)                                                                                         \
    X(purged)                                                                                                \
    X(job_repeated)                                                                                          \
    X(successor_repeated)                                                                                    \
    X(successor_stored)                                                                                      \
    X(purged_job_stored)                                                                                     \
    X(passed_on)                                                                                             \
    X(level_raised) /* after the last node was upgraded */                                                   \
    X(too_old)      /* a process of an older release found newer data */

/* Only the theme `sites` reaches these. */
#define SIM_SITES(X)                                                                                         \
    X(joined_later)                                                                                          \
    X(link_down)                                                                                             \
    X(standby_node_down)                                                                                     \
    X(standby_slow)                                                                                          \
    X(copies_diverge) /* one standby node gets no entries */                                                 \
    X(standby_full)                                                                                          \
    X(no_leader)                                                                                             \
    X(failover_meanwhile) /* at the active site, while the standby has a failure */                          \
    X(shown_behind)                                                                                          \
    X(logs_outlasted)   /* a copy takes a snapshot */                                                        \
    X(copies_outlasted) /* a copy applies entries after its safe mark */                                     \
    X(standby_disk_lost)                                                                                     \
    X(shown_incomplete)                                                                                      \
    X(replica_damaged)                                                                                       \
    X(copy_damaged)                                                                                          \
    X(switched_calmly)                                                                                       \
    X(switched_with_faults)                                                                                  \
    X(switched_slowly)                                                                                       \
    X(standby_outgrown)                                                                                      \
    X(switch_cancelled)                                                                                      \
    X(lost)                                                                                                  \
    X(cut_off) /* the old site goes on serving */                                                            \
    X(lost_in_snapshot)                                                                                      \
    X(lost_with_damage) /* at the standby */                                                                 \
    X(lost_after_emptying)                                                                                   \
    X(lost_in_switch)                                                                                        \
    X(promotion_refused)                                                                                     \
    X(promotion_interrupted)                                                                                 \
    X(promoted_twice) /* by two operators at once */                                                         \
    X(promoted_without_node)                                                                                 \
    X(promoted_whole) /* no mailbox was affected */                                                          \
    X(promoted_affected)                                                                                     \
    X(promoted_again)                                                                                        \
    X(copied_after_promotion)                                                                                \
    X(acks_undone)                                                                                           \
    X(messages_lost) /* from after the safe point */                                                         \
    X(definitions_lost)                                                                                      \
    X(attempts_kept)                                                                                         \
    X(delays_kept)                                                                                           \
    X(read_over_gap)                                                                                         \
    X(ids_kept)                                                                                              \
    X(removals_kept) /* also cancels and an unfinished replay */                                             \
    X(superseded_site)                                                                                       \
    X(exported)                                                                                              \
    X(way_back)

enum sim_count {
#define X(name) FAULT_##name,
    SIM_FAULTS(X)
#undef X
#define X(name) RARE_##name,
        SIM_RARE(X)
#undef X
#define X(name) SITE_##name,
            SIM_SITES(X)
#undef X
                SIM_COUNTS,
    COMMON_COUNTS = SITE_joined_later
};

/* A fault with a random generator of its own starts it at seed * DICE_STRIDE + its number. */
enum { DICE_STRIDE = 179 };

#endif
