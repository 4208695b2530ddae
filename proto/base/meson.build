base = declare_dependency(
  link_with: static_library('base',
    'avl.c',
    'body.c',
    'buckets.c',
    'bulk.c',
    'check.c',
    'codec.c',
    'counters.c',
    'crc.c',
    'err.c',
    'heap.c',
    'identity.c',
    'large.c', 'level.c',
    'log.c',
    'marked_text.c',
    'name.c',
    'shared.c',
    'storage_wait.c',
    'tally.c',
    'units.c',
    'xalloc.c',
    model_sources,
    include_directories: root, dependencies: [dep_isal, dep_threads], pic: true),
  include_directories: root, dependencies: [dep_isal, dep_threads])

certificate = declare_dependency(
  link_with: static_library('certificate', 'certificate.c',
    include_directories: root, dependencies: [base, dep_gnutls], pic: true),
  include_directories: root, dependencies: [base, dep_gnutls])

login = declare_dependency(
  link_with: static_library('login', login_sources,
    include_directories: root, dependencies: [base, dep_gnutls, dep_sodium], pic: true),
  include_directories: root, dependencies: [base, dep_gnutls, dep_sodium])

if with_broker or with_cli
  dep_pcre = dependency('libpcre2-8', version: '>= 10.30')
  expression = declare_dependency(
    link_with: static_library('expression', 'expression.c', 'matcher.c', matching_sources,
      include_directories: root, dependencies: [base, dep_pcre, dep_sodium, dep_threads, dep_xxhash], pic: true),
    include_directories: root, dependencies: [base, dep_pcre, dep_sodium, dep_threads, dep_xxhash])
endif
