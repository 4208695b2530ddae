page = ['index.html', 'style.css', 'icon.svg',
  'action.js', 'connections.js', 'exchanges.js', 'table.js', 'bindings.js', 'fields.js', 'limits.js',
  'mailbox_actions.js', 'pages.js', 'policies.js', 'price.js', 'request.js', 'users.js', 'vhosts.js',
  'main.js', 'chart.js', 'feed.js', 'format.js', 'health.js', 'html.js', 'mailbox.js', 'messages.js', 'overview.js',
  'mailbox_list.js', 'mailbox_settings.js', 'mailbox_state.js', 'nodes.js', 'setting_fields.js',
  'matches.js', 'place.js', 'section.js', 'timeline.js',
  'vendor/htm/htm.mjs', 'vendor/htm/LICENSE.txt', 'vendor/preact/preact.mjs', 'vendor/preact/LICENSE.txt',
  'vendor/uPlot/uPlot.iife.min.js', 'vendor/uPlot/uPlot.min.css', 'vendor/uPlot/LICENSE.txt']
page_inputs = files('../../proto/model/status/states.h')
foreach name : page
  page_inputs += files('page' / name)
endforeach
page_files = custom_target('page_files', output: 'page_files.c', capture: true, input: page_inputs,
  command: [find_program('compile-page'), meson.current_source_dir() / 'page', '@INPUT@'])

admin_sources = files(
  'fair_queue.c', 'main.c', 'page.c', 'workers.c',
  'api/actions.c', 'api/api.c', 'api/call.c', 'api/definitions.c', 'api/lists.c', 'api/messages.c', 'api/own_rights.c',
  'management/cluster.c', 'management/connections.c', 'management/exchange_figures.c', 'management/exchanges.c',
  'management/export.c', 'management/health.c', 'management/import.c', 'management/limits.c', 'management/listing.c',
  'management/management.c', 'management/messages.c', 'management/policies.c', 'management/properties.c',
  'management/queues.c', 'management/safeguards.c', 'management/setting_texts.c', 'management/settings.c',
  'management/mirror.c', 'management/users.c', 'management/vhosts.c',
  'collector/collector.c', 'collector/exchange_metrics.c', 'collector/history.c', 'collector/mailbox_history.c',
  'collector/mailbox_metrics.c', 'collector/rates.c', 'collector/vhost_metrics.c', 'collector/watched.c',
  'metrics/metrics.c', 'metrics/processes.c',
  'router/errors.c', 'router/router.c',
  'http/door.c', 'http/head.c', 'http/http.c', 'http/late_escapes.c', 'http/room.c', 'http/tls.c',
  'budget/charge.c', 'budget/list_budget.c',
)
admin_dependencies = [wire, config, first_end, front, supervisor, client_json, definitions, dep_microhttpd, dep_gnutls, dep_threads, dep_xxhash,
  dep_sodium]
admin = declare_dependency(
  link_with: [
    static_library('admin', admin_sources, page_files, include_directories: root, dependencies: admin_dependencies),
    libmailroom_internal],
  include_directories: root, dependencies: [admin_dependencies, amqp, dep_nng, dep_protobuf, dep_isal, dep_sodium, dep_xxhash, dep_gnutls])
