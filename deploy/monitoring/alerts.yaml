# Alert rules for Prometheus. The limits are a start: adjust them to your mailboxes.
# Give each cluster a job of its own, and name those jobs in the two rules that read `up`.
groups:
  - name: mailroom
    rules:
      # ---- sites ----
      # Nodes that serve no clients, as last seen: their troubles are no outage.
      - record: instance:mailroom_site_standby:or_old
        expr: >
          max by (job, instance) (
            last_over_time(mailroom_site_standby[7d]) == 1 or mailroom_site_superseded == 1
            or last_over_time(mailroom_site_generation[7d]) < on (job) group_left max by (job) (mailroom_site_generation))
      - alert: MailroomStandbyBehind
        expr: max by (job) (mailroom_safe_point_age_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A promotion of the standby could lose the last {{ $value | humanizeDuration }}"
          action: "Run 'mailroom cluster status'. Check the standby's nodes and the link."
      - alert: MailroomStandbyIncomplete
        expr: >
          count by (job) (mailroom_standby_state == 1 or mailroom_standby_state == 4
            or (mailroom_standby_state == 3 and mailroom_safe_point_age_seconds == 0))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The standby is not known to have a complete copy"
          action: "Run 'mailroom site status'. Check the standby's nodes, their disks and the link."
      - alert: MailroomTwoActiveSites
        expr: >
          (mailroom_site_generation and mailroom_leads_cluster == 1 and mailroom_site_superseded == 0)
          < on (job) group_left max by (job) (mailroom_site_generation)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The site of {{ $labels.instance }} still confirms messages, although the other was promoted"
          action: "Stop its nodes, or restore the link between the sites."
      - alert: MailroomSiteSuperseded
        expr: sum by (job) (mailroom_site_superseded) > 0
        labels: {severity: warning}
        annotations:
          summary: "A superseded site is running, and is no standby"
          action: "Export what you need. Then let its nodes join with empty data folders."

      # ---- nodes ----
      - alert: MailroomNodeDown
        expr: up{job="mailroom"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Run 'mailroom cluster status'. Start the node, or replace it if its machine is lost."
      # Nodes that are down have no metrics, so the other alerts cannot see this outage. Service discovery may
      # also drop their targets: that is reported for a day.
      - alert: MailroomMostNodesDown
        expr: >
          avg by (job) (up{job="mailroom"} unless on (job, instance) instance:mailroom_site_standby:or_old) <= 0.5
          or (max by (job) (max_over_time(up{job="mailroom"}[1d])) unless on (job) up)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Half of the nodes or more do not answer"
          action: "Start the missing nodes. If they run, check the network and the login of Prometheus."
      - alert: MailroomNoController
        expr: sum by (job) (mailroom_leads_cluster) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node leads the cluster: more than half of the controllers are missing"
          action: "Start the missing nodes. Until then, nothing can be created or moved."
      - alert: MailroomSecondCluster
        expr: mailroom_node_superseded > 0 unless mailroom_site_superseded == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has founded a second cluster (split brain), and confirms no messages"
          action: "Run 'mailroom cluster status' on that node: it says how to rejoin."
      - alert: MailroomPartitionsWithoutLeader
        expr: sum by (job) (mailroom_partitions_without_leader unless on (job, instance) instance:mailroom_site_standby:or_old) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions accept and deliver nothing"
          action: "Run 'mailroom cluster status' to see which nodes are missing."
      - alert: MailroomProcessRestarts
        expr: increase(mailroom_process_restarts_total[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.role }}/{{ $labels.index }} on {{ $labels.instance }} was restarted {{ $value | humanize }} times in 15 minutes"
          action: "Run 'mailroom node deaths NODE' to see why."
      - alert: MailroomProcessNotReady
        expr: mailroom_process_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.role }}/{{ $labels.index }} on {{ $labels.instance }} is not ready or does not respond"
          action: "See the log of the node."
      - alert: MailroomCertificateExpires
        expr: min by (instance) (mailroom_certificate_expires_seconds > 0) < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 14 days"
          action: "See 'mailroom certificate renew --help'."
      - alert: MailroomNodeCutOff
        expr: mailroom_reaches_cluster == 0 unless on (job, instance) instance:mailroom_site_standby:or_old
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no contact with the majority of the nodes"
          action: "Run 'mailroom cluster status' through another node."
      - alert: MailroomNodeSick
        expr: max_over_time(mailroom_node_sick[5m]) == 1  # a node that flaps misses scrapes
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses packets, starves or flaps, so its work has moved to other nodes"
          action: "'mailroom cluster status' has the evidence. Check the node's network, processor and swap, and whether clients fill its link."
      - alert: MailroomCannotCommit
        expr: mailroom_partitions_stuck > 0 unless on (job, instance) instance:mailroom_site_standby:or_old
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions led by {{ $labels.instance }} cannot commit"
          action: "Check the network between the nodes, and their disks."
      - alert: MailroomClocksDiffer
        expr: mailroom_clock_offset_seconds > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from that of another node"
          action: "Synchronise the clocks: delays and expiry depend on them."
      - alert: MailroomZoneBound
        expr: mailroom_partitions_zone_bound > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports partitions that the loss of one zone would stop"
          action: "Run 'mailroom cluster status'. Use at least three zones."

      # ---- disk and memory ----
      - alert: MailroomDiskFull
        expr: mailroom_disk_full == 1 unless on (job, instance) instance:mailroom_site_standby:or_old
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full: it takes no new messages"
          action: "Free space on that disk, or enlarge it."
      - alert: MailroomCopyWaitsForRoom
        expr: sum by (job, instance) (mailroom_copies_waiting) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Replicas on {{ $labels.instance }} wait for room, so their partitions have fewer copies"
          action: "Run 'mailroom cluster status' to see what is missing. Make room there before you stop another node."
      - alert: MailroomDiskFillsUp
        expr: mailroom_disk_free_bytes < 4 * mailroom_disk_reserved_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left"
          action: "With less than mailroom_disk_reserved_bytes, publishes will be refused."
      - alert: MailroomBufferFull
        expr: mailroom_buffered_bytes > 0.8 * mailroom_buffered_limit_bytes
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Messages without a receipt fill the memory of {{ $labels.instance }}"
          action: "The disks or the network are slower than the publishers."
      - alert: MailroomDiskStalled
        expr: mailroom_disk_stalled == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} completes no writes or no reads"
          action: "Check the disk, or drain the node."
      - alert: MailroomDiskSlow
        expr: max by (job, instance) (mailroom_disk_slow_sync_seconds) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A sync on the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          action: "Check the disk and what else uses it, or drain the node."
      - alert: MailroomDataFolderGone
        expr: max by (job, instance) (mailroom_data_folder_gone) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The data folder of {{ $labels.instance }} is gone or emptied"
          action: "Put the folder back. Otherwise, make a backup before the node stops: its open files may be the only copy."
      - alert: MailroomDamageFound
        expr: max by (job, instance) (increase(mailroom_damaged_files_found_total[1h]) + increase(mailroom_damaged_entries_found_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damaged or deleted data"
          action: "The node repairs it from good copies. See the event damage, and check the disk."
      - alert: MailroomDamageRemains
        expr: max by (job, instance) (mailroom_damaged_files + mailroom_damaged_entries) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot repair damaged data"
          action: "Start the nodes that have other replicas, and check that the disk has room. See the event damage."
      - alert: MailroomScrubOverdue
        expr: max by (job, instance) (mailroom_scrub_age_seconds) > 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not checked all its stored data for 14 days"
          action: "Raise scrub.rate, or shorten scrub.rest."
      - alert: MailroomMemoryFillsUp
        expr: max by (job, instance) (mailroom_memory_filling) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Stored messages on {{ $labels.instance }} are near a limit of memory at which publishers stop"
          action: "Run 'mailroom cluster status', which names the limit and the largest backlogs."
      - alert: MailroomMemoryFull
        expr: mailroom_memory_full == 1 unless on (job, instance) instance:mailroom_site_standby:or_old
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has reached limits.memory: publishes are refused, or its replicas fall behind"
          action: "Raise the limit, or let the consumers catch up."

      # ---- mailboxes ----
      # Their series move to another instance with the controller, so each rule drops that label first.
      # mailroom_mailbox_state is the verdict of 'mailroom explain'.
      - record: mailbox:mailroom_mailbox_state:max
        expr: max without (instance) (mailroom_mailbox_state)
      - alert: MailroomScrapeLacksRights
        expr: max by (job) (mailroom_scrape_lacks_rights) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The metrics leave out mailboxes that the user of Prometheus may not see, so these raise no alerts"
          action: "Scrape as a new user from 'mailroom user create NAME --observe'."
      # Three states have alerts of their own below. The state may change while the mailbox stays stuck.
      - alert: MailroomMailboxNeedsAttention
        expr: max without (state, level) (mailbox:mailroom_mailbox_state:max{level="attention", state!~"no-consumer|ack-timeout|failing"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mailbox }} needs attention: messages for {{ $labels.subscription }} are stuck or refused"
          action: "Run 'mailroom explain {{ $labels.mailbox }}'."
      - alert: MailroomBacklog
        expr: >
          max without (instance) (mailroom_mailbox_waiting_messages) > 100000
          unless ignoring (state, level) mailbox:mailroom_mailbox_state:max{state=~"dead-letters|expiring"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} messages wait in {{ $labels.mailbox }} for {{ $labels.subscription }}"
          action: "Add consumers, or make them faster."
      - alert: MailroomOldMessages
        expr: >
          max without (instance) (mailroom_mailbox_oldest_message_age_seconds) > 600
          unless ignoring (state, level)
            mailbox:mailroom_mailbox_state:max{state=~"dead-letters|expiring|delayed|in-progress|paused", level!="attention"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The oldest message in {{ $labels.mailbox }} for {{ $labels.subscription }} is {{ $value | humanizeDuration }} old"
          action: "Run 'mailroom explain {{ $labels.mailbox }}' to see what it waits for."
      - alert: MailroomNoConsumer
        expr: max without (instance) (mailroom_mailbox_blocked{reason="no-consumer"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Messages wait in {{ $labels.mailbox }}, and nobody consumes {{ $labels.subscription }}"
          action: "Start the program that processes them."
      - alert: MailroomStreamExceedsRetention
        expr: max without (instance) (mailroom_mailbox_exceeds_retention) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Stream {{ $labels.mailbox }} exceeds its retention, because subscription {{ $labels.subscription }} is behind"
          action: "Run 'mailroom explain {{ $labels.mailbox }}'. Let the subscription's consumers catch up: the stream grows, or its publishers wait."
      - alert: MailroomReaderOvertaken
        expr: max without (instance) (increase(mailroom_mailbox_skipped_messages_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Retention removed messages of {{ $labels.mailbox }} before a reader got them"
          action: "'mailroom explain {{ $labels.mailbox }}' names the reader. Retain more, or read faster."
      - alert: MailroomMessageKeepsFailing
        expr: max without (state, level) (mailbox:mailroom_mailbox_state:max{state="failing"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A message of {{ $labels.mailbox }} fails again and again, and may block others"
          action: "'mailroom explain {{ $labels.mailbox }}' names it, and the command that sets it aside."
      # With a long back-off, it takes hours until one message counts as failing.
      - alert: MailroomNoJobSucceeds
        expr: >
          max without (instance) (mailroom_mailbox_delayed_messages) > 0
          and max without (instance) (increase(mailroom_mailbox_delivered_messages_total[5m])) > 0
          unless max without (instance) (increase(mailroom_mailbox_acked_messages_total[5m])) > 0
          unless ignoring (state, level) mailbox:mailroom_mailbox_state:max{state="failing"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.mailbox }} for {{ $labels.subscription }} keep being postponed, and none is acked"
          action: "Run 'mailroom explain {{ $labels.mailbox }}', and see the log of the workers."
      - alert: MailroomKeyStalled
        expr: max without (instance) (mailroom_mailbox_stalled_key_age_seconds) > 600
        labels: {severity: warning}
        annotations:
          summary: "A key of {{ $labels.mailbox }} has only waited for retries for {{ $value | humanizeDuration }}"
          action: "'mailroom explain {{ $labels.mailbox }}' names it. Find out why its jobs fail."
      - alert: MailroomJobsOutlastLease
        expr: max without (instance) (mailroom_mailbox_overdue_messages) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.mailbox }} keep outlasting the ack timeout, so their work is repeated"
          action: "Run 'mailroom explain {{ $labels.mailbox }}'. Raise --ack-timeout, or extend the leases."
      - alert: MailroomConsumerHung
        expr: max without (instance) (mailroom_mailbox_hung_consumers) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A consumer of {{ $labels.mailbox }} let a lease run out, and has settled nothing since"
          action: "'mailroom explain {{ $labels.mailbox }}' names it. Restart that program."
      - alert: MailroomConsumerFailing
        expr: max without (instance) (mailroom_mailbox_failing_consumers) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A consumer of {{ $labels.mailbox }} keeps failing beside healthy ones, and is out of turn"
          action: "'mailroom explain {{ $labels.mailbox }}' names it. See that program's log."
      # The series exists only beyond the ack timeout, so a longer timeout declares long jobs normal.
      - alert: MailroomJobRunsLong
        expr: max without (instance) (mailroom_mailbox_long_job_age_seconds) > 600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A job of {{ $labels.mailbox }} has been held for {{ $value | humanizeDuration }}, beyond its ack timeout"
          action: "'mailroom explain {{ $labels.mailbox }}' names it. Restart its worker if it hangs, or raise --ack-timeout."
      - record: mailbox:mailroom_mailbox_dead_messages_total:max
        expr: max without (instance) (mailroom_mailbox_dead_messages_total)
      - alert: MailroomDeadLettersDropped
        expr: increase(mailroom_unroutable_dead_letters_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops dead letters that have no target"
          action: "The event dead-letter-dropped names the mailbox. Bind a mailbox to its dead-letter exchange."
      # It fires at once, because a burst of failures can soon fill the aside.
      - alert: MailroomJobsSetAside
        expr: max without (instance) (mailroom_mailbox_aside_messages) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mailbox }} holds {{ $value | humanize }} failed messages, and will drop them at its age or size limit"
          action: "'mailroom explain {{ $labels.mailbox }}' says when. Fix the cause, then run 'mailroom mailbox redrive {{ $labels.mailbox }}'."
      # Both last until an hour has passed without a further loss. Rejects, expiry, limits and purges raise neither.
      - alert: MailroomJobsDropped
        expr: max without (instance) (mailroom_mailbox_exhausted_messages) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mailbox }} has dropped {{ $value | humanize }} messages that used up their attempts"
          action: "'mailroom explain {{ $labels.mailbox }}' names one of them. Give the mailbox a dead-letter target."
      - alert: MailroomQueueEmptied
        expr: max without (instance) (mailroom_mailbox_emptied_partitions) > 0
        labels: {severity: warning}
        annotations:
          summary: "A failover or crash has emptied {{ $labels.mailbox }}, which has durability none"
          action: "'mailroom explain {{ $labels.mailbox }}' says what was lost. Use another durability if its messages must outlast a failure."
      # A retry queue passes its messages on as dead letters too.
      - alert: MailroomDeadLetters
        expr: >
          increase(mailbox:mailroom_mailbox_dead_messages_total:max[15m]) > 0
          unless ignoring (state, level) max_over_time(mailbox:mailroom_mailbox_state:max{state="expiring"}[20m])
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.mailbox }} gave up {{ $value | humanize }} messages in 15 minutes"
          action: "See them in its dead-letter mailbox with 'mailroom mailbox peek'. 'mailroom mailbox redrive' sends them back."
      - alert: MailroomRefusedMessages
        expr: sum by (job, reason) (rate(mailroom_refused_messages_total[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} messages a second are refused: {{ $labels.reason }}"
          action: "Publishers get this error; 'full' means a limit of the mailbox."
      # Programs declare when they connect, which may be before the first scrape of a new process.
      - alert: MailroomDeclarationIgnored
        expr: >
          sum without (role, exported_role, index) (
            increase(mailroom_ignored_declarations_total[1h]) > 0
            or (mailroom_ignored_declarations_total > 0 and time() - mailroom_process_start_time_seconds < 3600))
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has ignored a declaration that differs from its queue or exchange, which can cost messages"
          action: "The event declare-mismatch names it. Apply the change or correct the program."
      - alert: MailroomUserNearLimit
        expr: >-
          max without (instance) (mailroom_user_connections / (mailroom_user_connections_limit > 0)) >= 0.9
          or max without (instance) (mailroom_user_channels / (mailroom_user_channels_limit > 0)) >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "User {{ $labels.user }} is near its limit of connections or channels"
          action: "Run 'mailroom connection list'. Look for a leak, or raise the limit."
      # A few are normal, such as replies to a client that has left.
      - alert: MailroomUnroutableMessages
        expr: max without (instance) (rate(mailroom_exchange_unroutable_total[5m])) > 0
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "Messages to exchange {{ $labels.exchange }} reach no mailbox, and are {{ $labels.outcome }}"
          action: "Run 'mailroom exchange list' for a recent routing key. Correct the key, or add a binding."
      # A limit of 0 closes a virtual host on purpose.
      - alert: MailroomVhostNearLimit
        expr: max without (instance) (mailroom_vhost_usage / (mailroom_vhost_limit > 0)) >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Virtual host {{ $labels.vhost }} uses {{ $value | humanizePercentage }} of its limit of {{ $labels.resource }}"
          action: "Run 'mailroom vhost list'. Look for a leak or a backlog, or raise the limit."
