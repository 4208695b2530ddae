rlog_sources = files('rlog.c', 'draft.c', 'install.c', 'gaps.c', 'room.c', 'keep.c', 'open.c', 'read.c', 'history.c',
  'holes.c', 'restart.c', 'survey.c', 'verify.c')
rlog = declare_dependency(
  link_with: static_library('rlog', rlog_sources, include_directories: root, dependencies: [base, replica, journal]),
  include_directories: root, dependencies: [base, replica, journal])
