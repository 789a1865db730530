report_sources = [
  files('advice.c', 'command.c', 'config.c', 'cures.c', 'decisions.c', 'duplicates.c', 'entry.c', 'evidence.c', 'findings.c', 'input.c',
    'json.c', 'layout.c', 'options.c', 'path.c', 'plot.c', 'print.c', 'rules.c', 'secrets.c', 'settings.c', 'table.c', 'tally.c'),
  custom_target(input: ['../../src/schema/embed.py', 'head.html'], output: 'head.c',
    command: [find_program('/usr/bin/python3', 'python3'), '@INPUT0@', '@INPUT1@', 'report_head', '@OUTPUT@']),
]
