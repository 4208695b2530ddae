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
    static_library('admin', 'actions.c', 'api.c', 'call.c', 'errors.c', 'history.c', 'http.c', 'http_tls.c', 'lists.c',
      'mailbox_history.c', 'mailbox_metrics.c', 'main.c', 'messages.c', 'metrics.c', 'page.c', 'processes.c', page_files,
      'management.c', 'management_cluster.c', 'management_exchanges.c', 'management_list.c', 'management_queues.c',
      'management_connections.c', 'management_health.c', 'management_safeguards.c',
      'management_vhosts.c', 'rates.c', 'vhost_metrics.c', 'http_door.c', 'http_head.c', 'http_room.c', 'lane.c', 'list_budget.c',
      'collector.c', 'own_rights.c', 'router.c', 'workers.c', 'management_messages.c', 'properties.c',
      'exchange_figures.c', 'exchange_metrics.c', 'charge.c', 'late_escapes.c', 'watched.c',
      'management_export.c', 'management_import.c', 'management_limits.c', 'management_policies.c', 'management_users.c',
      'management_settings.c', 'setting_texts.c',
      include_directories: root, dependencies: admin_dependencies),
    libmailroom_internal],
  include_directories: root, dependencies: [admin_dependencies, amqp, dep_nng, dep_protobuf, dep_isal, dep_sodium, dep_xxhash, dep_gnutls])
