setup_sources = files(
  'credential.c',
  'identify.c',
  'probe.c',
  'questions.c',
  'terminal.c',
  'token.c',
  'whoami.c',
  'write.c',
)
