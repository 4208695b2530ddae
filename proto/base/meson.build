base = declare_dependency(
  link_with: static_library('base',
    'avl.c',
    'body.c',
    'buckets.c',
    'check.c',
    'codec.c',
    'counters.c',
    'crc.c',
    'death_headers.c',
    'declaration.c',
    'err.c',
    'exchange_news.c',
    'exchange_table.c',
    'exchanges.c',
    'heap.c',
    'identity.c',
    'level.c',
    'log.c',
    'policies.c',
    'queue_arguments.c',
    'queue_names.c',
    'route.c',
    'settings.c',
    'topics.c',
    'units.c',
    'users.c',
    'xalloc.c',
    include_directories: root, dependencies: [dep_isal], pic: true),
  include_directories: root, dependencies: [dep_isal])

certificate = declare_dependency(
  link_with: static_library('certificate', 'certificate.c',
    include_directories: root, dependencies: [base, dep_gnutls], pic: true),
  include_directories: root, dependencies: [base, dep_gnutls])

login = declare_dependency(
  link_with: static_library('login', 'credentials_file.c', 'login.c', 'password.c', 'password_hash.c',
    include_directories: root, dependencies: [base, dep_gnutls, dep_sodium], pic: true),
  include_directories: root, dependencies: [base, dep_gnutls, dep_sodium])

if with_broker or with_cli
  dep_pcre = dependency('libpcre2-8', version: '>= 10.30')
  expression = declare_dependency(
    link_with: static_library('expression', 'expression.c', 'matcher.c', 'permissions.c',
      include_directories: root, dependencies: [base, dep_pcre, dep_sodium, dep_threads, dep_xxhash], pic: true),
    include_directories: root, dependencies: [base, dep_pcre, dep_sodium, dep_threads, dep_xxhash])
endif
