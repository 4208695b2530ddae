# what decides, without sockets
gateway_core_sources = files('consumers.c', 'favourites.c', 'measures.c', 'inflight_publishes.c', 'map.c', 'positions.c', 'pending_acks.c', 'resolve.c', 'unacked.c')
gateway_core = declare_dependency(
  link_with: static_library('gateway_core', gateway_core_sources,
    include_directories: root, dependencies: [base, batch]),
  include_directories: root, dependencies: [base, batch])
