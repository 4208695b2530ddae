# the dashboard of real nodes in chromium
test('dashboard', run_node, args: [meson.project_build_root(), 'dashboard'],
  suite: 'cluster', timeout: 240, env: cluster_env, depends: [mailroomd, mailroom_cli])
test('dashboard_daily_work', run_node, args: [meson.project_build_root(), 'dashboard', 'daily_work.mjs'],
  suite: 'cluster', timeout: 240, env: cluster_env, depends: [mailroomd, mailroom_cli])
test('dashboard_settings_and_traffic', run_node, args: [meson.project_build_root(), 'dashboard', 'settings_and_traffic.mjs'],
  suite: 'cluster', timeout: 240, env: cluster_env, depends: [mailroomd, mailroom_cli])
test('dashboard_slips', run_node, args: [meson.project_build_root(), 'dashboard', 'slips.mjs'],
  suite: 'cluster', timeout: 240, env: cluster_env, depends: [mailroomd, mailroom_cli])
test('dashboard_forms', run_node, args: [meson.project_build_root(), 'dashboard', 'forms.mjs'],
  suite: 'cluster', timeout: 400, env: cluster_env, depends: [mailroomd, mailroom_cli])
test('dashboard_truth', run_node, args: [meson.project_build_root(), 'dashboard', 'truth.mjs'],
  suite: 'cluster', timeout: 360, env: cluster_env, depends: [mailroomd, mailroom_cli])
# the manual's site in the same browser
test('site_in_browser', run_node, args: [meson.project_build_root(), 'dashboard', 'site.mjs', meson.project_source_root()],
  suite: 'manual', timeout: 120)
