/* Declares a function that lib/wasm.js implements. */
#define IMPORTED(name) __attribute__((import_name(#name))) name
