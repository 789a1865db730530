setup_sources = files(
  'credential.c',
  'health.c',
  'identify.c',
  'probe.c',
  'questions.c',
  'terminal.c',
  'token.c',
  'whoami.c',
  'write.c',
)
