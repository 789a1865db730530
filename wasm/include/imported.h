/* Declares a function that lib/wasm/ implements, or one that it calls. */
#define IMPORTED(name) __attribute__((import_name(#name))) name
#define EXPORTED(name) __attribute__((export_name(#name))) module_##name
