executable('payments', 'payments.c',
  dependencies: [microhttpd, jansson, openssl, threads],
  c_args: strict_args)
