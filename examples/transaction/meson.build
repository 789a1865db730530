executable('transactional_charge', 'charge.c',
  dependencies: [idem_dep, microhttpd, jansson, libpq],
  c_args: strict_args)

executable('finish', 'finish.c', dependencies: [idem_dep, libpq], c_args: strict_args)
