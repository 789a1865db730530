cmocka = dependency('cmocka', required: get_option('tests'))
if not cmocka.found()
  message('no tests are built: they need cmocka (Debian: libcmocka-dev), and not -Dtests=disabled')
  subdir_done()
endif

subdir('support')
subdir('stores')
subdir('unit')
subdir('model')
subdir('calls')
subdir('microhttpd')
subdir('fuzz')
if cc.find_library('fcgi', required: false).found()
  subdir('e2e/tools')
endif
