# Recording rules that give RabbitMQ's common series from mailroom's, so that alerts and dashboards for RabbitMQ go on
# working. Give each cluster a job of its own. The rules leave the series of a real RabbitMQ alone, and keep the labels
# of your targets.
groups:
  - name: mailroom-as-rabbitmq
    rules:
      # ---- queues ----
      # The node whose numbers count. While the leader changes, two nodes can report the mailboxes: the later scrape wins.
      - record: instance:mailroom_mailboxes:latest
        expr: >
          topk by (job) (1, timestamp(mailroom_mailboxes)
            unless on (job, instance) (mailroom_site_standby == 1 or mailroom_site_superseded == 1))
      # 1 for each subscription, with the labels `vhost` and `queue`. A mailbox that was never declared keeps its name.
      # Subscriptions other than `default` are called QUEUE/SUBSCRIPTION. Direct reply-to has no queues in RabbitMQ.
      - record: subscription:mailroom_mailbox_consumers:named
        expr: |
          group by (job, instance, mailbox, subscription, vhost, queue) (
            label_replace(
              label_join(
                mailroom_mailbox_consumers{queue!="", queue!~"amq\\.gen\\.reply-to\\..*"}
                or label_replace(
                  label_join(mailroom_mailbox_consumers{queue="", mailbox!~"amq\\.gen\\.reply-to\\..*"}, "queue", "", "mailbox"),
                  "vhost", "/", "mailbox", "[^(].*"),
                "queue", "/", "queue", "subscription"),
              "queue", "$1", "queue", "(?s)(.*)/(default)?")
            and on (job, instance) instance:mailroom_mailboxes:latest)
      # As in the management API, a message that waits for a retry is ready, and a waiting dead letter counts in the total.
      - record: rabbitmq_queue_messages_ready
        expr: >
          sum without (mailbox, subscription) (
            (mailroom_mailbox_waiting_messages + mailroom_mailbox_delayed_messages)
            * on (job, instance, mailbox, subscription) group_left (vhost, queue) subscription:mailroom_mailbox_consumers:named)
      - record: rabbitmq_queue_messages_unacked
        expr: >
          sum without (mailbox, subscription) (
            mailroom_mailbox_leased_messages
            * on (job, instance, mailbox, subscription) group_left (vhost, queue) subscription:mailroom_mailbox_consumers:named)
      - record: rabbitmq_queue_messages
        expr: >
          sum without (mailbox, subscription) (
            (mailroom_mailbox_waiting_messages + mailroom_mailbox_delayed_messages
              + mailroom_mailbox_leased_messages + mailroom_mailbox_dying_messages)
            * on (job, instance, mailbox, subscription) group_left (vhost, queue) subscription:mailroom_mailbox_consumers:named)
      - record: rabbitmq_queue_consumers
        expr: >
          sum without (mailbox, subscription) (
            mailroom_mailbox_consumers
            * on (job, instance, mailbox, subscription) group_left (vhost, queue) subscription:mailroom_mailbox_consumers:named)
      # The same numbers under the names of RabbitMQ's /metrics/detailed.
      - record: rabbitmq_detailed_queue_messages_ready
        expr: rabbitmq_queue_messages_ready and on (job, instance) instance:mailroom_mailboxes:latest
      - record: rabbitmq_detailed_queue_messages_unacked
        expr: rabbitmq_queue_messages_unacked and on (job, instance) instance:mailroom_mailboxes:latest
      - record: rabbitmq_detailed_queue_messages
        expr: rabbitmq_queue_messages and on (job, instance) instance:mailroom_mailboxes:latest
      - record: rabbitmq_detailed_queue_consumers
        expr: rabbitmq_queue_consumers and on (job, instance) instance:mailroom_mailboxes:latest

      # ---- nodes ----
      # Many queries join with this series. Its node is the instance, and its cluster is the job.
      - record: rabbitmq_identity_info
        expr: >
          label_join(label_join(group without (role, exported_role, index, version) (mailroom_build_info),
            "rabbitmq_node", "", "instance"), "rabbitmq_cluster", "", "job")
      - record: rabbitmq_connections
        expr: sum without (role, exported_role, index) (mailroom_amqp_connections)
      - record: rabbitmq_disk_space_available_bytes
        expr: min without (role, exported_role, index) (mailroom_disk_free_bytes)
      - record: rabbitmq_disk_space_available_limit_bytes
        expr: max without (role, exported_role, index) (mailroom_disk_reserved_bytes)
      - record: rabbitmq_alarms_free_disk_space_watermark
        expr: max without (role, exported_role, index) (mailroom_disk_full)
      # The memory of the stored messages, because that is what stops publishers when it reaches its limit.
      - record: rabbitmq_process_resident_memory_bytes
        expr: sum without (role, exported_role, index) (mailroom_backlog_memory_bytes)
      - record: rabbitmq_resident_memory_limit_bytes
        expr: max without (role, exported_role, index) (mailroom_backlog_memory_limit_bytes)
      - record: rabbitmq_alarms_memory_used_watermark
        expr: max without (role, exported_role, index) (mailroom_memory_full)
