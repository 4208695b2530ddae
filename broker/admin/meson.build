page = ['index.html', 'style.css', 'icon.svg',
  'action.js', 'connections.js', 'exchanges.js', 'table.js', 'bindings.js', 'fields.js', 'limits.js',
  'mailbox_actions.js', 'pages.js', 'policies.js', 'price.js', 'request.js', 'users.js', 'vhosts.js',
  'main.js', 'chart.js', 'feed.js', 'format.js', 'health.js', 'html.js', 'mailbox.js', 'messages.js', 'overview.js',
  'mailbox_list.js', 'mailbox_settings.js', 'mailbox_state.js', 'nodes.js', 'setting_fields.js',
  'place.js', 'section.js', 'timeline.js',
  'vendor/htm/htm.mjs', 'vendor/htm/LICENSE.txt', 'vendor/preact/preact.mjs', 'vendor/preact/LICENSE.txt',
  'vendor/uPlot/uPlot.iife.min.js', 'vendor/uPlot/uPlot.min.css', 'vendor/uPlot/LICENSE.txt']
page_inputs = []
foreach name : page
  page_inputs += files('page' / name)
endforeach
page_files = custom_target('page_files', output: 'page_files.c', capture: true, input: page_inputs,
  command: [find_program('compile-page'), meson.current_source_dir() / 'page', '@INPUT@'])

admin_dependencies = [wire, config, front, supervisor, client_json, definitions, dep_microhttpd, dep_gnutls, dep_threads, dep_xxhash,
  dep_sodium]
admin = declare_dependency(
  link_with: [
    static_library('admin', 'api/actions.c', 'api/api.c', 'api/call.c', 'router/errors.c', 'collector/history.c', 'http/http.c', 'http/tls.c', 'api/lists.c',
      'collector/mailbox_history.c', 'collector/mailbox_metrics.c', 'main.c', 'api/messages.c', 'metrics/metrics.c', 'page.c', 'metrics/processes.c', page_files,
      'management/management.c', 'management/cluster.c', 'management/exchanges.c', 'management/listing.c', 'management/queues.c',
      'management/connections.c', 'management/health.c', 'management/safeguards.c',
      'management/vhosts.c', 'collector/rates.c', 'collector/vhost_metrics.c', 'http/door.c', 'http/head.c', 'http/room.c', 'fair_queue.c', 'budget/list_budget.c',
      'collector/collector.c', 'api/own_rights.c', 'router/router.c', 'workers.c', 'management/messages.c', 'management/properties.c',
      'management/exchange_figures.c', 'collector/exchange_metrics.c', 'budget/charge.c', 'http/late_escapes.c', 'collector/watched.c',
      'management/export.c', 'management/import.c', 'management/limits.c', 'management/policies.c', 'management/users.c',
      'management/settings.c', 'management/setting_texts.c',
      include_directories: root, dependencies: admin_dependencies),
    libmailroom_internal],
  include_directories: root, dependencies: [admin_dependencies, amqp, dep_nng, dep_protobuf, dep_isal, dep_sodium, dep_xxhash, dep_gnutls])
