# promtool test rules rabbitmq_test.yaml
rule_files: [rabbitmq.yaml]
evaluation_interval: 1m
tests:
  - name: a queue's numbers, with the labels of the target
    interval: 1m
    input_series:
      - {series: 'mailroom_mailboxes{job="mq",instance="n1"}', values: '1'}
      - {series: 'mailroom_mailbox_waiting_messages{job="mq",instance="n1",pod="p",mailbox="orders",subscription="default"}', values: '2000'}
      - {series: 'mailroom_mailbox_delayed_messages{job="mq",instance="n1",pod="p",mailbox="orders",subscription="default"}', values: '300'}
      - {series: 'mailroom_mailbox_leased_messages{job="mq",instance="n1",pod="p",mailbox="orders",subscription="default"}', values: '40'}
      - {series: 'mailroom_mailbox_dying_messages{job="mq",instance="n1",pod="p",mailbox="orders",subscription="default"}', values: '5'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",pod="p",mailbox="orders",subscription="default"}', values: '6'}
    promql_expr_test:
      - expr: '{__name__=~"rabbitmq_(detailed_)?queue_messages_ready"}'
        eval_time: 0m
        exp_samples:
          - {labels: 'rabbitmq_queue_messages_ready{job="mq",instance="n1",pod="p",vhost="/",queue="orders"}', value: 2300}
          - {labels: 'rabbitmq_detailed_queue_messages_ready{job="mq",instance="n1",pod="p",vhost="/",queue="orders"}', value: 2300}
      - expr: '{__name__=~"rabbitmq_(detailed_)?queue_messages_unacked"}'
        eval_time: 0m
        exp_samples:
          - {labels: 'rabbitmq_queue_messages_unacked{job="mq",instance="n1",pod="p",vhost="/",queue="orders"}', value: 40}
          - {labels: 'rabbitmq_detailed_queue_messages_unacked{job="mq",instance="n1",pod="p",vhost="/",queue="orders"}', value: 40}
      - expr: '{__name__=~"rabbitmq_(detailed_)?queue_messages"}'
        eval_time: 0m
        exp_samples:
          - {labels: 'rabbitmq_queue_messages{job="mq",instance="n1",pod="p",vhost="/",queue="orders"}', value: 2345}
          - {labels: 'rabbitmq_detailed_queue_messages{job="mq",instance="n1",pod="p",vhost="/",queue="orders"}', value: 2345}
      - expr: '{__name__=~"rabbitmq_(detailed_)?queue_consumers"}'
        eval_time: 0m
        exp_samples:
          - {labels: 'rabbitmq_queue_consumers{job="mq",instance="n1",pod="p",vhost="/",queue="orders"}', value: 6}
          - {labels: 'rabbitmq_detailed_queue_consumers{job="mq",instance="n1",pod="p",vhost="/",queue="orders"}', value: 6}

  - name: names, also two that are equal
    interval: 1m
    input_series:
      - {series: 'mailroom_mailboxes{job="mq",instance="n1"}', values: '9'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",mailbox="orders",subscription="audit"}', values: '1'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",mailbox="orders_2faudit",subscription="default",vhost="/",queue="orders/audit"}', values: '2'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",mailbox="vh.shop.log",subscription="billing",vhost="shop",queue="log"}', values: '4'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",mailbox="a_0a_241",subscription="default",vhost="/",queue="a\n$1"}', values: '5'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",mailbox="b_2fdefault",subscription="default",vhost="/",queue="b/default"}', values: '6'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",mailbox="(others)",subscription=""}', values: '7'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",mailbox="amq.gen.reply-to.x",subscription="default"}', values: '8'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",mailbox="vh.shop.amq.gen.reply-to.x",subscription="default",vhost="shop",queue="amq.gen.reply-to.x"}', values: '9'}
    promql_expr_test:
      - expr: sum by (vhost, queue) (rabbitmq_queue_consumers)
        eval_time: 0m
        exp_samples:
          - {labels: '{vhost="/",queue="orders/audit"}', value: 3}
          - {labels: '{vhost="shop",queue="log/billing"}', value: 4}
          - {labels: '{vhost="/",queue="a\n$1"}', value: 5}
          - {labels: '{vhost="/",queue="b/default"}', value: 6}
          - {labels: '{queue="(others)"}', value: 7}

  - name: a leader that moves, beside a second cluster with a standby
    interval: 1m
    input_series:
      - {series: 'mailroom_mailboxes{job="mq",instance="n1"}', values: '1 _ stale'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n1",mailbox="orders",subscription="default"}', values: '3 _ stale'}
      - {series: 'mailroom_mailboxes{job="mq",instance="n2"}', values: '_ 1 1'}
      - {series: 'mailroom_mailbox_consumers{job="mq",instance="n2",mailbox="orders",subscription="default"}', values: '_ 2 2'}
      - {series: 'mailroom_mailboxes{job="other",instance="x1"}', values: '1'}
      - {series: 'mailroom_mailbox_consumers{job="other",instance="x1",mailbox="orders",subscription="default"}', values: '7'}
      - {series: 'mailroom_mailboxes{job="other",instance="standby"}', values: '1 1 1'}
      - {series: 'mailroom_mailbox_consumers{job="other",instance="standby",mailbox="orders",subscription="default"}', values: '0 0 0'}
      - {series: 'mailroom_site_standby{job="other",instance="standby"}', values: '1 1 1'}
    promql_expr_test:
      - expr: sum by (instance) (rabbitmq_queue_consumers)
        eval_time: 0m
        exp_samples:
          - {labels: '{instance="n1"}', value: 3}
          - {labels: '{instance="x1"}', value: 7}
      - expr: sum by (instance) (rabbitmq_queue_consumers)
        eval_time: 1m
        exp_samples:
          - {labels: '{instance="n2"}', value: 2}
          - {labels: '{instance="x1"}', value: 7}
      - expr: sum by (instance) (rabbitmq_queue_consumers)
        eval_time: 2m
        exp_samples:
          - {labels: '{instance="n2"}', value: 2}
          - {labels: '{instance="x1"}', value: 7}

  - name: a node with several processes
    interval: 1m
    input_series:
      - {series: 'mailroom_disk_free_bytes{job="mq",instance="n1",role="shard",index="0"}', values: '900'}
      - {series: 'mailroom_disk_free_bytes{job="mq",instance="n1",role="shard",index="1"}', values: '800'}
      - {series: 'mailroom_disk_reserved_bytes{job="mq",instance="n1",role="shard",index="0"}', values: '100'}
      - {series: 'mailroom_disk_reserved_bytes{job="mq",instance="n1",role="shard",index="1"}', values: '100'}
      - {series: 'mailroom_disk_full{job="mq",instance="n1",role="shard",index="0"}', values: '0 0'}
      - {series: 'mailroom_disk_full{job="mq",instance="n1",role="shard",index="1"}', values: '0 1'}
      - {series: 'mailroom_backlog_memory_bytes{job="mq",instance="n1",role="shard",index="0"}', values: '50'}
      - {series: 'mailroom_backlog_memory_bytes{job="mq",instance="n1",role="shard",index="1"}', values: '40'}
      - {series: 'mailroom_backlog_memory_limit_bytes{job="mq",instance="n1",role="shard",index="0"}', values: '100'}
      - {series: 'mailroom_backlog_memory_limit_bytes{job="mq",instance="n1",role="shard",index="1"}', values: '100'}
      - {series: 'mailroom_memory_full{job="mq",instance="n1",role="shard",index="0"}', values: '0 0 1'}
      - {series: 'mailroom_memory_full{job="mq",instance="n1",role="shard",index="1"}', values: '0 0 0'}
      - {series: 'mailroom_amqp_connections{job="mq",instance="n1",role="amqp",index="0"}', values: '3'}
      - {series: 'mailroom_amqp_connections{job="mq",instance="n1",role="amqp",index="1"}', values: '4'}
      - {series: 'mailroom_build_info{job="mq",instance="n1",role="shard",index="0",version="1"}', values: '1'}
      - {series: 'mailroom_build_info{job="mq",instance="n1",role="amqp",index="0",version="2"}', values: '1'}
    promql_expr_test:
      - expr: '{__name__=~"rabbitmq_(disk_.*|connections)"}'
        eval_time: 0m
        exp_samples:
          - {labels: 'rabbitmq_disk_space_available_bytes{job="mq",instance="n1"}', value: 800}
          - {labels: 'rabbitmq_disk_space_available_limit_bytes{job="mq",instance="n1"}', value: 100}
          - {labels: 'rabbitmq_connections{job="mq",instance="n1"}', value: 7}
      - expr: >
          rabbitmq_process_resident_memory_bytes / rabbitmq_resident_memory_limit_bytes
          * on (instance) group_left (rabbitmq_cluster, rabbitmq_node) rabbitmq_identity_info
        eval_time: 0m
        exp_samples:
          - {labels: '{instance="n1",job="mq",rabbitmq_cluster="mq",rabbitmq_node="n1"}', value: 0.9}
      - expr: '{__name__=~"rabbitmq_alarms_.*"}'
        eval_time: 0m
        exp_samples:
          - {labels: 'rabbitmq_alarms_free_disk_space_watermark{job="mq",instance="n1"}', value: 0}
          - {labels: 'rabbitmq_alarms_memory_used_watermark{job="mq",instance="n1"}', value: 0}
      - expr: '{__name__=~"rabbitmq_alarms_.*"}'
        eval_time: 1m
        exp_samples:
          - {labels: 'rabbitmq_alarms_free_disk_space_watermark{job="mq",instance="n1"}', value: 1}
          - {labels: 'rabbitmq_alarms_memory_used_watermark{job="mq",instance="n1"}', value: 0}
      - expr: '{__name__=~"rabbitmq_alarms_.*"}'
        eval_time: 2m
        exp_samples:
          - {labels: 'rabbitmq_alarms_free_disk_space_watermark{job="mq",instance="n1"}', value: 1}
          - {labels: 'rabbitmq_alarms_memory_used_watermark{job="mq",instance="n1"}', value: 1}

  - name: a target with its own label role
    interval: 1m
    input_series:
      - {series: 'mailroom_build_info{job="mq",instance="n1",role="x",exported_role="shard",index="0"}', values: '1'}
      - {series: 'mailroom_build_info{job="mq",instance="n1",role="x",exported_role="amqp",index="0"}', values: '1'}
    promql_expr_test:
      - expr: count(rabbitmq_identity_info)
        eval_time: 0m
        exp_samples:
          - {labels: '{}', value: 1}

  - name: a real RabbitMQ in the same Prometheus is left alone
    interval: 1m
    input_series:
      - {series: 'mailroom_mailboxes{job="mq",instance="n1"}', values: '1'}
      - {series: 'rabbitmq_queue_messages{job="rabbitmq",instance="old"}', values: '5'}
    promql_expr_test:
      - expr: rabbitmq_detailed_queue_messages
        eval_time: 0m
        exp_samples: []
