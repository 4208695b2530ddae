# SPDX-License-Identifier: Apache-2.0
sim_sources = files(
  'main.c', 'run.c', 'mutation.c', 'world.c', 'loops.c', 'wire.c', 'network.c', 'roles.c', 'files.c', 'watch.c', 'shard.c', 'controller.c',
  'clients.c', 'session.c', 'life.c', 'publishers.c', 'consumers.c', 'clients_draw.c', 'check.c', 'check_end.c', 'check_keys.c', 'check_logs.c', 'choice.c', 'contracts.c', 'credit.c',
  'faults.c', 'clocks.c', 'jobs.c', 'check_jobs.c', 'check_merged.c', 'owner.c', 'unbound.c', 'late.c', 'stops.c', 'tenants.c', 'partial.c', 'lasting.c', 'sick.c', 'catch_up.c', 'set_back.c', 'fanouts.c', 'members.c', 'scripts.c', 'swarm.c', 'branches.c', 'kept.c', 'losses.c', 'memory.c', 'power.c', 'records.c', 'releases.c', 'large.c',
  'readers.c', 'check_readers.c', 'retries.c', 'retry_state.c', 'orphans.c', 'space.c', 'copies.c', 'check_copies.c', 'returns.c',
  'damage.c', 'spots.c', 'feeding.c', 'shortages.c', 'inventory.c', 'remains.c', 'aftermath.c', 'recovery.c', 'crashes.c', 'detours.c', 'moves.c', 'addresses.c', 'names.c', 'twins.c',
  'ambush.c', 'asides.c', 'splits.c', 'truth.c', 'beliefs.c', 'beliefs_controller.c', 'beliefs_copies.c', 'beliefs_partitions.c',
  'support.c', 'support_check.c', 'support_clients.c', 'support_operator.c',
  'recurring.c', 'workers.c', 'workers_check.c', 'workers_clients.c',
  'sites.c', 'sites_check.c', 'sites_clients.c', 'sites_copies.c', 'sites_damage.c', 'sites_failures.c', 'sites_operator.c', 'sites_promotion.c')
sim = executable('sim', sim_sources,
  include_directories: root,
  dependencies: [mem_disk, mailbox_contract, shard, controller, gateway])
# With sanitizers it is several times slower. The fixed seeds 1 .. 2400 reach every branch.
if get_option('b_sanitize') == 'none'
  sim_args = ['--seeds', '2400', '--must-reach']
  sites_args = ['--seeds', '250', '--must-reach']
  workers_args = ['--seeds', '400']
else
  sim_args = ['--seeds', '200']
  sites_args = ['--seeds', '8']
  workers_args = ['--seeds', '24']
endif
test('sim', sim, args: sim_args, suite: 'sim', timeout: 900)
test('sim sites', sim, args: ['--theme', 'sites'] + sites_args, suite: 'sim', timeout: 900)
test('sim workers', sim, args: ['--theme', 'workers'] + workers_args, suite: 'sim', timeout: 900)
test('sim large', sim, args: ['--large', '--nodes', '20', '--partitions', '2000'], suite: 'sim', timeout: 600)

# The simulator with rules that can be disabled (testing/mutation.h). Nothing else is built like this.
if get_option('mutations') and get_option('buildtype') != 'release'
  sim_mutated = executable('sim_mutated', sim_sources,
    shard_core_sources, controller_core_sources, cluster_sources, gateway_core_sources, gateway_sources, journal_sources,
    shard_link_sources, controller_link_sources, mailbox_sources, replica_sources, rlog_sources,
    include_directories: root, c_args: '-DMAILROOM_MUTATIONS',
    dependencies: [mem_disk, mailbox_contract, shard, controller, gateway, dep_sodium])
  if get_option('b_sanitize') == 'none'
    test('mutate', find_program('mutate'), suite: 'sim', timeout: 900,
      args: ['--jobs', '1', '--sim', sim, '--mutated', sim_mutated])
  endif
endif
