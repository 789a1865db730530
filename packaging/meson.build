# The module that is installed, packed and benchmarked.
if get_option('nginx').disabled()
  subdir_done()
endif

# A first request runs some 26 KB of code, spread over the module and the library.  Link-time optimization brings that
# closer together, which saves 1 or 2 percent.  clang would need another linker, and builds with sanitizers are for tests.
if cc.get_id() == 'gcc' and get_option('b_sanitize') == 'none' and get_option('optimization') not in ['0', 'g', '1']
  lto_args = ['-flto=auto', '-fno-plt']
  module_code = {
    'sources': module_sources,
    'c_pch': '../nginx/base/precompiled.h',
    'c_args': module_args + lto_args,
    'include_directories': [public_include, include_directories('../nginx')],
    'dependencies': module_deps + [contracts_dep] + core_deps + redis_deps + postgres_deps,
    'link_with': static_library('idem_for_nginx', idem_sources,
      include_directories: public_include,
      dependencies: core_deps + redis_deps + postgres_deps,
      c_args: strict_args + lto_args,
      pic: true,
      build_by_default: false),
  }
else
  lto_args = []
  module_code = {'objects': nginx_module.extract_all_objects(recursive: false), 'dependencies': [idem_dep] + module_deps}
endif

# With a tag of its own, the library's tests can install without building it.
shared_module('ngx_http_idempotency_module',
  kwargs: module_code,
  name_prefix: '',
  link_args: module_link_args + lto_args,
  link_depends: files('../nginx/exports.map'),
  install: true,
  install_tag: 'nginx',
  install_dir: get_option('nginx_modules_dir'))
