schema = []
foreach name, file : {'schema_text': 'schema.sql', 'schema_2_text': 'postgres-2.sql'}
  schema += custom_target(name,
    input: ['embed.py', '../src/stores/postgres' / file],
    output: name + '.c',
    command: [find_program('/usr/bin/python3', 'python3'), '@INPUT0@', '@INPUT1@', name, '@OUTPUT@'])
endforeach

executable('idem', [
    schema,
    'arguments.c',
    'cargo.c',
    'command_copy.c',
    'command_doctor.c',
    'command_forget.c',
    'command_get.c',
    'command_init.c',
    'command_key.c',
    'command_list.c',
    'command_purge.c',
    'command_resolve.c',
    'command_serve.c',
    'command_stats.c',
    'command_verify.c',
    'damage.c',
    'doctor_lmdb.c',
    'doctor_memory.c',
    'doctor_nginx.c',
    'doctor_postgres.c',
    'doctor_redis.c',
    'doctor_redis_cluster.c',
    'doctor_redis_sentinel.c',
    'doctor_scopes.c',
    'encryption.c',
    'filter.c',
    'flight.c',
    'findings.c',
    'http_message.c',
    'idem.c',
    'postgres_server.c',
    'progress.c',
    'redis_server.c',
    'say.c',
    'schema.c',
    'seen.c',
    'serve_config.c',
    'serve_nginx.c',
    'serve_options.c',
    'serve_output.c',
    'serve_run.c',
    'serve_store.c',
    'serve_upstream.c',
    'session.c',
    'show.c',
  ],
  dependencies: idem_dep,
  include_directories: include_directories('../src'),
  c_args: strict_args + [
    '-DIDEM_VERSION="@0@"'.format(meson.project_version()),
    '-DIDEM_MODULE_FILE="@0@"'.format(
      get_option('prefix') / get_option('nginx_modules_dir') / 'ngx_http_idempotency_module.so'),
  ],
  install: true)

install_man('idem.1')
install_data('idem.bash-completion',
  install_dir: get_option('datadir') / 'bash-completion' / 'completions', rename: 'idem')
install_data('_idem', install_dir: get_option('datadir') / 'zsh' / 'site-functions')
