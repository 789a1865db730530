/* There are no huge pages to ask for. */
#define madvise(address, len, advice) ((void)(address), 0)
