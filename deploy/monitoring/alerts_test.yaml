# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - name: a healthy cluster is quiet
    interval: 30s
    input_series:
      - {series: 'up{job="mailroom",instance="n1"}', values: '1x60'}
      - {series: 'mailroom_leads_cluster{instance="n1"}', values: '1x60'}
      - {series: 'mailroom_leads_cluster{instance="n2"}', values: '0x60'}
      - {series: 'mailroom_partitions_without_leader{instance="n1"}', values: '0x60'}
      - {series: 'mailroom_process_up{role="shard",index="0"}', values: '1x60'}
      - {series: 'mailroom_process_restarts_total{role="shard",index="0"}', values: '3x60'}
      - {series: 'mailroom_disk_free_bytes{instance="n1"}', values: '100000000000x60'}
      - {series: 'mailroom_disk_reserved_bytes{instance="n1"}', values: '268435456x60'}
      - {series: 'mailroom_disk_full{instance="n1"}', values: '0x60'}
      - {series: 'mailroom_mailbox_waiting_messages{mailbox="orders",subscription="default"}', values: '500x60'}
      - {series: 'mailroom_mailbox_oldest_message_age_seconds{mailbox="orders",subscription="default"}', values: '3x60'}
      - {series: 'mailroom_mailbox_dead_messages_total{mailbox="orders",subscription="default"}', values: '7x60'}
      - {series: 'mailroom_mailbox_overdue_messages{mailbox="orders",subscription="default"}', values: '0x60'}
      - {series: 'mailroom_refused_messages_total{reason="full"}', values: '0x60'}
    alert_rule_test:
      - {eval_time: 25m, alertname: MailroomNodeDown}
      - {eval_time: 25m, alertname: MailroomMostNodesDown}
      - {eval_time: 25m, alertname: MailroomNoController}
      - {eval_time: 25m, alertname: MailroomPartitionsWithoutLeader}
      - {eval_time: 25m, alertname: MailroomProcessRestarts}
      - {eval_time: 25m, alertname: MailroomProcessNotReady}
      - {eval_time: 25m, alertname: MailroomDiskFull}
      - {eval_time: 25m, alertname: MailroomDiskFillsUp}
      - {eval_time: 25m, alertname: MailroomBacklog}
      - {eval_time: 25m, alertname: MailroomOldMessages}
      - {eval_time: 25m, alertname: MailroomNoConsumer}
      - {eval_time: 25m, alertname: MailroomJobsOutlastLease}
      - {eval_time: 25m, alertname: MailroomDeadLetters}
      - {eval_time: 25m, alertname: MailroomRefusedMessages}

  - name: a node has founded a second cluster
    interval: 30s
    input_series:
      - {series: 'mailroom_node_superseded{instance="n1:7480"}', values: '1x3'}
      - {series: 'mailroom_node_superseded{instance="n2:7480"}', values: '0x3'}
    alert_rule_test:
      - eval_time: 1m
        alertname: MailroomSecondCluster
        exp_alerts:
          - exp_labels: {severity: critical, instance: 'n1:7480'}
            exp_annotations:
              summary: "n1:7480 has founded a second cluster (split brain), and confirms no messages"
              action: "Run 'mailroom cluster status' on that node: it says how to rejoin."

  - name: one consumer stays hung, and another recovers
    interval: 1m
    input_series:
      - {series: 'mailroom_mailbox_hung_consumers{mailbox="jobs",subscription="default"}', values: '1x10'}
      - {series: 'mailroom_mailbox_hung_consumers{mailbox="mail",subscription="default"}', values: '1 1 1 0 1x6'}
    alert_rule_test:
      - eval_time: 6m
        alertname: MailroomConsumerHung
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: jobs, subscription: default}
            exp_annotations:
              summary: "A consumer of jobs let a lease run out, and has settled nothing since"
              action: "'mailroom explain jobs' names it. Restart that program."

  - name: one consumer keeps failing, and another is repaired
    interval: 1m
    input_series:
      - {series: 'mailroom_mailbox_failing_consumers{mailbox="jobs",subscription="default"}', values: '1x10'}
      - {series: 'mailroom_mailbox_failing_consumers{mailbox="mail",subscription="default"}', values: '1 1 1 0x7'}
    alert_rule_test:
      - eval_time: 6m
        alertname: MailroomConsumerFailing
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: jobs, subscription: default}
            exp_annotations:
              summary: "A consumer of jobs keeps failing beside healthy ones, and is out of turn"
              action: "'mailroom explain jobs' names it. See that program's log."

  - name: one job is renewed for ever, while in another mailbox each job is renewed for some minutes
    interval: 1m
    input_series:
      - {series: 'mailroom_mailbox_long_job_age_seconds{mailbox="jobs",subscription="default"}', values: '60+60x20'}
      - {series: 'mailroom_mailbox_long_job_age_seconds{mailbox="video",subscription="default"}', values: '60+60x7 60+60x7'}
    alert_rule_test:
      - {eval_time: 9m, alertname: MailroomJobRunsLong}
      - eval_time: 14m
        alertname: MailroomJobRunsLong
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: jobs, subscription: default}
            exp_annotations:
              summary: "A job of jobs has been held for 15m 0s, beyond its ack timeout"
              action: "'mailroom explain jobs' names it. Restart its worker if it hangs, or raise --ack-timeout."

  - name: one subscription of a stream is forgotten, and another catches up; the controller moves
    interval: 1m
    input_series:
      - {series: 'mailroom_mailbox_exceeds_retention{instance="n1",mailbox="events",subscription="old"}', values: '1 1 1 stale'}
      - {series: 'mailroom_mailbox_exceeds_retention{instance="n2",mailbox="events",subscription="old"}', values: '_ _ _ 1x7'}
      - {series: 'mailroom_mailbox_exceeds_retention{instance="n2",mailbox="events",subscription="busy"}', values: '1 1 1 0 1x6'}
    alert_rule_test:
      - eval_time: 6m
        alertname: MailroomStreamExceedsRetention
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: events, subscription: old}
            exp_annotations:
              summary: "Stream events exceeds its retention, because subscription old is behind"
              action: "Run 'mailroom explain events'. Let the subscription's consumers catch up: the stream grows, or its publishers wait."

  - name: retention passes a reader; another stream has only an old loss
    interval: 1m
    input_series:
      - {series: 'mailroom_mailbox_skipped_messages_total{instance="n1",mailbox="events"}', values: '0 0 7x5'}
      - {series: 'mailroom_mailbox_skipped_messages_total{instance="n1",mailbox="audit"}', values: '9x7'}
    alert_rule_test:
      - eval_time: 4m
        alertname: MailroomReaderOvertaken
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: events}
            exp_annotations:
              summary: "Retention removed messages of events before a reader got them"
              action: "'mailroom explain events' names the reader. Retain more, or read faster."

  - name: one key stays stalled, while in another mailbox some key is always stalled briefly
    interval: 30s
    input_series:
      - {series: 'mailroom_mailbox_stalled_key_age_seconds{mailbox="hooks",subscription="default"}', values: '0+30x40'}
      - {series: 'mailroom_mailbox_stalled_key_age_seconds{mailbox="busy",subscription="default"}', values: '2x40'}
    alert_rule_test:
      - {eval_time: 9m, alertname: MailroomKeyStalled}
      - eval_time: 12m
        alertname: MailroomKeyStalled
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: hooks, subscription: default}
            exp_annotations:
              summary: "A key of hooks has only waited for retries for 12m 0s"
              action: "'mailroom explain hooks' names it. Find out why its jobs fail."

  - name: a job keeps outlasting its lease
    interval: 30s
    input_series:
      - {series: 'mailroom_mailbox_overdue_messages{mailbox="jobs",subscription="default"}', values: '1x10'}
    alert_rule_test:
      - eval_time: 2m
        alertname: MailroomJobsOutlastLease
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: jobs, subscription: default}
            exp_annotations:
              summary: "Messages of jobs keep outlasting the ack timeout, so their work is repeated"
              action: "Run 'mailroom explain jobs'. Raise --ack-timeout, or extend the leases."

  - name: mailboxes
    interval: 30s
    input_series:
      - {series: 'mailroom_mailbox_waiting_messages{mailbox="orders",subscription="default"}', values: '200000x60'}
      - {series: 'mailroom_mailbox_oldest_message_age_seconds{mailbox="orders",subscription="default"}', values: '0+30x60'}
      - {series: 'mailroom_mailbox_blocked{mailbox="orders",subscription="default",reason="no-consumer"}', values: '1x60'}
    alert_rule_test:
      - eval_time: 10m
        alertname: MailroomBacklog
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: orders, subscription: default}
            exp_annotations:
              summary: "200k messages wait in orders for default"
              action: "Add consumers, or make them faster."
      - {eval_time: 10m, alertname: MailroomOldMessages}
      - eval_time: 15m
        alertname: MailroomOldMessages
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: orders, subscription: default}
            exp_annotations:
              summary: "The oldest message in orders for default is 15m 0s old"
              action: "Run 'mailroom explain orders' to see what it waits for."
      - eval_time: 10m
        alertname: MailroomNoConsumer
        exp_alerts:
          - exp_labels: {severity: warning, mailbox: orders, subscription: default, reason: no-consumer}
            exp_annotations:
              summary: "Messages wait in orders, and nobody consumes default"
              action: "Start the program that processes them."

  - name: two of three nodes are lost
    interval: 30s
    input_series:
      - {series: 'up{job="mailroom",instance="n1"}', values: '1x20'}
      - {series: 'up{job="mailroom",instance="n2"}', values: '0x20'}
      - {series: 'mailroom_leads_cluster{instance="n1"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: MailroomNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: mailroom, instance: n2}
            exp_annotations:
              summary: "n2 does not answer"
              action: "Run 'mailroom cluster status'. Start the node, or replace it if its machine is lost."
      - eval_time: 5m
        alertname: MailroomNoController
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "No node leads the cluster: more than half of the controllers are missing"
              action: "Start the missing nodes. Until then, nothing can be created or moved."

  - name: one node after the other is lost, until none answers
    interval: 30s
    input_series:
      - {series: 'up{job="mailroom",instance="n1"}', values: '0x60'}
      - {series: 'up{job="mailroom",instance="n2"}', values: '1x19 0x40'}
      - {series: 'up{job="mailroom",instance="n3"}', values: '1x39 0x20'}
    alert_rule_test:
      - {eval_time: 9m, alertname: MailroomMostNodesDown}
      - eval_time: 12m
        alertname: MailroomMostNodesDown
        exp_alerts: &most_nodes_down
          - exp_labels: {severity: critical, job: mailroom}
            exp_annotations:
              summary: "Half of the nodes or more do not answer"
              action: "Start the missing nodes. If they run, check the network and the login of Prometheus."
      - {eval_time: 29m, alertname: MailroomMostNodesDown, exp_alerts: *most_nodes_down}

  - name: a healthy cluster does not hide one without a controller
    interval: 30s
    input_series:
      - {series: 'mailroom_leads_cluster{job="east",instance="e1"}', values: '1x10'}
      - {series: 'mailroom_leads_cluster{job="west",instance="w1"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="MailroomNoController",alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{job="west"}', value: 1}]

  - name: the alerts of a mailbox outlast a change of the controller
    interval: 30s
    input_series:
      - {series: 'mailroom_mailbox_waiting_messages{instance="n1",mailbox="q"}', values: '150000x29 stale'}
      - {series: 'mailroom_mailbox_waiting_messages{instance="n3",mailbox="q"}', values: '_x30 150000x9'}
      - {series: 'mailroom_mailbox_blocked{instance="n1",mailbox="q",reason="no-consumer"}', values: '1x29 stale'}
      - {series: 'mailroom_mailbox_blocked{instance="n3",mailbox="q",reason="no-consumer"}', values: '_x30 1x9'}
      - {series: 'mailroom_mailbox_dead_messages_total{instance="n1",mailbox="q"}', values: '2x29 stale'}
      - {series: 'mailroom_mailbox_dead_messages_total{instance="n3",mailbox="q"}', values: '_x30 3x9'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="MailroomBacklog"}', value: 1}
          - {labels: '{alertname="MailroomNoConsumer"}', value: 1}
          - {labels: '{alertname="MailroomDeadLetters"}', value: 1}

  - name: unroutable messages that keep coming
    interval: 30s
    input_series:
      - {series: 'mailroom_exchange_unroutable_total{instance="n1",exchange="often"}', values: '0+1x20'}
      - {series: 'mailroom_exchange_unroutable_total{instance="n2",exchange="often"}', values: '9+1x20'}
      - {series: 'mailroom_exchange_unroutable_total{instance="n1",exchange="once"}', values: '0x8 1x11'}
    promql_expr_test:
      - expr: count by (exchange) (ALERTS{alertname="MailroomUnroutableMessages",alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{exchange="often"}', value: 1}]

  - name: dropped dead letters
    interval: 30s
    input_series:
      - {series: 'mailroom_unroutable_dead_letters_total{instance="n1"}', values: '0x4 3x4'}
      - {series: 'mailroom_unroutable_dead_letters_total{instance="n2"}', values: '7x9'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MailroomDeadLettersDropped",alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{instance="n1"}', value: 1}]

  - name: only drops that nobody asked for
    interval: 30s
    input_series:
      - {series: 'mailroom_mailbox_exhausted_messages{instance="n1",mailbox="jobs"}', values: '_x4 1x4'}
      - {series: 'mailroom_mailbox_emptied_partitions{instance="n1",mailbox="replies"}', values: '_x4 1x4'}
      - {series: 'mailroom_mailbox_dropped_messages_total{instance="n1",mailbox="limited"}', values: '0+9x8'}
      - {series: 'mailroom_mailbox_expired_messages_total{instance="n1",mailbox="limited"}', values: '0+9x8'}
      - {series: 'mailroom_mailbox_purged_messages_total{instance="n1",mailbox="limited"}', values: '0+9x8'}
    promql_expr_test:
      - expr: count by (alertname, mailbox) (ALERTS{mailbox!="",alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="MailroomJobsDropped",mailbox="jobs"}', value: 1}
          - {labels: '{alertname="MailroomQueueEmptied",mailbox="replies"}', value: 1}

  - name: an aside with failed messages is named at once
    interval: 30s
    input_series:
      - {series: 'mailroom_mailbox_aside_messages{instance="n1",mailbox="jobs.aside"}', values: '_x4 1x4 stale'}
    promql_expr_test:
      - expr: count by (alertname, mailbox) (ALERTS{mailbox!="",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="MailroomJobsSetAside",mailbox="jobs.aside"}', value: 1}]
      - expr: count(ALERTS{mailbox!=""})
        eval_time: 6m
        exp_samples: []

  - name: postponed jobs raise an alert only if no job succeeds
    interval: 30s
    input_series:
      - {series: 'mailroom_mailbox_delayed_messages{instance="n1",mailbox="broken"}', values: '1+1x40'}
      - {series: 'mailroom_mailbox_delivered_messages_total{instance="n1",mailbox="broken"}', values: '1+1x40'}
      - {series: 'mailroom_mailbox_acked_messages_total{instance="n1",mailbox="broken"}', values: '7x40'}
      - {series: 'mailroom_mailbox_delayed_messages{instance="n1",mailbox="busy"}', values: '1x40'}
      - {series: 'mailroom_mailbox_delivered_messages_total{instance="n1",mailbox="busy"}', values: '1+1x40'}
      - {series: 'mailroom_mailbox_acked_messages_total{instance="n1",mailbox="busy"}', values: '0+1x40'}
      - {series: 'mailroom_mailbox_delayed_messages{instance="n1",mailbox="quiet"}', values: '0 1x40'}
      - {series: 'mailroom_mailbox_delivered_messages_total{instance="n1",mailbox="quiet"}', values: '0 1x40'}
      - {series: 'mailroom_mailbox_acked_messages_total{instance="n1",mailbox="quiet"}', values: '0x40'}
    promql_expr_test:
      - expr: count by (alertname, mailbox) (ALERTS{mailbox!="",alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{alertname="MailroomNoJobSucceeds",mailbox="broken"}', value: 1}]

  - name: a sick node is named, also if it misses scrapes
    interval: 30s
    input_series:
      - {series: 'mailroom_node_sick{instance="n1"}', values: '0x30'}
      - {series: 'mailroom_node_sick{instance="n2"}', values: '0 1 stale _ 1 stale _ 0x30'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MailroomNodeSick",alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{instance="n2"}', value: 1}]
      - expr: count by (instance) (ALERTS{alertname="MailroomNodeSick"})
        eval_time: 10m
        exp_samples: []

  - name: each of the worst outages is critical
    interval: 30s
    input_series:
      - {series: 'up{job="mailroom",instance="n1"}', values: '1x4 stale'}  # service discovery has dropped it
      - {series: 'mailroom_leads_cluster{job="a",instance="a1"}', values: '0x30'}
      - {series: 'mailroom_reaches_cluster{job="a",instance="a1"}', values: '0x30'}
      - {series: 'mailroom_partitions_without_leader{job="b",instance="b1"}', values: '2x30'}
      - {series: 'mailroom_disk_full{job="c",instance="c1"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{severity="critical",alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="MailroomMostNodesDown",job="mailroom"}', value: 1}
          - {labels: '{alertname="MailroomNoController",job="a"}', value: 1}
          - {labels: '{alertname="MailroomNodeCutOff",job="a"}', value: 1}
          - {labels: '{alertname="MailroomPartitionsWithoutLeader",job="b"}', value: 1}
          - {labels: '{alertname="MailroomDiskFull",job="c"}', value: 1}

  - name: the alerts follow the state of a mailbox
    interval: 30s
    input_series:
      - {series: 'mailroom_mailbox_state{instance="n1",mailbox="dead",state="dead-letters",level="note"}', values: '1x30'}
      - {series: 'mailroom_mailbox_waiting_messages{instance="n1",mailbox="dead"}', values: '200000x30'}
      - {series: 'mailroom_mailbox_oldest_message_age_seconds{instance="n1",mailbox="dead"}', values: '9000x30'}
      - {series: 'mailroom_mailbox_state{instance="n1",mailbox="retry",state="expiring",level="ok"}', values: '1x30'}
      - {series: 'mailroom_mailbox_waiting_messages{instance="n1",mailbox="retry"}', values: '200000x30'}
      - {series: 'mailroom_mailbox_oldest_message_age_seconds{instance="n1",mailbox="retry"}', values: '900x30'}
      - {series: 'mailroom_mailbox_dead_messages_total{instance="n1",mailbox="retry"}', values: '0+9x30'}
      - {series: 'mailroom_mailbox_dead_messages_total{instance="n1",mailbox="work"}', values: '0+1x30'}
      - {series: 'mailroom_mailbox_state{instance="n1",mailbox="long",state="in-progress",level="ok"}', values: '1x30'}
      - {series: 'mailroom_mailbox_oldest_message_age_seconds{instance="n1",mailbox="long"}', values: '900x30'}
      - {series: 'mailroom_mailbox_state{instance="n1",mailbox="hung",state="in-progress",level="attention"}', values: '1x30'}
      - {series: 'mailroom_mailbox_state{instance="n1",mailbox="bad",state="failing",level="attention"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, mailbox, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="MailroomDeadLetters",mailbox="work",severity="info"}', value: 1}
          - {labels: '{alertname="MailroomMailboxNeedsAttention",mailbox="hung",severity="warning"}', value: 1}
          - {labels: '{alertname="MailroomMessageKeepsFailing",mailbox="bad",severity="warning"}', value: 1}

  - name: copies wait for room on n1, and only for a moment on n2
    interval: 30s
    input_series:
      - {series: 'mailroom_copies_waiting{instance="n1",index="0"}', values: '2x10'}
      - {series: 'mailroom_copies_waiting{instance="n1",index="1"}', values: '1x10'}
      - {series: 'mailroom_copies_waiting{instance="n2",index="0"}', values: '0x7 1 0'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="MailroomCopyWaitsForRoom",alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{instance="n1"}', value: 1}

  - name: a process that keeps dying, on a disk that fills up
    interval: 30s
    input_series:
      - {series: 'mailroom_process_restarts_total{instance="n1",role="shard",index="0"}', values: '0+1x30'}
      - {series: 'mailroom_disk_free_bytes{instance="n1"}', values: '500000000x30'}
      - {series: 'mailroom_disk_reserved_bytes{instance="n1"}', values: '268435456x30'}
      - {series: 'mailroom_disk_full{instance="n1"}', values: '0x20 1x10'}
    alert_rule_test:
      - eval_time: 15m
        alertname: MailroomProcessRestarts
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, role: shard, index: "0"}
            exp_annotations:
              summary: "shard/0 on n1 was restarted 30 times in 15 minutes"
              action: "Run 'mailroom node deaths NODE' to see why."
      - eval_time: 10m
        alertname: MailroomDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 has 476.8MiB of disk space left"
              action: "With less than mailroom_disk_reserved_bytes, publishes will be refused."
      - {eval_time: 5m, alertname: MailroomDiskFull}
      - eval_time: 14m
        alertname: MailroomDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "The disk of n1 is nearly full: it takes no new messages"
              action: "Free space on that disk, or enlarge it."

  - name: n1 warns of its memory, n3 has a burst, n4 has room
    interval: 30s
    input_series:
      - {series: 'mailroom_memory_filling{instance="n1",role="controller"}', values: '1x30'}
      - {series: 'mailroom_memory_filling{instance="n3",role="controller"}', values: '0x19 1x10'}
      - {series: 'mailroom_memory_filling{instance="n4",role="controller"}', values: '0x30'}
    alert_rule_test:
      - eval_time: 12m
        alertname: MailroomMemoryFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "Stored messages on n1 are near a limit of memory at which publishers stop"
              action: "Run 'mailroom cluster status', which names the limit and the largest backlogs."

  - name: n1 has every partial failure, n2 has none, n3 has no TLS
    interval: 30s
    input_series:
      - {series: 'mailroom_certificate_expires_seconds{instance="n1"}', values: '86400x60'}
      - {series: 'mailroom_certificate_expires_seconds{instance="n2"}', values: '31536000x60'}
      - {series: 'mailroom_reaches_cluster{instance="n1"}', values: '0x60'}
      - {series: 'mailroom_reaches_cluster{instance="n2"}', values: '1x60'}
      - {series: 'mailroom_partitions_stuck{instance="n1"}', values: '2x60'}
      - {series: 'mailroom_partitions_stuck{instance="n2"}', values: '0x60'}
      - {series: 'mailroom_clock_offset_seconds{instance="n1"}', values: '5x60'}
      - {series: 'mailroom_clock_offset_seconds{instance="n2"}', values: '0.003x60'}
      - {series: 'mailroom_partitions_zone_bound{instance="n1"}', values: '4x60'}
      - {series: 'mailroom_partitions_zone_bound{instance="n2"}', values: '0x60'}
      - {series: 'mailroom_disk_stalled{instance="n1"}', values: '1x60'}
      - {series: 'mailroom_disk_stalled{instance="n2"}', values: '0x60'}
      - {series: 'mailroom_disk_slow_sync_seconds{instance="n1"}', values: '0.3x60'}
      - {series: 'mailroom_disk_slow_sync_seconds{instance="n2"}', values: '0x60'}
      - {series: 'mailroom_memory_full{instance="n1"}', values: '1x60'}
      - {series: 'mailroom_memory_full{instance="n2"}', values: '0x60'}
      - {series: 'mailroom_certificate_expires_seconds{instance="n3"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 20m
        alertname: MailroomCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "A certificate of n1 expires within 14 days"
              action: "See 'mailroom certificate renew --help'."
      - eval_time: 20m
        alertname: MailroomNodeCutOff
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "n1 has no contact with the majority of the nodes"
              action: "Run 'mailroom cluster status' through another node."
      - eval_time: 20m
        alertname: MailroomCannotCommit
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "Partitions led by n1 cannot commit"
              action: "Check the network between the nodes, and their disks."
      - eval_time: 20m
        alertname: MailroomClocksDiffer
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "The clock of n1 differs from that of another node"
              action: "Synchronise the clocks: delays and expiry depend on them."
      - eval_time: 20m
        alertname: MailroomZoneBound
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 reports partitions that the loss of one zone would stop"
              action: "Run 'mailroom cluster status'. Use at least three zones."
      - eval_time: 20m
        alertname: MailroomDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "A sync on the disk of n1 takes 300ms"
              action: "Check the disk and what else uses it, or drain the node."
      - eval_time: 20m
        alertname: MailroomDiskStalled
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "The disk of n1 completes no writes or no reads"
              action: "Check the disk, or drain the node."
      - eval_time: 20m
        alertname: MailroomMemoryFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "n1 has reached limits.memory: publishes are refused, or its replicas fall behind"
              action: "Raise the limit, or let the consumers catch up."
  - name: a user near a limit
    interval: 30s
    input_series:
      - {series: 'mailroom_user_channels{instance="n1",user="app"}', values: '19x30'}
      - {series: 'mailroom_user_channels_limit{instance="n1",user="app"}', values: '20x30'}
    alert_rule_test:
      - eval_time: 10m
        alertname: MailroomUserNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, user: app}
            exp_annotations:
              summary: "User app is near its limit of connections or channels"
              action: "Run 'mailroom connection list'. Look for a leak, or raise the limit."
  - name: a virtual host near a limit is reported once
    interval: 30s
    input_series:
      - {series: 'mailroom_vhost_usage{instance="n1",vhost="shop",resource="queues"}', values: '19x30'}
      - {series: 'mailroom_vhost_limit{instance="n1",vhost="shop",resource="queues"}', values: '20x30'}
      - {series: 'mailroom_vhost_usage{instance="n2",vhost="shop",resource="queues"}', values: '19x30'}
      - {series: 'mailroom_vhost_limit{instance="n2",vhost="shop",resource="queues"}', values: '20x30'}
      - {series: 'mailroom_vhost_usage{instance="n1",vhost="shop",resource="bindings"}', values: '17x30'}
      - {series: 'mailroom_vhost_limit{instance="n1",vhost="shop",resource="bindings"}', values: '20x30'}
      - {series: 'mailroom_vhost_usage{instance="n1",vhost="free",resource="queues"}', values: '5000x30'}
      - {series: 'mailroom_vhost_usage{instance="n1",vhost="closed",resource="queues"}', values: '3x30'}
      - {series: 'mailroom_vhost_limit{instance="n1",vhost="closed",resource="queues"}', values: '0x30'}
    alert_rule_test:
      - eval_time: 10m
        alertname: MailroomVhostNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, vhost: shop, resource: queues}
            exp_annotations:
              summary: "Virtual host shop uses 95% of its limit of queues"
              action: "Run 'mailroom vhost list'. Look for a leak or a backlog, or raise the limit."
  - name: a lost standby is no outage
    interval: 1m
    input_series:
      - {series: 'up{job="mailroom",instance="e"}', values: '1x20'}
      - {series: 'up{job="mailroom",instance="w"}', values: '1 0x19'}
      - {series: 'mailroom_site_standby{job="mailroom",instance="w"}', values: '1 stale'}
      - {series: 'mailroom_safe_point_age_seconds{job="mailroom",instance="e"}', values: '1+60x20'}
      - {series: 'mailroom_standby_state{job="mailroom",instance="e"}', values: '2 3x19'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MailroomNodeDown"}', value: 1}
          - {labels: '{alertname="MailroomStandbyBehind"}', value: 1}
  - name: a lost active site is an outage
    interval: 1m
    input_series:
      - {series: 'up{job="mailroom",instance="e"}', values: '1 0x19'}
      - {series: 'up{job="mailroom",instance="w"}', values: '1x20'}
      - {series: 'mailroom_site_standby{job="mailroom",instance="e"}', values: '0 stale'}
      - {series: 'mailroom_site_standby{job="mailroom",instance="w"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MailroomNodeDown"}', value: 1}
          - {labels: '{alertname="MailroomMostNodesDown"}', value: 1}
  - name: a promotion ends that outage
    interval: 1m
    input_series:
      - {series: 'up{job="mailroom",instance="e"}', values: '1 0x19'}
      - {series: 'up{job="mailroom",instance="w"}', values: '1x20'}
      - {series: 'mailroom_site_generation{job="mailroom",instance="e"}', values: '0 stale'}
      - {series: 'mailroom_site_generation{job="mailroom",instance="w"}', values: '0 0 1x18'}
      - {series: 'mailroom_site_standby{job="mailroom",instance="w"}', values: '1 1 0x18'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MailroomNodeDown"}', value: 1}
  - name: a standby that is cut off and full refuses no publishes
    interval: 1m
    input_series:
      - {series: 'mailroom_site_standby{job="mailroom",instance="w"}', values: '1x20'}
      - {series: 'mailroom_reaches_cluster{job="mailroom",instance="w"}', values: '0x20'}
      - {series: 'mailroom_disk_full{job="mailroom",instance="w"}', values: '1x20'}
      - {series: 'mailroom_standby_state{job="mailroom",instance="w"}', values: '4x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MailroomStandbyIncomplete"}', value: 1}
  - name: an old site has not heard of the promotion
    interval: 1m
    input_series:
      - {series: 'mailroom_site_generation{job="mailroom",instance="e"}', values: '0x20'}
      - {series: 'mailroom_site_generation{job="mailroom",instance="w"}', values: '1x20'}
      - {series: 'mailroom_leads_cluster{job="mailroom",instance="e"}', values: '1x20'}
      - {series: 'mailroom_site_superseded{job="mailroom",instance="e"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MailroomTwoActiveSites"}', value: 1}
  - name: a superseded site is no second cluster
    interval: 1m
    input_series:
      - {series: 'mailroom_site_generation{job="mailroom",instance="e"}', values: '0x20'}
      - {series: 'mailroom_site_generation{job="mailroom",instance="w"}', values: '1x20'}
      - {series: 'mailroom_leads_cluster{job="mailroom",instance="e"}', values: '1x20'}
      - {series: 'mailroom_site_superseded{job="mailroom",instance="e"}', values: '1x20'}
      - {series: 'mailroom_node_superseded{job="mailroom",instance="e"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MailroomSiteSuperseded"}', value: 1}
  - name: declarations are ignored, on n1 before the first scrape
    interval: 1m
    input_series:
      - {series: 'mailroom_ignored_declarations_total{instance="n1",role="amqp"}', values: '2x150'}
      - {series: 'mailroom_ignored_declarations_total{instance="n2",role="amqp"}', values: '0x70 1x80'}
      - {series: 'mailroom_process_start_time_seconds{instance="n1",role="amqp"}', values: '1x150'}
      - {series: 'mailroom_process_start_time_seconds{instance="n2",role="amqp"}', values: '1x150'}
    alert_rule_test:
      - eval_time: 5m
        alertname: MailroomDeclarationIgnored
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 has ignored a declaration that differs from its queue or exchange, which can cost messages"
              action: "The event declare-mismatch names it. Apply the change or correct the program."
      - eval_time: 75m
        alertname: MailroomDeclarationIgnored
        exp_alerts:
          - exp_labels: {severity: warning, instance: n2}
            exp_annotations:
              summary: "n2 has ignored a declaration that differs from its queue or exchange, which can cost messages"
              action: "The event declare-mismatch names it. Apply the change or correct the program."
      - {eval_time: 140m, alertname: MailroomDeclarationIgnored, exp_alerts: []}
  - name: a scrape lacks rights until its user is replaced
    interval: 1m
    input_series:
      - {series: 'mailroom_scrape_lacks_rights{job="mailroom",instance="n1"}', values: '1x5 0x5'}
    alert_rule_test:
      - eval_time: 3m
        alertname: MailroomScrapeLacksRights
        exp_alerts:
          - exp_labels: {severity: warning, job: mailroom}
            exp_annotations:
              summary: "The metrics leave out mailboxes that the user of Prometheus may not see, so these raise no alerts"
              action: "Scrape as a new user from 'mailroom user create NAME --observe'."
      - {eval_time: 8m, alertname: MailroomScrapeLacksRights, exp_alerts: []}
  - name: damage lasts on n1, and n2 has repaired its own long ago
    interval: 1m
    input_series:
      - {series: 'mailroom_data_folder_gone{instance="n1"}', values: '1x30'}
      - {series: 'mailroom_data_folder_gone{instance="n2"}', values: '0x30'}
      - {series: 'mailroom_damaged_files_found_total{instance="n1"}', values: '0x5 1x25'}
      - {series: 'mailroom_damaged_files_found_total{instance="n2"}', values: '3x30'}
      - {series: 'mailroom_damaged_entries_found_total{instance="n1"}', values: '0x30'}
      - {series: 'mailroom_damaged_entries_found_total{instance="n2"}', values: '3x30'}
      - {series: 'mailroom_damaged_files{instance="n1"}', values: '0x5 1x25'}
      - {series: 'mailroom_damaged_files{instance="n2"}', values: '0x30'}
      - {series: 'mailroom_damaged_entries{instance="n1"}', values: '0x30'}
      - {series: 'mailroom_damaged_entries{instance="n2"}', values: '1x5 0x25'}
      - {series: 'mailroom_scrub_age_seconds{instance="n1"}', values: '1209000+60x30'}
      - {series: 'mailroom_scrub_age_seconds{instance="n2"}', values: '86400+60x30'}
    alert_rule_test:
      - {eval_time: 10m, alertname: MailroomDamageRemains, exp_alerts: []}
      - eval_time: 25m
        alertname: MailroomDataFolderGone
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "The data folder of n1 is gone or emptied"
              action: "Put the folder back. Otherwise, make a backup before the node stops: its open files may be the only copy."
      - eval_time: 25m
        alertname: MailroomDamageFound
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 has found damaged or deleted data"
              action: "The node repairs it from good copies. See the event damage, and check the disk."
      - eval_time: 25m
        alertname: MailroomDamageRemains
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "n1 cannot repair damaged data"
              action: "Start the nodes that have other replicas, and check that the disk has room. See the event damage."
      - eval_time: 25m
        alertname: MailroomScrubOverdue
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 has not checked all its stored data for 14 days"
              action: "Raise scrub.rate, or shorten scrub.rest."
