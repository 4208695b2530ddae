# SPDX-License-Identifier: Apache-2.0
# The manual as a site. deploy/manual builds it, and fails if a page is missing from `nav`.
site_name: mailroom
docs_dir: !ENV MANUAL_PAGES
strict: true
use_directory_urls: false # a browser does not look for index.html in a file:// folder
theme:
  name: null
  custom_dir: theme
hooks: [hooks.py]
plugins: [] # MkDocs' search needs a web server, so hooks.py writes an index for theme/search.js
markdown_extensions:
  - sane_lists
  - codehilite: {guess_lang: false}

# A page without a label has its title there.
nav:
  - Start:
      - Overview: README.md
      - docs/concepts.md
      - docs/tutorial.md
      - docs/from-rabbitmq.md
      - docs/from-nats.md
      - docs/performance.md
      - What is new: CHANGELOG.md
  - Write programs:
      - docs/library.md
      - docs/amqp.md
      - docs/amqp-1.0.md
      - docs/mailboxes.md
      - docs/jobs.md
      - docs/recipes.md
      - docs/exchanges.md
      - docs/streams.md
      - docs/testing.md
  - Go into production:
      - docs/production.md
      - docs/service.md
      - docs/containers.md
      - docs/security.md
      - docs/monitoring.md
      - Files for Prometheus and Grafana: deploy/monitoring/README.md
      - docs/backup.md
      - docs/sites.md
  - Keep it running:
      - docs/operations.md
      - docs/upgrading.md
      - docs/clusters.md
      - docs/recovery.md
      - docs/storage.md
      - docs/policies.md
      - docs/tenants.md
  - Look up a C function:
      - All functions, by task: docs/reference/c/index.md
      - General rules: docs/reference/c/rules.md
      - Connect: docs/reference/c/connect.md
      - Create mailboxes: docs/reference/c/create.md
      - Publish: docs/reference/c/publish.md
      - Consume and settle: docs/reference/c/consume.md
      - Read a message: docs/reference/c/messages.md
      - Request and reply: docs/reference/c/requests.md
      - Read a stream: docs/reference/c/streams.md
      - Use an event loop: docs/reference/c/event-loops.md
      - Errors and the version: docs/reference/c/errors.md
      - Inspect mailboxes: docs/reference/c/inspect.md
      - Change mailboxes: docs/reference/c/change.md
      - Exchanges and bindings: docs/reference/c/exchanges.md
      - Nodes, sites and connections: docs/reference/c/cluster.md
      - Users and virtual hosts: docs/reference/c/users.md
      - Backups, imports and proxies: docs/reference/c/tools.md
      - Index by name: docs/reference/c/names.md
  - Look up, as a programmer:
      - docs/reference/library.md
      - docs/reference/delivery.md
      - docs/reference/dead-letters.md
      - docs/reference/amqp.md
      - docs/reference/rabbitmq-differences.md
  - Look up, as an operator:
      - docs/reference/commands.md
      - docs/reference/configuration.md
      - docs/reference/limits.md
      - docs/reference/states.md
      - docs/reference/metrics.md
      - docs/reference/cluster.md
      - docs/reference/storage.md
      - docs/reference/security.md
      - docs/reference/definitions.md
      - docs/reference/json-api.md
      - docs/reference/management-api.md
  - Change mailroom:
      - docs/contributing.md
      - How a node works: broker/README.md
      - The mailbox: broker/mailbox/README.md
      - The gateway: broker/gateway/README.md
      - The supervisor: broker/supervisor/README.md
      - The client library: client/lib/README.md
      - The protocol: proto/README.md
      - The model: proto/model/README.md
      - Settings: proto/model/settings/README.md
      - Counters: proto/model/status/README.md
      - The tests: tests/README.md
      - deploy/README.md
