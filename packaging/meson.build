# The module that is installed, packed and benchmarked.
if get_option('nginx').disabled()
  subdir_done()
endif

# A first request runs some 26 KB of code, spread over the module and the library.  Link-time optimization brings that
# closer together, which saves 1 or 2 percent.  Builds with sanitizers are for tests, and clang's linker may lack its plugin.
lto_args = ['-flto=auto', '-fno-plt']
if (get_option('b_sanitize') == 'none' and get_option('optimization') not in ['0', 'g', '1']
    and cc.links('int main(void) {}', args: lto_args, name: 'link-time optimization'))
  module_code = {
    'sources': module_sources,
    'c_pch': '../nginx/base/precompiled.h',
    'c_args': module_args + lto_args,
    'include_directories': [public_include, include_directories('../nginx')],
    'dependencies': module_deps + [contracts_dep] + core_deps + redis_deps + postgres_deps,
    # Objects, because the archiver that Meson finds may be unable to read this compiler's intermediate code.
    'objects': static_library('idem_for_nginx', idem_sources,
      include_directories: public_include,
      dependencies: core_deps + redis_deps + postgres_deps,
      c_args: strict_args + lto_args,
      pic: true,
      build_by_default: false).extract_all_objects(recursive: false),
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
