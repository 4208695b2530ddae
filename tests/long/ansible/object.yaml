# SPDX-License-Identifier: Apache-2.0
# Reads one object, and changes it only if it differs.
- ansible.builtin.uri:
    url: https://127.0.0.1:{{ admin_port }}/api/{{ item.path }}
    status_code: [200, 404]
  register: read
- vars:
    exists: "{{ read.status == 200 and read.json != [] }}"
    found: "{{ {'value': read.json[0].value[item.limit]} if exists and 'limit' in item else read.json }}"
  when: (exists if state == 'absent' else not exists or found | combine(item.body) != found)
  changed_when: true
  ansible.builtin.uri:
    url: https://127.0.0.1:{{ admin_port }}/api/{{ item.path }}/{{ item.limit | default('') }}
    method: "{{ 'DELETE' if state == 'absent' else 'PUT' }}"
    body: "{{ item.body | combine(item.secret | default({})) }}"
    body_format: json
    status_code: [201, 204]
