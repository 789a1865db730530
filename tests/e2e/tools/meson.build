if not get_option('nginx').disabled()
  executable('fcgi_tally', 'fcgi_tally.c', dependencies: fcgi)
  shared_module('shifted_clock', 'shifted_clock.c')
  shared_module('stopped_timers', 'stopped_timers.c', dependencies: cc.find_library('dl', required: false))
  shared_module('network_disk', 'network_disk.c')
  shared_module('steady_network', 'steady_network.c')
  shared_module('moving_name', 'moving_name.c', dependencies: cc.find_library('dl', required: false))
  shared_module('foreign_module', 'foreign_module.c', dependencies: nginx_dep)
  executable('verify_store', 'verify_store.c', dependencies: idem_dep)
  executable('fill_store', 'fill_store.c', dependencies: idem_dep)

  # The module over a store that answers later; it has the name that nginx looks for.
  shared_module('ngx_http_idempotency_module_late', 'late_store.c',
    name_prefix: '',
    objects: nginx_module.extract_all_objects(recursive: false),
    dependencies: [idem_dep, nginx_dep, tokens_dep],
    include_directories: include_directories('../../../nginx'),
    c_args: ['-D_GNU_SOURCE'],
    link_args: module_link_args + ['-Wl,--wrap=idem_memory_open'])
endif
