/*
 * An addon that loads the system's OpenSSL for the other addons.  Node exports its own, but Bun and Deno do
 * not.  Loading it throws the cause of a failure.
 */
#define _GNU_SOURCE /* RTLD_DEFAULT */
#include <dlfcn.h>
#include <node_api.h>

/* Returns NULL, or the cause. */
static const char *
load_openssl(void)
{
	if (dlsym(RTLD_DEFAULT, "EVP_MAC_fetch") == NULL && dlsym(RTLD_DEFAULT, "EVP_sha256") != NULL)
		return "it has an older OpenSSL or BoringSSL, which cannot be mixed with OpenSSL 3";
	/* Node's own is there, or another worker has loaded the system's. */
	if (dlsym(RTLD_DEFAULT, "SSL_new") != NULL)
		return NULL;
	return dlopen("libssl.so.3", RTLD_NOW | RTLD_GLOBAL) != NULL ? NULL : dlerror();
}

NAPI_MODULE_EXPORT napi_value napi_register_module_v1(napi_env env, napi_value exports);

napi_value
napi_register_module_v1(napi_env env, napi_value exports)
{
	const char *cause = load_openssl();

	/* If even that fails, the caller still finds that its addon lacks a symbol. */
	if (cause != NULL)
		(void)napi_throw_error(env, NULL, cause);
	return exports;
}
