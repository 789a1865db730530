/*
 * Waiting for the TLS certificates of a Redis store.  The other functions of stream.c are declared in
 * stores/redis/net/net.h.
 */
#ifndef IDEM_WASM_STREAM_H
#define IDEM_WASM_STREAM_H

/*
 * Suspends the calling thread until the host has loaded the store's certificates.  Returns NULL, or the error
 * message if loading failed.
 */
const char *stream_await_trust(void);

#endif
