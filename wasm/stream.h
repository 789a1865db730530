/* What stream.c has besides the functions of stores/redis/net/net.h. */
#ifndef IDEM_WASM_STREAM_H
#define IDEM_WASM_STREAM_H

/* Waits on a thread until the host has loaded the store's certificates.  Returns NULL, or why it cannot. */
const char *stream_await_trust(void);

#endif
