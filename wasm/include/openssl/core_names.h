/* An OSSL_PARAM is just a string here, because Idem's only parameter is the name of an HMAC's digest. */
#define OSSL_PARAM_construct_utf8_string(name, value, len) (value)
#define OSSL_PARAM_END NULL
