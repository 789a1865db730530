/* WebAssembly has no huge pages to ask for, so madvise() does nothing. */
#define madvise(address, len, advice) ((void)(address), 0)
