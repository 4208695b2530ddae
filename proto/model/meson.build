# These files go into the libraries of base/, by what they depend on.
model_sources = files(
  'arguments.c',
  'arguments_text.c',
  'conflict.c',
  'death_headers.c',
  'settings/declaration.c',
  'exchange_arguments.c',
  'exchange_news.c',
  'exchange_table.c',
  'exchanges.c',
  'forecast.c',
  'header_index.c',
  'settings/mismatch.c',
  'mistakes.c',
  'policies.c',
  'policy_table.c',
  'queue_age.c',
  'queue_arguments.c',
  'argument_conversions.c',
  'annotations.c',
  'queue_names.c',
  'ranking.c',
  'settings/redeclare.c',
  'route.c',
  'settings/setting_notes.c',
  'settings/setting_words.c',
  'settings/settings.c',
  'settings/settings_in_force.c',
  'settings/settings_request.c',
  'status/states.c',
  'topics.c',
  'users.c',
  'vhosts.c',
  'workload.c',
)

login_sources = files('credentials_file.c', 'login.c', 'password.c', 'password_hash.c', 'password_turns.c')

# They need PCRE2, which the client library does not have.
matching_sources = files('permissions.c', 'rights.c')
