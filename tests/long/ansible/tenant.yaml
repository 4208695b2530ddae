# SPDX-License-Identifier: Apache-2.0
# One tenant. Takes the variables admin_port, user, password, ca and state.
- hosts: localhost
  gather_facts: false
  vars:
    login: &login
      login_protocol: https
      login_host: 127.0.0.1
      login_port: "{{ admin_port }}"
      login_user: "{{ user }}"
      login_password: "{{ password }}"
      ca_cert: "{{ ca }}"
      vhost: shop
      state: "{{ state }}"
    # The modules for these objects need rabbitmqctl.
    objects:
      - {path: vhosts/shop, body: {description: the shop, tags: [eu]}}
      - {path: vhost-limits/shop, limit: max-queues, body: {value: 10}}
      - {path: users/shop, body: {tags: [policymaker, team]}, secret: {password: only-for-this-test}}
      - {path: user-limits/shop, limit: max-connections, body: {value: 5}}
      - {path: permissions/shop/shop, body: {configure: ^orders, write: .*, read: .*}}
      - {path: policies/shop/short, body: {pattern: ^orders$, apply-to: queues, priority: 1, definition: {max-length: 2}}}
      - {path: operator-policies/shop/cap, body: {pattern: .*, definition: {max-length-bytes: 100000}}}
  module_defaults:
    ansible.builtin.uri:
      url_username: "{{ user }}"
      url_password: "{{ password }}"
      force_basic_auth: true
      ca_path: "{{ ca }}"
  tasks:
    - include_tasks: object.yaml
      loop: "{{ objects if state == 'present' else [] }}"
    - community.rabbitmq.rabbitmq_binding: &binding
        {<<: *login, name: events, destination: orders, destination_type: queue, routing_key: order.*}
      when: state == 'absent'
    - community.rabbitmq.rabbitmq_exchange: {<<: *login, name: events, type: topic, durable: false}
    - community.rabbitmq.rabbitmq_queue: {<<: *login, name: orders, message_ttl: 3600000}
    - community.rabbitmq.rabbitmq_binding: *binding
      when: state == 'present'
    - include_tasks: object.yaml
      loop: "{{ objects | reverse | list if state == 'absent' else [] }}"
