# Signed tokens and their keys, for nginx's module and for "idem".  It is no part of libidem, whose JSON reader it uses.
token_sources = files(
  'algorithm.c',
  'claims.c',
  'jwk.c',
  'jwt.c',
  'keyset.c',
)

tokens_dep = declare_dependency(
  link_with: static_library('idem_tokens', token_sources,
    include_directories: public_include,
    dependencies: [openssl, jansson],
    c_args: strict_args,
    pic: true),
  dependencies: [openssl, jansson])
